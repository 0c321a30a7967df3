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
	slotInterval          = time.Second      // between inspections of a slot, unless F is short
	longestCensusInterval = 30 * time.Second // between censuses
	censusesPerF          = 3
)

func (cfg *config) censusInterval() time.Duration {
	return min(cmp.Or(cfg.Failover/censusesPerF, longestCensusInterval), longestCensusInterval)
}

// slotMaster is what a node knows of its slot's master, for the rules of slot.go. It objects to nothing if the node is no slot.
type slotMaster struct {
	cfg *config

	cluster       clusterInfo      // as last seen
	census        cluster.Location // the last one
	censusAt      clock.Instant    // when it came
	censusIsFirst bool             // it has led to this connection, which is not inspected yet
	witnesses     runWitnesses

	// paused is why the node is treated as if it did not answer. Unlike a denial that erases no confirmation, so holders can bridge their
	// locks afterwards.
	paused    error
	migration struct{ seen, nonceWritten bool }
}

// support is what the other masters have said of one run.
type runWitnesses struct {
	run          protocol.Run
	seen         clock.Instant      // when we first saw the run
	slack        time.Duration      // a witness that was asked longer before that may speak of another run of this server
	term         roster.WitnessTerm // renewed when n/2 have named it
	confirmed    bool               // (n+1)/2 have named it
	delayBlocked bool               // its wait cannot begin until it is confirmed
}

// reached takes the census that has led to a new connection.
func (s *slotMaster) heardFirstCensus(at cluster.Location) {
	s.census, s.censusAt, s.censusIsFirst = at, s.cfg.Clock.Now(), true
}

// located takes a later census, and returns whether enough masters name another server.
func (s *slotMaster) heardCensus(at cluster.Location) (moved bool) {
	s.census, s.censusAt = at, s.cfg.Clock.Now()
	s.countWitnesses()
	return at.ID != s.cluster.id && len(at.Witnesses) >= s.cluster.witnessesToCount()
}

// inspected takes an inspection. It returns whether the node's wait has to begin anew, because it could not begin before.
func (s *slotMaster) inspected(got inspectionResult) (restartWait bool) {
	if s.witnesses.run != got.server.Run {
		if s.witnesses = (runWitnesses{run: got.server.Run, seen: s.cfg.Clock.Now()}); s.censusIsFirst {
			s.witnesses.slack = s.cfg.Failover
		}
	}
	s.cluster, s.censusIsFirst = got.cluster, false
	s.countWitnesses()
	s.paused = cmp.Or(got.slotFault, s.paused)
	s.migration.seen, s.migration.nonceWritten = got.cluster.migrating && got.extent == readAll, got.cluster.migrating && s.migration.nonceWritten
	restartWait, s.witnesses.delayBlocked = s.witnesses.delayBlocked, false
	return restartWait
}

// check returns an error if too few other masters have named one with this standing.
func (s *slotMaster) check(stage markerStage) error {
	have := 0
	switch {
	case !s.isNamed():
	case s.witnesses.confirmed:
		have = s.cluster.witnessesToBeginDelay()
	default:
		have = s.cluster.witnessesToCount()
	}
	why := s.cfg.tooFewWitnesses(s.cluster, have, stage)
	if why != nil {
		s.witnesses.delayBlocked = stage < cleared && !s.witnesses.confirmed
	}
	return why
}

// takeVoid returns whether our marker has to be replaced because of a migration: once, unless it is a vote again.
func (s *slotMaster) takeInvalidation(stage markerStage) bool {
	due := s.migration.seen && (stage == hasVote || stage == hasNonce && !s.migration.nonceWritten)
	s.migration.nonceWritten = s.migration.nonceWritten || due
	return due
}

// pause makes fault return why until resume is called.
func (s *slotMaster) pause(why error) { s.paused = why }
func (s *slotMaster) resume()         { s.paused = nil }

// fault returns an error if the answers of a slot's master do not count now.
func (s *slotMaster) fault() error {
	if s.paused == nil && s.cfg.needsWitnesses(s.cluster) && !s.isNamed() {
		return s.cfg.tooFewWitnesses(s.cluster, 0, hasVote)
	}
	return s.paused
}

// wantsCensus is Voter.WantsCensus.
func (s *slotMaster) wantsCensus() (_ cluster.Query, ok bool) {
	every, now := s.cfg.censusInterval(), s.cfg.Clock.Now()
	switch {
	case !s.cfg.needsWitnesses(s.cluster):
		return cluster.Query{MaxAge: every / 2}, clock.Elapsed(s.censusAt, now) >= every
	case s.witnesses.delayBlocked || !s.isNamed():
		return cluster.Query{}, true
	}
	return cluster.Query{MaxAge: every / 2}, s.witnesses.term.Left(every, now) == 0
}

// countWitnesses adds the last census to the support.
func (s *slotMaster) countWitnesses() {
	r := &s.witnesses
	asked := slices.DeleteFunc(s.cluster.witnesses(s.census), func(at clock.Instant) bool {
		return at.Mono <= r.seen.Mono && clock.Elapsed(at, r.seen) > r.slack
	})
	if s.cluster.witnessesToCount() == 0 { // the only master is its own witness, so it keeps its vote when a second one joins
		r.term.Renew([]clock.Instant{s.censusAt}, 1)
	}
	r.term.Renew(asked, s.cluster.witnessesToCount())
	r.confirmed = r.confirmed || len(asked) >= s.cluster.witnessesToBeginDelay()
}

// isNamed returns whether enough other masters have named the slot's master within F.
func (s *slotMaster) isNamed() bool {
	return s.witnesses.term.Left(s.cfg.Failover, s.cfg.Clock.Now()) > 0
}
