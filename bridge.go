package redlock

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// BeganToWait renews the locks that node i can still bridge. It may have missed a renewal, and the next regular one would come too late.
func (h poolHost) BeganToWait(i int) {
	q := h.q
	for _, a := range q.watchdog.all() {
		a.mu.Lock()
		due, confirmed := !a.fixed && q.mayBridge(a, i, q.clock.Now()), a.grants[i].confirmedAt
		a.mu.Unlock()
		if due {
			q.watchdog.renewBy(a, confirmed.Mono+a.ttl/maxRenewalsPerTTL)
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
func (w *watchdog) renewBy(a *acquisition, at time.Duration) {
	w.mu.Lock()
	a.watch.renewAt = min(a.watch.renewAt, max(at, w.q.clock.Mono()))
	w.mu.Unlock()
	w.schedule(a)
}
