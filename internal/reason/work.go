package reason

import (
	"context"
	"errors"
	"fmt"

	"github.com/redlock/redlock/internal/lazy"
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

// interruptionText matches what is left of a cancellation or a timeout after %v or gRPC.
var interruptionText = lazy.Regexp(`context (canceled|deadline exceeded)|i/o timeout|code = (Canceled|DeadlineExceeded)`)

// IsInterruption reports whether err is a cancellation or a timeout. Its text counts, too, because
// a missed interruption can lose an update.
func IsInterruption(err error) bool {
	var timeout interface{ Timeout() bool }
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) ||
		errors.As(err, &timeout) && timeout.Timeout() || interruptionText().MatchString(fmt.Sprint(err))
}
