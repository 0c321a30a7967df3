package voters

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

const (
	inspectSlot   = time.Second      // between inspections of a slot, unless F is short
	longestCensus = 30 * time.Second // between censuses
	censusesPerF  = 3
)

func (r *rules) censusEvery() time.Duration {
	return min(cmp.Or(r.Failover/censusesPerF, longestCensus), longestCensus)
}

// slotMaster is what a node knows of its slot's master, for the rules of slot.go. It objects to nothing if the node is no slot.
type slotMaster struct {
	rules *rules

	shard    shard            // as last seen
	census   cluster.Location // the last one
	censusAt clock.Instant    // when it came
	fresh    bool             // it has led to this connection, which is not inspected yet
	support  support

	// paused is why the node is treated as if it did not answer. Unlike a denial that erases no confirmation, so holders can bridge their
	// locks afterwards.
	paused  error
	mayVoid bool // the last inspection has shown a migration, and the marker
	voided  bool // we have replaced the marker during this migration
}

// support is what the other masters have said of one run.
type support struct {
	run        protocol.Run
	seen       clock.Instant      // when we first saw the run
	slack      time.Duration      // a witness that was asked longer before that may speak of another run of this server
	term       roster.WitnessTerm // renewed when n/2 have named it
	confirmed  bool               // (n+1)/2 have named it
	delaysWait bool               // its wait cannot begin until it is confirmed
}

// reached takes the census that has led to a new connection.
func (s *slotMaster) reached(at cluster.Location) {
	s.census, s.censusAt, s.fresh = at, s.rules.Clock.Now(), true
}

// located takes a later census, and returns whether enough masters name another server.
func (s *slotMaster) located(at cluster.Location) (moved bool) {
	s.census, s.censusAt = at, s.rules.Clock.Now()
	s.countWitnesses()
	return at.ID != s.shard.id && len(at.Witnesses) >= s.shard.toCount()
}

// inspected takes an inspection. It returns whether the node's wait has to begin anew, because it could not begin before.
func (s *slotMaster) inspected(got view) (restartWait bool) {
	if s.support.run != got.server.Run {
		if s.support = (support{run: got.server.Run, seen: s.rules.Clock.Now()}); s.fresh {
			s.support.slack = s.rules.Failover
		}
	}
	s.shard, s.fresh = got.shard, false
	s.countWitnesses()
	s.paused = cmp.Or(got.pause, s.paused)
	s.mayVoid, s.voided = got.shard.migrating && got.extent == readAll, got.shard.migrating && s.voided
	restartWait, s.support.delaysWait = s.support.delaysWait, false
	return restartWait
}

// check returns an error if too few other masters have named one with this standing.
func (s *slotMaster) check(st standing) error {
	have := 0
	switch {
	case !s.isNamed():
	case s.support.confirmed:
		have = s.shard.toBegin()
	default:
		have = s.shard.toCount()
	}
	why := s.rules.unwitnessed(s.shard, have, st)
	if why != nil {
		s.support.delaysWait = st < cleared && !s.support.confirmed
	}
	return why
}

// takeVoid returns whether our marker has to be replaced because of a migration: once, unless it is a vote again.
func (s *slotMaster) takeVoid(st standing) bool {
	due := s.mayVoid && (st == hasVote || st == hasNonce && !s.voided)
	s.voided = s.voided || due
	return due
}

// pause makes fault return why until resume is called.
func (s *slotMaster) pause(why error) { s.paused = why }
func (s *slotMaster) resume()         { s.paused = nil }

// fault returns an error if the answers of a slot's master do not count now.
func (s *slotMaster) fault() error {
	if s.paused == nil && s.rules.needsWitnesses(s.shard) && !s.isNamed() {
		return s.rules.unwitnessed(s.shard, 0, hasVote)
	}
	return s.paused
}

// wantsCensus is Voter.WantsCensus.
func (s *slotMaster) wantsCensus() (_ cluster.Query, ok bool) {
	every, now := s.rules.censusEvery(), s.rules.Clock.Now()
	switch {
	case !s.rules.needsWitnesses(s.shard):
		return cluster.Query{MaxAge: every / 2}, clock.Elapsed(s.censusAt, now) >= every
	case s.support.delaysWait || !s.isNamed():
		return cluster.Query{}, true
	}
	return cluster.Query{MaxAge: every / 2}, s.support.term.Left(every, now) == 0
}

// countWitnesses adds the last census to the support.
func (s *slotMaster) countWitnesses() {
	r := &s.support
	asked := slices.DeleteFunc(s.shard.witnesses(s.census), func(at clock.Instant) bool {
		return at.Mono <= r.seen.Mono && clock.Elapsed(at, r.seen) > r.slack
	})
	if s.shard.toCount() == 0 { // the only master is its own witness, so it keeps its vote when a second one joins
		r.term.Renew([]clock.Instant{s.censusAt}, 1)
	}
	r.term.Renew(asked, s.shard.toCount())
	r.confirmed = r.confirmed || len(asked) >= s.shard.toBegin()
}

// isNamed returns whether enough other masters have named the slot's master within F.
func (s *slotMaster) isNamed() bool {
	return s.support.term.Left(s.rules.Failover, s.rules.Clock.Now()) > 0
}
