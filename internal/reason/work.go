package reason

import (
	"context"
	"errors"
)

// NotCanceled is the error of work that the loss of a lock has ended. It matches all that Err does
// except context.Canceled, which programs take for a shutdown.
type NotCanceled struct{ Err error }

func (e NotCanceled) Error() string { return e.Err.Error() }

// Is implements errors.Is. There is no Unwrap, which would expose context.Canceled.
func (e NotCanceled) Is(target error) bool {
	return target != context.Canceled && errors.Is(e.Err, target)
}

// As implements errors.As.
func (e NotCanceled) As(target any) bool { return errors.As(e.Err, target) }

// Settled is the error of a call that may have been interrupted, but has left no write that could
// land after the next owner has read. So a function that returns it need not keep its lock.
type Settled struct{ Err error }

func (e Settled) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e Settled) Unwrap() error { return e.Err }
