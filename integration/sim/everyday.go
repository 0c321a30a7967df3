package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock"
)

// everydayFaults are what happens to healthy servers on any day. They cost no vote and no lock.
var everydayFaults = []fault{
	{"nodes stall under simultaneous calls", 6, func(x *nemesis) bool {
		r := fork(x.rng)
		k := x.w.callForFree(r)
		return x.stallUnder(func() { x.w.rivals(r, k, x.w.clients...) })
	}},
	stallUnderRetries,
	{"clock set back a little", 1, func(x *nemesis) bool {
		n := x.node()
		if x.w.now() < x.w.warmUp() || n.isDead() || n.setBackAgo() < x.w.plan.wait() {
			return false
		}
		n.setBackALittle(x.rng)
		return true
	}},
	{"node dies for good", 1, func(x *nemesis) bool {
		n := x.node()
		if x.w.now() < x.w.warmUp() || n.isDead() || x.w.deadNodes() >= x.w.plan.spare() {
			return false
		}
		n.die(x.rng)
		return true
	}},
}

var stallUnderRetries = fault{"nodes stall under a caller that retries", 6, func(x *nemesis) bool {
	c, k := x.client(), x.w.callForFree(x.rng)
	return x.stallUnder(func() { _ = c.retry(k) })
}}

const (
	longestStall = 2 * time.Second // of a fork, KEYS or a slow script
	smallStep    = 2 * time.Second // by which a server's clock may be set back, once in a wait
	retries      = 16              // of a caller that gets ErrNoQuorum
)

// stallUnder stops all nodes together, mostly for a little longer than one of the node timeouts,
// and starts callers at that moment. It returns once they have ended, and the clients have
// recovered.
func (x *nemesis) stallUnder(callers func()) bool {
	p := x.w.plan
	d := between(x.rng, p.NodeTimeout, 2*p.NodeTimeout)
	if x.rng.IntN(4) == 0 {
		d = between(x.rng, 0, min(longestStall, 8*p.NodeTimeout))
	}
	if x.rng.IntN(3) == 0 {
		d += p.patience() - p.NodeTimeout
	}
	x.w.stall(d)
	callers()
	sleep(x.w.ctx, x.w.recovered()-x.w.now())
	return true
}

// stall stops all nodes for d. They keep their connections, and run the requests afterwards.
func (w *world) stall(d time.Duration) {
	w.logf("  ! all nodes stall for %v", d)
	for _, h := range w.hosts {
		h.frozen.shut(max(d, h.frozen.left()))
	}
	for _, n := range w.nodes {
		w.check.troubled(n, d)
	}
	w.stalled.Store(int64(w.now() + d))
}

// recovered returns from when on a call must not notice the last stall: a client may have to
// connect again.
func (w *world) recovered() time.Duration {
	end := time.Duration(w.stalled.Load())
	if end == 0 {
		return 0
	}
	return end + 2*w.plan.NodeTimeout + time.Second
}

// setBackALittle sets the clock back as a time sync or a leap second does.
func (n *node) setBackALittle(r *rand.Rand) {
	d := pick(r, []time.Duration{50 * time.Millisecond, time.Second, between(r, 0, smallStep), smallStep})
	n.w.logf("  ! %s clock - %v", n.name, d)
	n.setBack(d)
}

// callForFree returns a call of any kind for resources that nobody has asked for yet. It gives up
// by itself.
func (w *world) callForFree(r *rand.Rand) call {
	names := []string{fmt.Sprint("job", w.now()), fmt.Sprint("log", w.now())}
	k := w.plan.drawCall(r, names[:pick(r, []int{1, 1, 1, 2})])
	if k.method == byLead {
		k.method = byDo
	}
	if len(k.names) == 1 && !k.reads && r.IntN(6) == 0 {
		k.permits = 1 + r.IntN(2)
	}
	k.maxWait = pick(r, []time.Duration{noWait, noWait, between(r, 1, 4*w.plan.NodeTimeout)})
	return k
}

// rivals has clients make the same call for a free resource, as the hosts of a scheduled job do.
// One gets it, or one reports a failure.
func (w *world) rivals(r *rand.Rand, k call, clients ...*client) {
	errs, spread := make([]error, len(clients)), pick(r, []time.Duration{0, w.plan.NodeTimeout / 4})
	var calls sync.WaitGroup
	for i, c := range clients {
		late := between(r, 0, spread)
		calls.Go(func() {
			time.Sleep(late)
			errs[i] = c.with(w.ctx, k, func(*hold) {})
		})
	}
	if calls.Wait(); !slices.Contains(errs, nil) {
		w.check.someoneTold(k.names, errs)
	}
}

// retry repeats a call while it gets ErrNoQuorum, as the error invites it to: first at once, and
// then after growing pauses.
func (c *client) retry(k call) (err error) {
	ctx, cancel := context.WithTimeout(c.w.ctx, c.w.plan.TTL)
	defer cancel()
	for attempt := range time.Duration(retries) {
		c.machine.thaw()
		if err = c.with(ctx, k, func(*hold) {}); !errors.Is(err, redlock.ErrNoQuorum) {
			break
		}
		sleep(ctx, attempt*c.w.plan.NodeTimeout/8)
	}
	return err
}
