package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// A healthy majority serves again by itself, within two waits: also new processes, and also while
// the other nodes stay dead.

// loseMinority ends some nodes for good, at most as many as may be away. Each refuses connections,
// or its machine is silent.
func (w *world) loseMinority(r *rand.Rand) {
	p := w.plan
	if w.cluster != nil || p.Unused > 0 || p.Need > p.Nodes/2+1 || w.deadNodes() > 0 {
		// See the exemptions in doc.go.
		return
	}
	for _, i := range r.Perm(p.Nodes)[:pick(r, []int{0, p.spare(), p.spare(), r.IntN(p.spare() + 1)})] {
		w.nodes[i].die(r)
	}
}

// die ends a node for the rest of the schedule.
func (n *node) die(r *rand.Rand) {
	silent := r.IntN(2) == 0
	n.w.logf("  ! %s stays dead, silent: %v", n.name, silent)
	n.w.check.troubled(n, forGood)
	n.dead.Store(true)
	if silent {
		n.frozen.shut(forGood)
	} else {
		n.crash()
	}
}

func (n *node) isDead() bool { return n.dead.Load() }

// deadNodes returns how many nodes have ended for good.
func (w *world) deadNodes() (dead int) {
	for _, n := range w.nodes {
		if n.isDead() {
			dead++
		}
	}
	return dead
}

// forGood outlasts every schedule.
const forGood = 1000 * time.Hour

// mustServe checks that the nodes that are left serve the old processes and a new one. Before that
// it may restart some of them, and end the old processes.
func (w *world) mustServe(r *rand.Rand) {
	if w.deadNodes() > w.plan.spare() { // a scenario has moved on to another list
		return
	}
	w.check.forget()
	old := slices.DeleteFunc(slices.Clone(w.clients), func(c *client) bool { return c.gone() || c.pool.Load().isClosed() })
	if r.IntN(2) == 0 {
		old = nil
		for _, p := range w.pools {
			_ = p.Close()
		}
	}
	for _, n := range w.nodes[:w.plan.Nodes] {
		if w.plan.Unused == 0 && !n.isDead() && r.IntN(4) == 0 {
			k := pick(r, []keeps{nothing, everything})
			w.logf("  ! %s restarts, keeping %v", n.name, k)
			n.crash()
			n.start(k)
		}
	}
	var calls sync.WaitGroup
	for _, c := range append(old, w.guestWho(drawSpelling(r, w.plan.Nodes))) {
		calls.Go(c.mustBeServed)
	}
	calls.Wait()
}

// forget lets the checker forget all owners and their fences, so that nodes may lose them.
func (k *checker) forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held, k.loose, k.ended = nil, true, true
}

// mustBeServed checks that a client gets a free resource within two waits.
func (c *client) mustBeServed() {
	ctx, cancel := context.WithTimeout(always, c.w.plan.twoWaits())
	defer cancel()
	k := call{method: byLock, names: []string{"probe " + c.name}}
	if err := c.with(ctx, k, func(*hold) {}); err != nil {
		c.w.check.report(ruleServes, "%s, with %v: %v", c.name, c.spelling, err)
	}
}

// twoWaits returns how long a majority may take to serve again. The pauses between dials and
// inspections do not shrink with the TTL.
func (p plan) twoWaits() time.Duration {
	return 2*(p.TTL+p.Failover)*101/100 + 5*time.Second
}
