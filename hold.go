package redlock

import "github.com/redlock/redlock/internal/protocol"

// adaptExpiry fits a new round to a lock whose keys do not simply last for a TTL.
func (r *round) adaptExpiry() {
	if r.acq.kind == inTransit && r.Op.MayCreate() {
		r.limitExpiry()
	}
}

// isSuperseded returns whether a round is from before the last Unlock, and would undo the expiry of the minimum hold. a.mu must be held.
func (r *round) isSuperseded() bool { return r.acq.hold != holdNotBegun && r.Op != protocol.Hold }

// holdState is how far the part of a minimum hold has got that follows the last Unlock.
type holdState uint8

const holdNotBegun holdState = iota
