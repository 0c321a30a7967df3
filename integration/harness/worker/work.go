package worker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
)

// plan describes how a worker takes and uses one lock.
type plan struct {
	resources []string
	try       bool          // ask once
	patience  time.Duration // how long to wait
	hold      time.Duration
	extend    bool          // Extend now and then
	lease     time.Duration // a fixed lease
	maxHold   time.Duration
	trusts    bool // never check the lock, only wait for the report of a loss
	late      bool // write once more after the loss: the store must refuse that
	reads     bool // by RLock: it writes nothing
}

// run takes and gives back locks until ctx ends.
func (c *worker) run(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		c.do(ctx, rng, c.think(rng))
		pause(ctx, upTo(rng, 100*time.Millisecond))
	}
}

// probe repeatedly takes a lock that nobody else wants. It succeeds whenever locks are available at
// all.
func (c *worker) probe(ctx context.Context, rng *rand.Rand) {
	p := plan{resources: []string{judge.ProbePrefix + c.a.Name}, try: true, patience: c.a.TTL, hold: time.Millisecond}
	for ctx.Err() == nil {
		if began := c.now(); c.do(ctx, rng, p) {
			c.probed.Store(int64(began))
		}
		pause(ctx, 50*time.Millisecond+upTo(rng, 100*time.Millisecond))
	}
}

// think chooses what to do next.
func (c *worker) think(rng *rand.Rand) plan {
	p := plan{patience: 3 * c.a.TTL, resources: []string{c.resource(rng)}, hold: 2*time.Millisecond + upTo(rng, 60*time.Millisecond)}
	switch rng.IntN(20) {
	case 0, 1: // two or three resources at once, in any order
		p.resources = append(p.resources, c.resource(rng), c.resource(rng))
	case 2, 3:
		p.try = true
	case 4: // give up early, in the middle of an acquire
		p.patience = upTo(rng, 30*time.Millisecond)
	case 5:
		p.lease = c.a.TTL
		p.trusts = rng.IntN(2) == 0
		p.hold = upTo(rng, c.a.TTL*4/3)
	case 6:
		p.maxHold = c.a.TTL * 3 / 2
		p.hold = upTo(rng, 2*c.a.TTL)
	case 7, 8:
		p.extend = true
		p.hold = upTo(rng, 2*c.a.TTL)
	case 9, 10: // long enough to be renewed
		p.hold = upTo(rng, 4*c.a.TTL)
		p.trusts = rng.IntN(2) == 0
	}
	p.late = rng.IntN(3) == 0
	p.reads = len(p.resources) == 1 && rng.IntN(3) == 0
	return p
}

func (c *worker) resource(rng *rand.Rand) string {
	return fmt.Sprint("r", rng.IntN(c.a.Resources))
}

// do takes a lock, works under it and gives it back. It returns whether it got the lock.
func (c *worker) do(ctx context.Context, rng *rand.Rand, p plan) bool {
	wait, cancel := context.WithTimeout(ctx, p.patience)
	h, err := c.lock.acquire(wait, p)
	cancel()
	if err != nil {
		c.failed.Add(1)
		return false
	}
	c.acquired.Add(1)
	c.work(ctx, rng, p, h)
	// Do not use ctx: a lock is given back even if the process has been told to end.
	_ = h.Unlock(context.Background())
	return true
}

// work writes for as long as the lock is valid. If p.late is set, it writes once more after a loss.
func (c *worker) work(ctx context.Context, rng *rand.Rand, p plan, h hold) {
	over := time.After(p.hold)
	for ctx.Err() == nil {
		if !h.Check() {
			c.lost.Add(1)
			if p.late && !p.reads {
				c.write(h)
			}
			return
		}
		if !p.reads {
			c.write(h)
		}
		if p.trusts {
			select {
			case <-over:
				return
			case <-h.Lost():
			case <-ctx.Done():
			}
			continue
		}
		if p.extend && rng.IntN(4) == 0 {
			_ = h.Extend(ctx)
		}
		select {
		case <-over:
			return
		case <-h.Lost(): // the next Check says so, too
		case <-ctx.Done():
		case <-time.After(5*time.Millisecond + upTo(rng, 200*time.Millisecond)):
		}
	}
}

func (c *worker) write(h hold) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	switch err := h.Write(ctx, c.store); {
	case err == nil:
		c.writes.Add(1)
	case errors.Is(err, redlocktest.ErrStale):
		c.refused.Add(1)
	}
}

func upTo(rng *rand.Rand, d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
