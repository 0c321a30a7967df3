package voters

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/witness"
)

const (
	inspectSlot   = time.Second      // between inspections of a slot, unless F is short
	longestCensus = 30 * time.Second // between censuses
	censusesPerF  = 3
)

// slotState is a voter's progress with the rules of slot.go.
type slotState struct {
	shard    shard            // as last seen
	census   cluster.Location // the last one
	censusAt clock.Instant    // when it came
	fresh    bool             // it has led to this connection, which is not inspected yet
	reign    reign

	// paused is why the node's answers are none. Unlike a denial that erases no confirmation, so holders can bridge their locks afterwards.
	paused  error
	mayVoid bool // the last inspection has shown a migration, and the marker
	voided  bool // we have replaced the marker during this migration
}

// reign is what the other masters have said of one run.
type reign struct {
	run       protocol.Run
	seen      clock.Instant // first
	slack     time.Duration // a witness that was asked longer before that may speak of another run of this server
	lease     witness.Lease // renewed when n/2 have named it
	confirmed bool          // (n+1)/2 have
	unbegun   bool          // its wait cannot begin for want of that
}

// Reached takes the census that has led to a new connection. Call it before Connected.
func (v *Voter) Reached(at cluster.Location) {
	v.slot.census, v.slot.censusAt, v.slot.fresh = at, v.vs.Clock.Now(), true
}

// WantsCensus returns whether it is time to call Located again, and with which census.
func (v *Voter) WantsCensus() (_ cluster.Query, ok bool) {
	s, every, now := &v.slot, v.vs.censusEvery(), v.vs.Clock.Now()
	switch {
	case !v.vs.needsWitnesses(s.shard):
		return cluster.Query{MaxAge: every / 2}, clock.Elapsed(s.censusAt, now) >= every
	case s.reign.unbegun || !v.isNamed():
		return cluster.Query{}, true
	}
	return cluster.Query{MaxAge: every / 2}, s.reign.lease.Left(every, now) == 0
}

func (r *rules) censusEvery() time.Duration {
	return min(cmp.Or(r.Failover/censusesPerF, longestCensus), longestCensus)
}

// Located takes a census while the connection lasts.
func (v *Voter) Located(at cluster.Location) {
	s := &v.slot
	s.census, s.censusAt = at, v.vs.Clock.Now()
	s.weigh()
	if at.ID != s.shard.id && len(at.Witnesses) >= s.shard.toCount() {
		v.pause(reasonSlotMoved)
		v.chooseMarker()
		v.redial = true
	}
	if s.paused != nil {
		v.dueAt = 0
	}
}

// weigh enters the last census in the reign.
func (s *slotState) weigh() {
	r := &s.reign
	asked := slices.DeleteFunc(s.shard.witnesses(s.census), func(at clock.Instant) bool {
		return at.Mono <= r.seen.Mono && clock.Elapsed(at, r.seen) > r.slack
	})
	if s.shard.toCount() == 0 { // the only master is its own witness, so it keeps its vote when a second one joins
		r.lease.Renew([]clock.Instant{s.censusAt}, 1)
	}
	r.lease.Renew(asked, s.shard.toCount())
	r.confirmed = r.confirmed || len(asked) >= s.shard.toBegin()
}

// setSlot stores what an inspection has shown of a slot. It runs between setServer and setMarker.
func (v *Voter) setSlot(got view) {
	s, now := &v.slot, v.vs.Clock.Mono()
	if s.reign.run != v.server.run {
		if s.reign = (reign{run: v.server.run, seen: v.vs.Clock.Now()}); s.fresh {
			s.reign.slack = v.vs.Failover
		}
	}
	s.shard, s.fresh = got.shard, false
	if s.weigh(); s.reign.unbegun {
		v.since, v.dating, s.reign.unbegun = now, dating{}, false
	}
	s.paused = cmp.Or(got.pause, s.paused)
	s.mayVoid, s.voided = got.shard.migrating && got.extent == readAll, got.shard.migrating && s.voided
	if v.dueAt = now.Add(min(inspectSlot, v.vs.censusEvery()/2)); got.pause != nil && !got.shard.migrating {
		v.dueAt = 0 // a failover is often over in a moment
	}
}

// checkWitnesses takes the vote of a slot's master that too few others have named, given its marker.
func (v *Voter) checkWitnesses() {
	s, have := &v.slot, 0
	switch {
	case !v.isNamed():
	case s.reign.confirmed:
		have = s.shard.toBegin()
	default:
		have = s.shard.toCount()
	}
	st := v.vs.standingOf(v.found.Marker, v.server.run)
	if why := v.vs.unwitnessed(s.shard, have, st); why != nil {
		s.reign.unbegun = st < cleared && !s.reign.confirmed
		v.pause(why)
	}
}

// isNamed returns whether enough other masters have named the slot's master within F.
func (v *Voter) isNamed() bool {
	return v.slot.reign.lease.Left(v.vs.Failover, v.vs.Clock.Now()) > 0
}

// unnamed returns an error if the answers of a slot's master do not count now.
func (v *Voter) unnamed() error {
	if s := &v.slot; s.paused == nil && v.vs.needsWitnesses(s.shard) && !v.isNamed() {
		return v.vs.unwitnessed(s.shard, 0, hasVote)
	}
	return v.slot.paused
}

// pause takes the node's vote until an inspection shows that all is well.
func (v *Voter) pause(why error) {
	v.fault, v.slot.paused = cmp.Or(v.fault, why), why
}

// revoke makes the node wait anew, unless another client replaces the marker by a nonce first.
func (v *Voter) revoke() { v.vs.update(v.index, func(n *status) { n.revoked = true }) }

// void replaces our marker during a migration, for the processes that will not have seen that: once, unless it is a vote again.
func (v *Voter) void(c Conn, s standing) {
	ours := v.found.Marker.Settings() == v.vs.settings && (s == hasVote || s == watched && !v.slot.voided)
	if v.slot.mayVoid && ours && v.vs.Clock.Mono() >= v.writeAt {
		v.slot.voided = true
		v.writeNonce(c, protocol.Note{Quarantine: v.found.Note().Quarantine})
		v.revoke() // its wait has yet to begin
	}
}

// DoubtSlot takes the error with which a request was answered. It returns the reason for the caller if the server refuses the slot, and
// otherwise nil.
func (v *Voter) DoubtSlot(err error) error {
	why := slotError(err)
	if why == nil || !v.vs.Slot(v.index).InCluster() {
		return nil
	}
	if v.fault == nil {
		v.dueAt = 0
	}
	if v.vs.Guard == 0 { // our reasons speak of its waits
		return err
	}
	if why == reasonMigrating { // it may be abandoned before the inspection
		v.revoke()
		v.pause(why)
		v.chooseMarker()
	}
	return why
}

// SlotMaster returns the ID that the connected server has in its cluster; "" if no inspection has shown one.
func (v *Voter) SlotMaster() string { return v.slot.shard.id }
