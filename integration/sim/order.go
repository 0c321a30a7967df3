package sim

import (
	"context"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// deadHolder leaves a lock to expire, so no release tells the waiters whose turn it is.
var deadHolder = fault{"holder died", 1, func(x *nemesis) bool {
	if x.rng.IntN(16) > 0 {
		return false
	}
	c, k := x.w.guest(), call{method: byLock, names: []string{pick(x.rng, shared)}, reads: x.rng.IntN(3) == 0, terms: terms{fair: true}}
	ctx, cancel := context.WithTimeout(x.w.ctx, x.w.plan.TTL)
	defer cancel()
	defer c.pool.Load().Close()
	return c.with(ctx, k, func(*hold) {
		time.Sleep(x.w.plan.NodeTimeout)
		x.logf("%s killed", c.name)
		c.kill()
	}) == nil
}}

// blur returns how exact the place of a call is that begins now, by a clock without ticks:
// two round trips, and those that a new pool takes to connect.
func (c *client) blur() time.Duration {
	trips := time.Duration(2)
	if c.pool.Load().answered.ago().Abs() > time.Minute { // an idle pool closes its connections
		trips += 6
	}
	return max(20*time.Millisecond, trips*2*c.w.plan.Delay)
}

// precedes returns whether w came so much earlier that the nodes can tell. By a clock that ticks,
// an arrival can seem a tick later or a tick earlier.
func (w *waiting) precedes(other *waiting) bool {
	return other.began-w.began > w.blur+w.c.machine.ticks.Tick+other.c.machine.ticks.Tick
}

// inOrder checks that a fair call did not get its lock before a fair rival that came earlier,
// however little time that one has left. k.mu must be held.
func (k *checker) inOrder(w *waiting) {
	if k.w.plan.Class != calm || !w.fair {
		return
	}
	for other := range k.calls {
		if other.fair && !other.aside && other.excludes(w) && other.precedes(w) && !other.leaves() && !other.mayYield(k.w.now()) && k.hasPlace(other) {
			k.violate(ruleOrder, "%v before %v", w, other)
			return
		}
	}
}

// inLine checks the order of a pool's calls for one resource. A call that is not late is passed
// neither by a later call, nor by one that was late when its acquire was sent. k.mu must be held.
func (k *checker) inLine(w *waiting, h *hold) {
	if k.w.plan.Class != calm || !w.linesUp || w.leaves() { // after WithMaxWait, it asks as TryLock does
		return
	}
	asked := k.firstGrant(h) - w.blur // at the earliest
	ticks := 2 * w.c.machine.ticks.Tick
	for other := range k.calls {
		switch {
		case other.c != w.c || !other.linesUp || !other.meets(w) || other.leaves():
		case other.lateAt() <= k.w.now()+ticks:
		case other.began < w.began:
			k.violate(ruleOrder, "%v before %v", w, other)
			return
		case max(other.began+other.blur, w.lateAt()+ticks) < asked:
			k.violate(ruleLate, "%v, late since %v, before %v", w, w.lateAt(), other)
			return
		}
	}
}

// longestLate is for how long a call is late at most.
const longestLate = 5 * time.Second

// lateAt returns from when on an unfair call is late: for the last quarter of its ctx's time.
func (w *waiting) lateAt() time.Duration {
	deadline, ok := w.ctx.Deadline()
	if !ok || w.fair {
		return clock.Forever
	}
	ends := w.c.w.now() + time.Until(deadline)
	return ends - min((ends-w.began)/4, longestLate)
}

// stillWanted checks that a call has got no lock that the nodes granted, or whose gate opened, only
// after its ctx had ended. Its acquire was then sent too late, or the call has outlived its ctx, as
// it may only in a process that stands still. k.mu must be held.
func (k *checker) stillWanted(w *waiting, h *hold) {
	ended := k.w.now() - w.hungUp.ago()
	if won := k.wonAt(h); won > ended && k.since(h) < ended {
		k.violate(ruleHungUp, "%v: its ctx ended at %v, and it cannot have won before %v", w, ended, won)
	}
}

// hasPlace returns whether the nodes know when a fair call came. Behind an unfair call of its
// process, it has to wait for that one's turn. k.mu must be held.
func (k *checker) hasPlace(w *waiting) bool {
	for other := range k.calls {
		if other.c == w.c && !other.fair && other.began <= w.began && other.meets(w) {
			return false
		}
	}
	return true
}

func (w *waiting) meets(other *waiting) bool {
	return slices.ContainsFunc(w.resources, func(r string) bool { return slices.Contains(other.resources, r) })
}

func (w *waiting) excludes(other *waiting) bool { return w.meets(other) && (!w.reads || !other.reads) }

// leaves returns whether the call has been told to give up.
func (w *waiting) leaves() bool {
	return w.ctx.Err() != nil || w.c.gone() || w.limit > 0 && w.c.w.now()-w.began >= w.limit
}

// multiInsists is how long a fair call for several resources keeps later calls from the free ones,
// before it first lets them pass.
const multiInsists = time.Second

func (w *waiting) mayYield(now time.Duration) bool {
	return len(w.resources) > 1 && now-w.began > multiInsists
}
