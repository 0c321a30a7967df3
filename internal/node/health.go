package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// health is the record of a node's failures.
type health struct {
	name   string
	events Events

	retryAt      clock.Mono // when a node that is down is tried next
	reportedLost bool       // the operator knows that it is out of reach
	cuts         int        // see maxCuts
	cutsSince    clock.Mono

	reconnects, timeouts atomic.Uint64
}

// maxCuts is how many connections that were cut under the voter's commands are replaced within a node timeout. A proxy may hang up on one
// that it sends on each new connection. Requests cause no such loop: each is sent again only once.
const maxCuts = 16

// countCut returns how many connections were cut in the current period, with this one.
func (h *health) countCut(now clock.Mono, period time.Duration) int {
	if now.Sub(h.cutsSince) >= period {
		h.cuts, h.cutsSince = 0, now
	}
	h.cuts++
	return h.cuts
}

// reportLost tells the operator of an outage, once.
func (h *health) reportLost(why error) {
	if !h.reportedLost {
		h.reportedLost = true
		h.events.NodeLost(h.name, why)
	}
}

// reportBack tells the operator of the end of an outage that was reported.
func (h *health) reportBack() {
	if h.reportedLost {
		h.reportedLost = false
		h.events.NodeBack(h.name)
	}
}
