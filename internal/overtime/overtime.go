// Package overtime keeps this process's own delays out of its timeouts.
//
// In a busy or throttled process, timers fire nearly on time, while a goroutine whose answer has
// arrived waits seconds for a processor. So a timeout counts only once the goroutines that are
// ready to run have had their turn. In a process that keeps up, that takes microseconds. In one
// that never does, the number of turns is limited, so that a silent server is still noticed.
//
// This is only for giving up on a server. The validity of a lock gets no overtime.
package overtime

import (
	"context"
	"runtime"
	"time"
)

// Turns is how often a wait lets all other goroutines run after its time is up.
type Turns int

// Each goroutine that bytes pass through may need a turn, such as those of a tunnel.
const (
	ForAnswer     = 4
	ForConnection = 8 * ForAnswer // TCP, TLS, the login and the first inspections
)

const (
	onTime = 5 * time.Millisecond // half a time slice of Go's scheduler
	yields = 3                    // one may get ahead of the run queue by chance
)

// Yield lets other goroutines run. Tests in virtual time replace it.
var Yield = runtime.Gosched

// Await is for a wait whose time is up. It returns whether arrived reports true before the process
// has caught up, or has used its turns. arrived may block for a millisecond.
func Await(turns Turns, arrived func() bool) bool {
	for ; ; turns-- {
		began := time.Now()
		if arrived() {
			return true
		}
		if turns == 0 || keepsUp(began) {
			return false
		}
	}
}

// keepsUp gives the other goroutines a turn, and returns whether nothing has held this one up since
// began.
func keepsUp(began time.Time) bool {
	for range yields {
		if Yield(); time.Since(began) > onTime {
			return false
		}
	}
	return true
}

// WithTimeout is context.WithTimeout with overtime. So the context has no deadline of its own.
func WithTimeout(parent context.Context, d time.Duration, turns Turns) (context.Context, context.CancelFunc) {
	t, due := newTimeout(parent), time.Now().Add(d)
	timer := time.AfterFunc(d, func() { t.expire(due, d, turns) })
	return t, func() { timer.Stop(); t.cancel(nil) }
}

// After is WithTimeout for a time that is kept by limit, a child of parent with a timeout of d.
func After(parent, limit context.Context, d time.Duration, turns Turns) (context.Context, context.CancelFunc) {
	t := newTimeout(parent)
	stop := context.AfterFunc(limit, func() {
		if due, _ := limit.Deadline(); limit.Err() == context.DeadlineExceeded {
			t.expire(due, d, turns)
		}
	})
	return t, func() { stop(); t.cancel(nil) }
}

// timeout is a context whose error tells a timeout from a cancellation.
type timeout struct {
	context.Context
	parent context.Context
	cancel context.CancelCauseFunc
}

func newTimeout(parent context.Context) timeout {
	ctx, cancel := context.WithCancelCause(parent)
	return timeout{ctx, parent, cancel}
}

// expire ends t after its overtime. Its timeout of d was over at due.
func (t timeout) expire(due time.Time, d time.Duration, turns Turns) {
	if late := time.Since(due); late > onTime {
		// The whole process has stood still, and may not have asked yet.
		select {
		case <-time.After(min(late, d)):
		case <-t.Done():
		}
	}
	Await(turns, func() bool { return t.Err() != nil })
	t.cancel(context.DeadlineExceeded)
}

// Value hides the embedded context, so that derived ones take their error from Err.
func (t timeout) Value(key any) any { return t.parent.Value(key) }

func (t timeout) Err() error {
	err := t.Context.Err()
	if err != nil && context.Cause(t.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}
