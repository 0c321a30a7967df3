package defaults

import (
	"context"
	"time"

	"github.com/redlock/redlock"
)

// timeLimit is long enough for both owners to get into place on a busy machine.
const timeLimit = 10 * time.Second

// An event is something ordinary that happens to the first owner.
type event struct {
	name string
	// cause returns once the event has begun. It is nil for SIGTERM, which takes a process.
	cause func(o *owner)

	// How the owner's code is written.
	deadline     bool // its request has timeLimit
	ownTimeout   bool // its function gives the transaction timeLimit
	keepsRequest bool // its statements use the request's ctx, not the function's
	options      []redlock.LockOption
}

func (e event) needsProcess() bool { return e.cause == nil }

var (
	nothing      = event{name: "no event", cause: func(*owner) {}}
	hangUp       = event{name: "hang-up", cause: func(o *owner) { o.hangUp() }}
	hangUpInside = event{name: "hang-up with the request's ctx inside", cause: hangUp.cause, keepsRequest: true}
	deadline     = event{name: "deadline", cause: func(o *owner) { <-o.request.Done() }, deadline: true}
	ownTimeout   = event{name: "own timeout", cause: awaitInterruption, ownTimeout: true}
	maxHold      = event{name: "WithMaxHold", cause: awaitInterruption, options: []redlock.LockOption{redlock.WithMaxHold(timeLimit)}}
	sigterm      = event{name: "SIGTERM"}

	closePool     = event{name: "Close", cause: func(o *owner) { o.closing.Go(func() { _ = o.pool.Close() }) }}
	shutdown      = event{name: "Shutdown", cause: shutDownWithin(patience)}
	hastyShutdown = event{name: "Shutdown out of time", cause: shutDownWithin(late / 10)}
)

func awaitInterruption(o *owner) { <-(*o.working.Load()).Done() }

func shutDownWithin(d time.Duration) func(*owner) {
	return func(o *owner) {
		o.closing.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), d)
			defer cancel()
			_ = o.pool.Shutdown(ctx)
		})
	}
}
