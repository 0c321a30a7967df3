package voters

import (
	"cmp"

	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
)

// The steps of a Voter whose node is a hash slot.

// Reached takes the census that has led to a new connection. Call it before Connected.
func (v *Voter) HeardFirstCensus(at cluster.Location) { v.slot.heardFirstCensus(at) }

// WantsCensus returns whether it is time to call Located again, and with which census.
func (v *Voter) WantsCensus() (_ cluster.Query, ok bool) { return v.slot.wantsCensus() }

// Located takes a census while the connection lasts.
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

// DoubtSlot takes the error with which a request was answered. It returns the reason for the caller if the server refuses the slot, and
// otherwise nil.
func (v *Voter) DoubtSlot(err error) error {
	why := slotError(err)
	if why == nil || !v.cfg.Slot(v.node).InCluster() {
		return nil
	}
	if v.fault == nil {
		v.schedule.inspectSoon()
	}
	if v.cfg.Guard == 0 { // our reasons speak of waits, which only a guard has
		return err
	}
	if why == reasonMigrating { // it may be abandoned before the inspection
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
		v.pauseSlot(why)
		v.chooseMarker()
	}
	return why
}

// SlotMaster returns the ID that the connected server has in its cluster; "" if no inspection has shown one.
func (v *Voter) SlotMaster() string { return v.slot.cluster.id }

// pause takes the node's vote until an inspection shows that all is well.
func (v *Voter) pauseSlot(why error) {
	v.fault = cmp.Or(v.fault, why)
	v.slot.pause(why)
}

// void replaces our marker during a migration, for the processes that will not have seen that.
func (v *Voter) invalidateInMigration(c Conn, stage markerStage) {
	if v.marker.isOurs() && v.cfg.Clock.Mono() >= v.marker.notBefore && v.slot.takeInvalidation(stage) {
		v.writeNonce(c, protocol.Note{Quarantine: v.marker.stored.Note().Quarantine})
		v.gate.update(v.node, (*nodeEntry).invalidateMarker) // its wait has yet to begin
	}
}
