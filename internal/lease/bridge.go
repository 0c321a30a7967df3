package lease

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Bridging is rule 10 of docs/safety.md. If restarted nodes could confirm nothing, a rolling
// restart would end every long-held lock. So a node in its restart delay, which grants no locks,
// may still confirm a lock that it had confirmed before:
//
//	confirmed        restart or failover        renewed                  confirmed + validity
//	    |--- has our key ---|--- grants nothing ---|--- has our key again ---|--->
//	                                               |<---- more than F ------>|
//
// At no time could the node grant the lock to another client, and a replaced master stops before
// its copy of the key expires. So the renewal counts, and the next renewal can bridge from it. The
// lock's own deadline proves none of this: the deadline may rest on other nodes, while a rival
// still counts a grant that this node has forgotten. integration/model/bridge.go checks the rule.
//
// The rule assumes that the waiting server is the successor of the server that confirmed.
// Round.attribute compares their seats, but an empty server takes the seat of whichever name leads
// to it. If the name is another node's, only F separates the server's forgotten grants from the
// expiry of our key; see docs/internals/voting.md#bridging.

// maxRenewalsPerTTL bounds the load that a restarted node with a flapping connection causes.
const maxRenewalsPerTTL = 30

// RenewToBridge brings the next renewal forward if node i, which has restarted and has no vote yet,
// can still count towards a renewal (mayBridge). The node may have missed a renewal, and the next
// regular renewal would come too late.
func (a *Acquisition) RenewToBridge(i int) Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	p, now := &a.proof, a.env.Clock.Now()
	due := !p.Fixed && p.mayBridge(i, now, a.env)
	if due {
		a.plan.advance(max(now.Mono, p.grants[i].confirmedAt.Mono.Add(p.TTL/maxRenewalsPerTTL)))
	}
	return Effects{Reschedule: due}
}

// bridge returns whether node i's answer to a renewal counts although the node has no vote. For a
// minimum hold it always counts. For other renewals it counts if the node only waits out its
// restart delay, and has confirmed the lock recently enough. Otherwise bridge voids that
// confirmation, unless the reason for the missing vote is still unknown.
func (r *Round) bridge(i int) bool {
	a := r.Acquisition
	switch why := a.env.Voters.Abstention(i); {
	case r.Op == protocol.Hold: // the work is over: a minimum hold only has to set the expiry
		return true
	case why == protocol.Unexplained: // the confirmation stands, as if the node were silent
	case why == protocol.Waiting && a.proof.mayBridge(i, a.env.Clock.Now(), a.env):
		return true
	default:
		a.proof.grants[i].keys = keysUnproven
	}
	return false
}

// mayBridge returns whether node i may count towards a renewal during its restart delay: its last
// confirmation must stay valid for longer than a replaced master can still grant locks
// (env.Failover).
func (p *proof) mayBridge(i int, now clock.Instant, env *Env) bool {
	g := &p.grants[i]
	return g.keys == keysConfirmed && remaining(p.Validity, g.confirmedAt, now) > env.Drift.Stretch(env.Failover)
}
