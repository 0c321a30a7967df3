package dial

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/reason"
)

// Route is the way to a node's server, as a client or a URL describes it. It is read-only.
type Route struct {
	// Options has go-redis' defaults filled in. Its dialer leads to the node's present master.
	Options *redis.Options

	// If one of these is set, a pool connects by it, and not by Options.
	Cluster *cluster.Description // of a hash slot
	Finder  *Finder              // of a standalone master that a callback names

	// Current is set if the user replaces the client. It returns the route for one new connection,
	// of the same kind. It may hang.
	Current func(context.Context) (Route, error)
}

// ErrNoClient is the reason of a node whose Route.Current takes too long.
const ErrNoClient = reason.Text("its ClientFunc does not answer")

// current returns the route for a new connection, even if the user's function never returns.
func (r Route) current(ctx context.Context, s *hungCalls, patience time.Duration) (Route, error) {
	if r.Current == nil {
		return r, nil
	}
	now, err := callOrAbandon(ctx, s, patience, func() (Route, error) { return r.Current(ctx) })
	if err != nil && ctx.Err() != nil {
		err = ErrNoClient
	}
	return now, err
}

// close is for callOrAbandon. The client stays the user's.
func (Route) close() {}

// lookupRoute gives lookups a route whatever Route.Current does: a node that could not look would
// stay with a replaced master. The latest route often still finds the successor, and a poll of
// Sentinels needs no valid login to a master.
type lookupRoute struct {
	latest atomic.Pointer[Route] // nil: the first
	asking atomic.Bool
	hung   hungCalls // not the node's, which starts to count anew with each connection
}

// lookupPatience is how long a lookup waits for the current route. One that comes later serves the
// next lookup.
const lookupPatience = 500 * time.Millisecond

// currentRoute returns the route for any new connection but a lookup's.
func (d *Dialer) currentRoute(ctx context.Context) (Route, error) {
	r, err := d.cfg.Route.current(ctx, &d.hung, d.opts.DialTimeout)
	if err == nil {
		d.lookupRoute.latest.Store(&r)
	}
	return r, err
}

// latestRoute returns the current route if that comes soon, and otherwise the one before.
func (d *Dialer) latestRoute(ctx context.Context) (Route, error) {
	l := &d.lookupRoute
	if d.cfg.Route.Current != nil && l.asking.CompareAndSwap(false, true) {
		select {
		case <-l.refresh(d.cfg.Route, d.cfg.Ended):
		case <-time.After(lookupPatience):
		case <-ctx.Done():
		}
	}
	return *cmp.Or(l.latest.Load(), &d.cfg.Route), ctx.Err()
}

// refresh asks for the current route in the background, until the user's function has returned or
// is left behind. stop cancels the call.
func (l *lookupRoute) refresh(first Route, stop <-chan struct{}) (done <-chan struct{}) {
	ctx, cancel := context.WithTimeout(context.Background(), slowestProvider)
	go func() {
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	go func() {
		defer cancel()
		defer l.asking.Store(false)
		if r, err := first.current(ctx, &l.hung, defaultDialTimeout); err == nil {
			l.latest.Store(&r)
			l.hung.succeeded()
		}
	}()
	return ctx.Done()
}
