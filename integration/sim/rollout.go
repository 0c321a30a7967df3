package sim

import (
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/hook"
)

// Rollouts restart every node, with a downtime that held locks must survive.
var (
	pacedRollout   = fault{"paced rollout", 1, func(x *nemesis) bool { x.roll(x.awaitVote); return true }}
	unpacedRollout = fault{"unpaced rollout", 4, func(x *nemesis) bool { x.rollUnpaced(); return true }}
	suddenRollout  = fault{"all nodes restarted at once", 2, func(x *nemesis) bool { x.bounce(x.w.nodes...); return true }}
)

// downtime is how long a node of a rollout is down at most. With default settings, locks on several
// nodes survive 2/3 TTL - F, less the time to reconnect.
const downtime = 3 * time.Second

// roll restarts the nodes one by one, and calls pace after each.
func (x *nemesis) roll(pace func(*node)) {
	for _, n := range x.shuffled() {
		x.bounce(n)
		pace(n)
	}
}

func (x *nemesis) rollUnpaced() {
	gap := pick(x.rng, []time.Duration{0, x.w.plan.TTL / 10, x.w.plan.TTL})
	x.roll(func(*node) { sleep(x.w.ctx, between(x.rng, 0, gap)) })
}

// bounce restarts nodes together, with or without their data. It returns when they run again.
func (x *nemesis) bounce(nodes ...*node) {
	for _, n := range nodes { // or two downtimes would add up
		if !sleep(x.w.ctx, time.Duration(n.now().lapsed.Load())+downtime-x.w.now()) {
			return
		}
	}
	d, k := min(downtime, between(x.rng, 0, 2*downtime)), pick(x.rng, []keeps{nothing, nothing, everything})
	for _, n := range nodes {
		x.logf("%s is down for %v, keeping %v", n.name, d, k)
		n.crash()
		x.w.check.troubled(n, d)
	}
	if x.w.plan.Class == paced {
		// Call at the worst moment: the previous node has only just got its vote.
		for _, c := range x.w.clients {
			x.w.callers.Go(func() { c.hurry("canary"+c.name, 1) })
		}
	}
	time.Sleep(d)
	for _, n := range nodes {
		n.start(k)
	}
}

// awaitVote paces a rollout as Kubernetes does: it starts a probe every few seconds, until one says
// that the node votes.
func (x *nemesis) awaitVote(n *node) {
	w, period := x.w, between(x.rng, 2*time.Second, 5*time.Second)
	for began := w.now(); !w.probe(n) && sleep(w.ctx, period); {
		if w.now()-began > w.plan.wait() {
			w.check.report(ruleHeals, "%s, with a probe every %v", n.name, period)
		}
	}
}

// probe does what "redlock ready --node" does, in a process of its own.
func (w *world) probe(n *node) (ready bool) {
	p := w.guest().pool.Load()
	defer p.end(0)
	once := func(_ error, settled bool) bool { return !settled }
	if ready = hook.Library.Probe(w.ctx, p.Pool, []int{n.index}, once) == nil; ready && !n.mayVote() {
		w.check.report(ruleReady, "%s has the marker %q", n.name, n.marker(n.Server))
	}
	return ready
}

// settle takes a lock of each kind, and holds them until the schedule ends.
func (c *client) settle() {
	own := func(name string) string { return fmt.Sprintf("%s%d", name, c.index) }
	for _, k := range []call{
		{method: byLock, names: []string{own("plain")}},
		{method: byLock, names: []string{own("left"), own("right")}},
		{method: byLock, names: []string{"read"}, reads: true},
		{method: byLock, names: []string{own("leased")}, terms: terms{lease: 2 * c.w.plan.Time}},
	} {
		c.keep(&c.w.callers, k)
	}
}
