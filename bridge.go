package redlock

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// A node that waits for its vote grants no lock, but it can bridge one that it had confirmed:
//
//	confirmed        restart or failover        renewed                  confirmed + validity
//	    |--- has our key ---|--- grants nothing ---|--- has our key again ---|--->
//	                                               |<---- more than F ------>|
//
// At no time could it grant the lock to another client, and a replaced master stops before its copy of the key expires. So the renewal
// counts, and is the confirmation for the next one. The lock's own deadline proves none of this: it may rest on other nodes, while a rival
// still counts a grant that this one has forgotten. internal/model/bridge.go checks the rule.

// bridge returns whether node i's renewal counts although it has no vote. The node's goroutine calls it, with a.mu held.
func (r *round) bridge(i int) bool {
	switch lapse := r.q.voters.Voter(i).Lapse(); {
	case r.Op == protocol.Hold: // no work relies on a minimum hold: it only has to be stored
		return true
	case lapse == voters.Unexplained: // its confirmation stands, as if it had not answered
	case lapse == voters.Waiting && r.q.mayBridge(r.acq, i, r.q.clock.Now()):
		return true
	default:
		r.acq.grants[i].keys = keysUnproven
	}
	return false
}

// BeganToWait renews the locks that node i can still bridge. It may have missed a renewal, and the next regular one would come too late.
func (h poolHost) BeganToWait(i int) {
	q := h.q
	for _, a := range q.watchdog.all() {
		a.mu.Lock()
		due, at := !a.fixed && q.mayBridge(a, i, q.clock.Now()), a.grants[i].confirmedAt.Mono.Add(a.ttl/maxRenewalsPerTTL)
		a.mu.Unlock()
		if due {
			q.watchdog.renewBy(a, at)
		}
	}
}

// maxRenewalsPerTTL bounds the load that a waiting node with a flapping connection causes.
const maxRenewalsPerTTL = 30

// mayBridge returns whether more than F is left of node i's last confirmation. a.mu must be held.
func (q *quorum) mayBridge(a *acquisition, i int, now clock.Instant) bool {
	g := &a.grants[i]
	return g.keys == keysConfirmed && remaining(a.validity, g.confirmedAt, now) > q.voters.Drift.Stretch(q.voters.Failover)
}

// renewBy brings a lock's next renewal forward to a monotonic time. One that is under way is finished first.
func (w *watchdog) renewBy(a *acquisition, at clock.Mono) {
	w.mu.Lock()
	a.watch.renewAt = min(a.watch.renewAt, max(at, w.q.clock.Mono()))
	w.mu.Unlock()
	w.schedule(a)
}
