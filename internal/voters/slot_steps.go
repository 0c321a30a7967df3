package voters

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
)

// These are the steps of a Voter whose node is a hash slot of a cluster; slot.go has the rules. A
// census asks the cluster's masters who owns the slot. The node's goroutine takes it when the Voter
// wants one, and passes the result in.

// HeardFirstCensus takes the census that has led to a new connection. Call it before Connected.
func (v *Voter) HeardFirstCensus(at cluster.Location) { v.slot.heardFirstCensus(at) }

// NextCensus returns the query for the next census, and how long until that is due. Give the result
// to HeardCensus.
func (v *Voter) NextCensus() (_ cluster.Query, in time.Duration) { return v.slot.nextCensus() }

// HeardCensus takes a census while the connection lasts. If the slot has moved, the server's
// answers cease to count, and the node will redial. A paused node is inspected soon in any case,
// since the census may have brought the witnesses that it lacked.
func (v *Voter) HeardCensus(at cluster.Location) {
	if v.slot.heardCensus(at) {
		v.pauseSlot(reasonSlotMoved)
		v.chooseMarker()
		v.redial = true
	}
	if v.slot.paused != nil {
		v.schedule.inspectSoon()
	}
}

// DoubtSlot takes the error with which a request was answered. If the server refuses the slot, it
// has the server inspected, and returns the reason for the caller. Otherwise it returns nil. For a
// node that is no slot, it returns the error, and says so if its server belongs to a cluster.
func (v *Voter) DoubtSlot(err error) error {
	if !v.cfg.Slot(v.node).InCluster() {
		return v.server.Misuse.Explain(err)
	}
	why := SlotError(err)
	if why == nil {
		return nil
	}
	if v.fault == nil {
		v.schedule.inspectSoon()
	}
	if v.cfg.Mode() == BestEffort { // our reasons speak of restart delays, which only a guard has
		return err
	}
	// Rule 5: the migration may be abandoned before the inspection, which would then see nothing of
	// it.
	if why == reasonMigrating {
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
		v.pauseSlot(why)
		v.chooseMarker()
	}
	return why
}

// SlotMaster returns the ID that the connected server has in its cluster; "" if no inspection has
// shown one.
func (v *Voter) SlotMaster() string { return v.slot.cluster.id }

// pauseSlot takes the node's vote in this pool, and discards its answers, until an inspection shows
// that all is well.
func (v *Voter) pauseSlot(why error) {
	v.fault = cmp.Or(v.fault, why)
	v.slot.pause(why)
}

// invalidateInMigration replaces our marker, which is at this stage, by a new nonce while the slot
// migrates. Processes that have not seen the migration then wait, too, even if it is abandoned and
// this one has exited (rule 5). It does nothing for any other node.
func (v *Voter) invalidateInMigration(c Conn, stage markerStage) {
	if v.marker.hasOurSettings() && v.cfg.Clock.Mono() >= v.marker.notBefore && v.slot.takeInvalidation(stage) {
		v.writeNonce(c, protocol.Note{Quarantine: v.marker.stored.Note().Quarantine})
		// The restart delay must not begin during the migration, so this nonce has to be replaced
		// in turn when that is over.
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
	}
}
