package lease

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Rule 10 of docs/safety.md. If restarted nodes could confirm nothing, a rolling restart would end every lock that is held for long. So a node
// in its restart delay, which grants no lock, can bridge one that it had confirmed:
//
//	confirmed        restart or failover        renewed                  confirmed + validity
//	    |--- has our key ---|--- grants nothing ---|--- has our key again ---|--->
//	                                               |<---- more than F ------>|
//
// At no time could it grant the lock to another client, and a replaced master stops before its copy of the key expires. So the renewal
// counts, and is the confirmation for the next one. The lock's own deadline proves none of this: it may rest on other nodes, while a rival
// still counts a grant that this one has forgotten. integration/model/bridge.go checks the rule.
//
// It assumes that the waiting server succeeds the one that has confirmed. Round.attribute checks that by their seats, but an empty server
// takes the seat of the name that leads to it. If that is another node's name, only F separates the grants that it has forgotten from the
// expiry of our key; see docs/internals/voting.md#bridging.

// maxRenewalsPerTTL bounds the load that a waiting node with a flapping connection causes.
const maxRenewalsPerTTL = 30

// RenewToBridge brings the next renewal forward if node i, which has begun to wait, can still bridge the lock. It may have missed a
// renewal, and the next regular one would come too late.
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

// bridge returns whether node i's renewal counts although it has no vote.
func (r *Round) bridge(i int) bool {
	a := r.Acquisition
	switch why := a.env.Voters.Abstention(i); {
	case r.Op == protocol.Hold: // no work relies on a minimum hold: it only has to be stored
		return true
	case why == protocol.Unexplained: // its confirmation stands, as if it had not answered
	case why == protocol.Waiting && a.proof.mayBridge(i, a.env.Clock.Now(), a.env):
		return true
	default:
		a.proof.grants[i].keys = keysUnproven
	}
	return false
}

// mayBridge returns whether more than F is left of node i's last confirmation.
func (p *proof) mayBridge(i int, now clock.Instant, env *Env) bool {
	g := &p.grants[i]
	return g.keys == keysConfirmed && remaining(p.Validity, g.confirmedAt, now) > env.Drift.Stretch(env.Failover)
}
