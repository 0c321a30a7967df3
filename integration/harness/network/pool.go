//go:build linux

package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/redlocktest"
)

// callLimit is the deadline of each TryLock. Both libraries have shorter timeouts of their own.
const callLimit = 10 * time.Second

// Calls counts TryLock calls for resources that nobody else has or is taking. In an outage of
// servers, it counts the other calls too.
type Calls struct {
	Made    int
	Failed  int           // with any error but a refusal
	Refused int           // falsely: they were told that somebody has the resource
	Slowest time.Duration // until the call returned
	Example string        // of an error
}

// Sum adds up the calls of several pools.
func Sum(pools ...Calls) (sum Calls) {
	for _, c := range pools {
		sum = Calls{sum.Made + c.Made, sum.Failed + c.Failed, sum.Refused + c.Refused,
			max(sum.Slowest, c.Slowest), cmp.Or(sum.Example, c.Example)}
	}
	return sum
}

// pool is what one process of a service has of a lock library.
type pool struct {
	// try asks for a lock once. If it gets the lock, it calls work and unlocks.
	try   func(ctx context.Context, resource string, work func()) error
	close func() error

	mu     sync.Mutex // guards the field below
	unused []string   // resources whose last call has returned
}

// open returns a pool with default settings, except that redsync gets our TTL.
func open(library worker.Library, urls []string, rec *redlocktest.Recorder) (*pool, error) {
	if library == worker.Redsync {
		var conns []redis.UniversalClient
		for _, url := range urls {
			o, err := redis.ParseURL(url)
			if err != nil {
				return nil, err
			}
			conns = append(conns, redis.NewClient(o))
		}
		c := worker.NewRedsyncClient(conns, rec, "redsync:", harness.Defaults.TTL)
		return &pool{try: c.Try, close: c.Close}, nil
	}
	p, err := redlock.Open(urls, redlock.WithLogger(nil), redlock.WithObserver(rec.Observer()))
	try := func(ctx context.Context, resource string, work func()) error {
		lock, err := rec.TryLock(ctx, p, resource)
		if err != nil {
			return err
		}
		work()
		return lock.Unlock(context.WithoutCancel(ctx))
	}
	return &pool{try: try, close: func() error { return rec.Close(p) }}, err
}

// lock calls TryLock, and keeps the lock during work. It leaves out the result of Unlock, for which
// the libraries have different deadlines. A key that stays behind shows as a false refusal.
func (p *pool) lock(began time.Time, resource string, work func()) Calls {
	ctx, cancel := context.WithDeadline(context.Background(), began.Add(callLimit))
	defer cancel()
	var granted Calls
	err := p.try(ctx, resource, func() {
		granted = ended(began, nil)
		work()
	})
	if granted.Made > 0 {
		return granted
	}
	return ended(began, err)
}

// ended describes one call that returns now.
func ended(began time.Time, err error) Calls {
	c := Calls{Made: 1, Slowest: time.Since(began)}
	if err == nil {
		return c
	}
	c.Example = fmt.Sprintf("after %v: %v", c.Slowest.Round(time.Millisecond), err)
	if _, taken := errors.AsType[*redsync.ErrTaken](err); taken || errors.Is(err, redlock.ErrHeld) {
		c.Refused++
	} else {
		c.Failed++
	}
	return c
}

// lockFree locks and unlocks a resource of this pool's own, if possible one that it has used.
// It does not return to a resource after a refusal, so a key that stays behind counts once.
func (p *pool) lockFree(began time.Time) Calls {
	resource := fmt.Sprint("free-", rand.Uint64())
	p.mu.Lock()
	if n := len(p.unused); n > 0 {
		resource, p.unused = p.unused[n-1], p.unused[:n-1]
	}
	p.mu.Unlock()

	c := p.lock(began, resource, func() {})

	p.mu.Lock()
	defer p.mu.Unlock()
	if c.Refused == 0 {
		p.unused = append(p.unused, resource)
	}
	return c
}
