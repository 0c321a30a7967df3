package voters

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// This file has the state of a node that is a hash slot of a cluster, for rules 5 to 7 of
// docs/safety.md; slot.go has the argument. A census asks the cluster's masters who owns the slot,
// and those that name our server are its witnesses. With n masters, the server's answers count for
// F after n/2 witnesses have named it. A new master's restart delay begins only once it is
// confirmed, which takes (n+1)/2.

const (
	slotInterval          = time.Second      // between inspections of a slot, unless F is short
	longestCensusInterval = 30 * time.Second // between censuses, however long F is, and if it is 0
	censusesPerF          = 3
)

// censusInterval returns the time between two censuses while all is well. Several fit into F, so
// that a late one costs no vote.
func (cfg *config) censusInterval() time.Duration {
	return min(cmp.Or(cfg.Failover/censusesPerF, longestCensusInterval), longestCensusInterval)
}

// slotMaster is what a node knows of its slot's master. It objects to nothing if the node is no
// slot.
type slotMaster struct {
	cfg *config

	cluster       clusterInfo      // as the last inspection has shown it
	census        cluster.Location // the last one
	censusAt      clock.Instant    // when it came
	censusIsFirst bool             // it has led to this connection, which is not inspected yet
	// early is by how much the next census comes sooner, so that pools do not ask together.
	early     time.Duration
	witnesses runWitnesses

	// paused is why the node is treated as if it did not answer; nil if it is not. Unlike a denial,
	// that does not void what the node has confirmed, so it can bridge those locks afterwards (rule
	// 10).
	paused    error
	migration migrationProgress
}

// migrationProgress is how far a migration of the slot has been recorded on its server.
type migrationProgress struct {
	seen         bool // the last inspection has shown a migration, and could read the marker
	nonceWritten bool // we have set out to replace the marker during this migration
}

// runWitnesses is what the other masters have said of one run of the slot's master.
type runWitnesses struct {
	run  protocol.Run
	seen clock.Instant // when we first saw the run

	// slack is how long before seen a witness may have been asked. A census names the server and
	// not its run, so an earlier answer may be about another run. The slack is F for the census
	// that has led to the connection, which has to come first, and otherwise 0.
	slack time.Duration

	term      roster.WitnessTerm // renewed whenever n/2 have named it
	confirmed bool               // (n+1)/2 have named it, at some time
	// delayBlocked says that check has found that the run's restart delay cannot begin, because it
	// is not confirmed.
	delayBlocked bool
}

// heardFirstCensus takes the census that has led to a new connection. It is counted when the
// inspection has shown which run it is about.
func (s *slotMaster) heardFirstCensus(at cluster.Location) {
	s.early = rand.N(s.cfg.censusInterval()/2 + 1)
	s.census, s.censusAt, s.censusIsFirst = at, s.cfg.Clock.Now(), true
}

// heardCensus takes a later census, and returns whether the slot has moved: enough masters name
// another server.
func (s *slotMaster) heardCensus(at cluster.Location) (moved bool) {
	s.early = rand.N(s.cfg.censusInterval()/10 + 1)
	s.census, s.censusAt = at, s.cfg.Clock.Now()
	s.countWitnesses()
	return at.ID != s.cluster.id && len(at.Witnesses) >= s.cluster.witnessesToCount()
}

// inspected takes an inspection, and counts the last census for the run that it shows. It returns
// whether the node's restart delay has to begin anew, because too few witnesses had named the
// server for the time so far to count.
func (s *slotMaster) inspected(got inspectionResult) (restartDelay bool) {
	if s.witnesses.run != got.server.Run {
		if s.witnesses = (runWitnesses{run: got.server.Run, seen: s.cfg.Clock.Now()}); s.censusIsFirst {
			s.witnesses.slack = s.cfg.Failover
		}
	}
	s.cluster, s.censusIsFirst = got.cluster, false
	s.countWitnesses()
	s.paused = cmp.Or(got.slotFault, s.paused)
	s.migration.seen, s.migration.nonceWritten = got.cluster.migrating && got.extent == readAll, got.cluster.migrating && s.migration.nonceWritten
	restartDelay, s.witnesses.delayBlocked = s.witnesses.delayBlocked, false
	return restartDelay
}

// check returns an error if too few other masters have named a server whose marker is at this
// stage. If that keeps its restart delay from beginning, it notes so for inspected.
func (s *slotMaster) check(stage markerStage) error {
	// The exact number of witnesses is not kept, only which of the two thresholds they have
	// reached.
	have := 0
	switch {
	case !s.isNamed(): // none, as far as it matters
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

// takeInvalidation returns whether our marker, which is at this stage, has to be replaced by a new
// nonce because of a migration. That is due once in each migration, and again whenever the marker
// has become a vote.
func (s *slotMaster) takeInvalidation(stage markerStage) bool {
	due := s.migration.seen && (stage == hasVote || stage == hasNonce && !s.migration.nonceWritten)
	s.migration.nonceWritten = s.migration.nonceWritten || due
	return due
}

// pause makes fault return why, until resume is called.
func (s *slotMaster) pause(why error) { s.paused = why }

// resume ends a pause.
func (s *slotMaster) resume() { s.paused = nil }

// fault returns an error if the answers of the slot's master do not count now: it is paused, or its
// witnesses have not named it within F.
func (s *slotMaster) fault() error {
	if s.paused == nil && s.cfg.needsWitnesses(s.cluster) && !s.isNamed() {
		return s.cfg.tooFewWitnesses(s.cluster, 0, hasVote)
	}
	return s.paused
}

// nextCensus returns when a census is due, and how old the masters' reports in it may be. A server
// that lacks witnesses wants a fresh one at once. Otherwise one is due a censusInterval after its
// witnesses were asked or, if it needs none, after the last census.
func (s *slotMaster) nextCensus() (_ cluster.Query, in time.Duration) {
	every, now := s.cfg.censusInterval(), s.cfg.Clock.Now()
	switch {
	case !s.cfg.needsWitnesses(s.cluster):
		return cluster.Query{MaxAge: every / 2}, every - s.early - clock.Elapsed(s.censusAt, now)
	case s.witnesses.delayBlocked || !s.isNamed():
		return cluster.Query{}, 0
	}
	return cluster.Query{MaxAge: every / 2}, s.witnesses.term.Left(every-s.early, now)
}

// countWitnesses renews the term of the present run by the last census, and notes whether that
// confirms the run. It leaves out the witnesses that were asked too long before the run was first
// seen.
func (s *slotMaster) countWitnesses() {
	r := &s.witnesses
	asked := slices.DeleteFunc(s.cluster.witnesses(s.census), func(at clock.Instant) bool {
		return at.Mono <= r.seen.Mono && clock.Elapsed(at, r.seen) > r.slack
	})
	if s.cluster.witnessesToCount() == 0 {
		// The only master is its own witness, so it keeps its vote when a second one joins.
		r.term.Renew([]clock.Instant{s.censusAt}, 1)
	}
	r.term.Renew(asked, s.cluster.witnessesToCount())
	r.confirmed = r.confirmed || len(asked) >= s.cluster.witnessesToBeginDelay()
}

// isNamed returns whether enough other masters have named the slot's master within F (rule 6).
func (s *slotMaster) isNamed() bool {
	return s.witnesses.term.Left(s.cfg.Failover, s.cfg.Clock.Now()) > 0
}
