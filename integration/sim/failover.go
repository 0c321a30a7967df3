package sim

import (
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
)

// The faults of replicated nodes: the name leads to a promoted replica, and its data lack the last
// writes.
var (
	failover      = fault{"node failed over", 4, func(x *nemesis) bool { return x.failOver(x.node()) }}
	crowdFailover = fault{"all nodes failed over", 2, func(x *nemesis) bool { return x.failOver(x.w.nodes...) }}
)

// replica is the data that a replica has received.
type replica struct {
	keys   map[string]peer.Value
	fields map[string]string
	clock  time.Duration // by how much its clock is ahead of the first master's
}

// failOver puts replicas in the place of nodes. The old masters are dead, or go on for as long as
// they may.
func (x *nemesis) failOver(nodes ...*node) bool {
	p := x.w.plan
	lag := pick(x.rng, []time.Duration{0, between(x.rng, 0, p.TTL/16), between(x.rng, 0, p.TTL/2)})
	dead := x.rng.IntN(2) == 0
	unnoticed := between(x.rng, 0, p.TTL/8)
	goesOn := pick(x.rng, []time.Duration{between(x.rng, 0, p.Failover), p.Failover})
	// An old master that wakes does not know for how long its replicas have been gone.
	var frozen time.Duration
	if p.Bounded && x.rng.IntN(2) == 0 {
		frozen = between(x.rng, 0, 2*p.Failover)
		goesOn += frozen
	}

	// 1. Copy the last data that the replicas get.
	got := map[*node]replica{}
	for _, n := range nodes {
		if !n.isDown() {
			keys, fields := n.Snapshot()
			got[n] = replica{keys, fields, between(x.rng, -p.TTL/10, p.TTL/10)}
		}
	}
	if !sleep(x.w.ctx, lag) {
		return false
	}

	// 2. Promote the replicas. The masters die, and it takes a moment to notice; or they are only
	// cut off from the servers that promote.
	hit := false
	for _, n := range nodes {
		r, ok := got[n]
		if !ok || n.isDown() || !x.mayForget(n) {
			continue
		}
		hit = true
		if dead {
			x.logf("%s dies, and is failed over after %v without the last %v", n.name, unnoticed, lag)
			n.crash()
			x.w.check.troubled(n, unnoticed)
			x.w.during(unnoticed, func() { n.promote(r) })
			continue
		}
		x.logf("%s fails over without the last %v, and the old master goes on for %v", n.name, lag, goesOn)
		old := n.promote(r)
		old.frozen.shut(frozen)
		for _, c := range x.w.clients {
			if x.rng.IntN(3) == 0 {
				c.links[n.index].old.Store(old)
			}
		}
		x.w.check.troubled(n, goesOn)
		demoted := x.rng.IntN(2) == 0
		x.w.during(goesOn, func() { n.retire(old, demoted) })
	}

	// 3. Fences may rely on a single node. Then the clients that saw the last fences may be gone,
	// too.
	if p.Class == alone {
		for _, c := range x.w.clients {
			if x.rng.IntN(2) == 0 {
				c.begin()
			}
		}
	}
	return hit
}

// promote puts a replica in the place of the present master. If the old master runs, it goes on for
// the clients that are connected to it. If an earlier master has become a replica, promote takes
// that one.
func (n *node) promote(r replica) (old *process) {
	// 1. Its data. They may lack a release, and the owner that took the lock after it.
	for _, token := range n.noteRevived(r.keys) {
		n.votes.change(token, func(v *votes) { v.barred = true })
	}

	// 2. Its process.
	n.mu.Lock()
	old, former := n.present, n.former
	n.present, n.former = newProcess(n.Server, n.w.now()), nil
	present, dead := n.present, n.down
	n.down = false
	n.mu.Unlock()
	run := ""
	if former != nil {
		run = former.server().Run
		n.end(former)
	}
	old.at.Store(n.FailOver(run, r.keys, r.fields))
	old.replaced.in(0)
	old.server().Do(func() { old.server().Deserted = true })
	var back time.Duration
	n.Do(func() {
		before := n.Now()
		n.Clock, n.Rate = n.clock+r.clock, 0
		back = before.Sub(n.Now())
	})
	if back > time.Second { // the old master's clock was wrong: its saved keys last longer now
		n.noteSetBack()
	}
	n.Speed(n.w.plan.Rate)
	n.listen(present)
	if dead {
		n.end(old)
	} else {
		n.listen(old)
	}
	return old
}

// failBack gives the node back to an old master, in its old run and with its old data. All replicas
// are denied a partial resync.
func (n *node) failBack(old *process) {
	n.w.logf("  ! %s fails back", n.name)
	was := old.server()
	n.crash()
	n.keys, n.fields = was.Snapshot()
	n.start(snapshot)
	n.Do(func() { n.Run, n.Promoted = was.Run, was.Promoted })
	n.Resync(2)
}

// retire ends an old master's time: it stops, or becomes a replica.
func (n *node) retire(old *process, demoted bool) {
	for _, c := range n.w.clients {
		c.links[n.index].old.CompareAndSwap(old, nil)
	}
	if !demoted {
		n.end(old)
		return
	}
	old.server().Demote(n.Server)
	n.mu.Lock()
	former := n.former
	n.former = old
	n.mu.Unlock()
	if former != nil {
		n.end(former)
	}
}
