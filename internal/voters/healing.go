package voters

import (
	"slices"
	"time"
)

// Nodes get their nonces, stamps and votes in the background. A process that ends after its first answer would never finish that. So an
// acquire without a quorum waits for it, and so does Close.

// healingExchanges is how many exchanges in a row may lie between the last connection and a quorum: for nonce, clocks and stamp; for
// claim, witnesses, their second reading, clocks and stamp; for counters and vote; and again for nodes that need those before them.
const healingExchanges = 20

// Healing returns whether a node may come nearer to its vote without waiting for time to pass.
func (vs *Voters) Healing() bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.healingLocked()
}

// healingLocked is Healing. Each step that enables another one raises the generation, so nothing is left to do when all nodes in reach have
// handled the last one. vs.mu must be held.
func (vs *Voters) healingLocked() bool {
	needed, busy, connecting, inReach := false, false, false, len(vs.nodes)
	for i := range vs.nodes {
		n, c := &vs.nodes[i], vs.claims[i]
		needed = needed || n.state == waiting || n.state != away && (c.kind == ownNonce || c.isForeign())
		needed = needed || n.state == voting && vs.isFoundingLocked(i)
		switch {
		case n.state == unseen, n.reconnecting:
			connecting = true
		case n.state == away:
			inReach--
		case n.stepping, n.handled != vs.generation.Load():
			busy = true
		}
	}
	return needed && inReach >= vs.majority && (busy || connecting && vs.needsAllLocked())
}

// needsAllLocked returns whether healing depends on the nodes that are still connecting. A quorum that votes has the clocks and counters
// that it takes, unless other clients claim a node. vs.mu must be held.
func (vs *Voters) needsAllLocked() bool {
	vote, _, _ := vs.countLocked()
	return vs.claims.dissenter() < 0 && (vote < vs.Need || vs.Quarantine() > 0 || slices.ContainsFunc(vs.claims, claim.isForeign))
}

// HealingWait returns for how long acquires should still wait for nodes that are connected; 0 unless they are Healing.
func (vs *Voters) HealingWait() time.Duration {
	if !vs.Healing() {
		return 0
	}
	return healingExchanges * vs.Timeout
}

// FinishHealing returns when no node is Healing, or when enough is closed. A node that is further away than the quorum may not have been
// seen yet: it has until a node timeout after Start. Only one goroutine may call it.
func (vs *Voters) FinishHealing(enough <-chan struct{}) {
	if !vs.Started() || vs.Guard == 0 || vs.MayDisconnect() {
		return
	}
	timer := time.NewTimer(min(vs.Timeout, vs.startedAt.Load().Add(vs.Timeout).Sub(vs.Clock.Mono())))
	defer timer.Stop()
	for early := true; early && vs.hasUnseen() || vs.Healing(); {
		select {
		case <-vs.updated:
		case <-timer.C:
			early = false
		case <-enough:
			return
		}
	}
}

func (vs *Voters) hasUnseen() bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for i := range vs.nodes {
		if vs.nodes[i].state == unseen {
			return true
		}
	}
	return false
}
