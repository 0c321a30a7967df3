package voters

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/witness"
)

const (
	inspectVoting = 10 * time.Second     // between inspections of a node that votes
	inspectOthers = time.Second          // of one that does not: another client may give it its vote
	pauseBetween  = 2 * time.Millisecond // at least, between two inspections or two writes of the marker

	// tooShort is not enough time for a master to become a replica, copy the new master's data and be promoted again.
	tooShort = 5 * time.Millisecond
)

// Voter brings one node to its vote. It belongs to the node's goroutine.
type Voter struct {
	vs    *Voters // set by newVoter, then read-only, like the next two
	index int
	keys  protocol.Keyspace // as its server has them

	// What the last inspection has shown.
	server    server
	found     protocol.State
	since     clock.Mono // when its marker was first seen
	dating    dating     // of that marker
	fault     error      // why the server must not vote; nil if it may
	redial    bool       // the node's name may lead to another server by now
	undecided bool       // decide has not run since

	wantedMarker protocol.Marker // what requests ask for, see Marker
	provenAt     clock.Mono      // when the server was last seen to be in that run
	inspectedAt  clock.Mono      // when the last inspection began
	dueAt        clock.Mono      // when the next one is due
	generation   uint64          // the last one of Voters that was handled
	writeAt      clock.Mono      // until then no marker is written
	fails        int             // writes in a row that came after another client's
	reportedLost bool            // the operator knows that it has no vote
	waits        bool            // this connection has shown that the node waits for its vote
	advised      map[string]bool
	mandate      mandate // of this run
	slot         slotState
	promotion    promotion // only without a guard
	seat         seat

	clocks baselines     // readings of this run's clock
	missed time.Duration // by our own, when they were made
	stats  atomic.Pointer[ClockStats]

	// Guarded by Voters.mu, for other nodes use them, too.
	succession witness.Succession
	ownFault   *ownFault // the last one; nil if our clock was never wrong
}

// Conn is the connection that carries the node's requests. Voters send everything through it, so that nothing of ours can overtake a vote.
type Conn interface {
	// Exchange sends commands in one pipeline. It returns false if the connection broke: it is being replaced. Meanwhile the answers to
	// earlier requests reach Proven, Compare and the like; those to later ones do not before the next Exchange, or the end of Step.
	Exchange(cmds ...redis.Cmder) bool
	// Redial replaces the connection, and looks up the node's name again.
	Redial()
	Exchanger
}

// Exchanger is a node's connection, or an operator's.
type Exchanger interface {
	// ExchangeBlocking sends commands in one pipeline, and gives the server so much longer than a node timeout. It returns false if the
	// connection broke.
	ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool
}

func newVoter(vs *Voters, i int) *Voter {
	return &Voter{vs: vs, index: i, keys: vs.KeysOf(i), wantedMarker: protocol.Unmatched, advised: map[string]bool{}}
}

// Marker returns the marker that a request must find on the server to get a vote; "" if every server without a marker votes.
func (v *Voter) Marker() protocol.Marker { return v.wantedMarker }

// Connected takes the answers of a new connection to Inspection, and the server's time, before any request is sent.
func (v *Voter) Connected(inspection []redis.Cmder, s Sample) {
	v.inspectedAt = v.vs.Clock.Mono()
	v.provenAt, v.waits = s.Asked.Mono, false
	v.readInspection(inspection, s.Asked)
	v.fault = cmp.Or(v.fault, v.vs.twins(v.index)) // a request that is sent again leaves before the first step
	v.chooseMarker()
	v.Compare(s)
}

// Connecting says that a new connection is being made. If too few other nodes vote, acquires wait for it as they did for the first one.
func (v *Voter) Connecting() {
	v.undecided = true
	v.vs.update(v.index, func(n *status) { n.reconnecting = true })
	v.vs.reopen()
}

// Away says that the node does not answer.
func (v *Voter) Away() {
	v.vs.update(v.index, func(n *status) { n.state, n.reconnecting = away, false })
}

// Proof returns a command to send after a batch. Its reply shows that the server is still in the run that we know. A master that was a
// replica for a moment keeps its connections, and its clients do not notice. A grant is no proof: the promoted server grants, too. Proof
// returns nil if the server has no replicas, or if the last proof is so fresh that nothing can have happened.
func (v *Voter) Proof(now clock.Mono) redis.Cmder {
	if !v.mayMove() || now.Sub(v.provenAt) < tooShort/2 {
		return nil
	}
	return replicationInfo()
}

// NeedsProof returns whether a batch without a proof took so long that it needs one after all.
func (v *Voter) NeedsProof(now clock.Mono) bool {
	return v.mayMove() && now.Sub(v.provenAt) >= tooShort
}

// mayMove returns whether a replica could have replaced the server.
func (v *Voter) mayMove() bool { return v.vs.Guard > 0 && v.server.replicated }

// Proven returns whether the votes of a batch count. asked is when the proof left; a nil proof means that none was needed.
func (v *Voter) Proven(proof redis.Cmder, asked clock.Mono) bool {
	if v.NoMandate() != nil {
		return false
	}
	if proof == nil {
		return true
	}
	// A master that has had no replica for an hour forgets its promotion. That is no new one.
	s := parseInfo(proof.(*redis.StringCmd).Val(), true)
	s.replicas.required = s.replicas.required && !v.server.sharded
	if s.moved || s.abandoned(v.vs.Failover) != nil || s.promoted != v.server.promoted && s.promoted != noPromotion {
		v.dueAt = 0
		return false
	}
	v.provenAt = asked
	return true
}

// DoubtMarker says that a request did not find the marker of a voting node.
func (v *Voter) DoubtMarker() {
	if v.vs.Votes(v.index) && v.wantedMarker != protocol.Unmatched {
		v.dueAt = 0
	}
}

// DoubtServer says that the server refuses writes: its replica may have been promoted.
func (v *Voter) DoubtServer() {
	if v.fault == nil {
		v.fault, v.redial = reason.Text("it takes no writes: its replica may have been promoted"), true
		v.dueAt = 0
	}
}

// Next returns when to call Step; monotonic.
func (v *Voter) Next() clock.Mono {
	if v.undecided || v.generation != v.vs.generation.Load() {
		return 0
	}
	return min(v.nextInspection(), v.nextProbe())
}

// nextInspection returns when to inspect the server again. It is never at once, so nothing can make us ask without end.
func (v *Voter) nextInspection() clock.Mono {
	switch {
	case v.fault == nil:
		return max(v.dueAt, v.inspectedAt.Add(pauseBetween))
	case v.vs.IsOutage(v.fault):
		return max(v.dueAt, v.inspectedAt.Add(OutagePause))
	}
	return max(v.dueAt, v.inspectedAt.Add(inspectOthers/4))
}

// Step brings the node one step nearer to its vote.
func (v *Voter) Step(c Conn) {
	now := v.vs.Clock.Mono()
	v.generation = v.vs.generation.Load()
	v.vs.update(v.index, func(n *status) { n.stepping = true })
	defer v.vs.update(v.index, func(n *status) { n.stepping, n.handled = false, v.generation })

	// 1. Inspect the server if it is time. If the node's name may lead to another server by now, connect again.
	if now >= v.nextInspection() {
		v.inspectedAt = now
		if v.redial {
			c.Redial()
			return
		}
		inspection, run, asked := v.vs.Inspection(v.index), v.server.run, v.vs.Now()
		if !c.Exchange(inspection...) {
			return
		}
		if v.readInspection(inspection, asked); v.fault != nil || v.server.run != run {
			v.chooseMarker() // at once, for requests go on during the rest of this step
		}
	}

	// 2. Read the clock if one is in doubt. Read it again if the answer took too long to tell anything.
	for range clockTries {
		if v.clockWanted() && !v.readClock(c) {
			return
		}
	}

	// 3. Keep its roster. Find out how old its nonce and its claim are, and those of the others.
	if !v.keepRoster(c) {
		return
	}
	if v.fault == nil && !v.date(c) {
		return
	}

	// 4. Decide whether the node votes. If it does not, the connection may be gone afterwards.
	if !v.keepMandate(c) {
		return
	}
	v.decide(c)

	// 5. Give our counters to a node that lost its own.
	if v.vs.wantsCounters(v.index) && v.NoMandate() == nil {
		v.sendCounters(c)
	}
}

// readInspection stores what an inspection has shown.
func (v *Voter) readInspection(inspection []redis.Cmder, asked clock.Instant) {
	got := v.vs.read(v.index, inspection)
	v.fault, v.redial, v.undecided = got.fault, got.redial, true
	if v.dueAt = v.vs.Clock.Mono().Add(inspectVoting); v.vs.Guard == 0 {
		v.promotion.note(v.server, got.server, asked.Mono)
		v.dueAt = v.promotion.nextInspection(got.server, asked.Mono)
	}
	if got.extent == readServer {
		got.server = got.server.keepRun(v.found.Marker)
	}
	if got.extent >= readServer {
		v.setServer(got.server)
	}
	if got.shard.id != "" {
		v.setSlot(got)
	}
	if got.extent == readAll {
		v.setRoster(got.stored, asked)
		v.setMarker(got.stored)
	}
	if got.shard.migrating {
		v.revoke()
	}
}

// setServer stores which server an inspection has shown.
func (v *Voter) setServer(s server) {
	other := s.run != v.server.run
	v.server = s
	if other {
		v.clocks = v.clocks.forNewRun(v.vs.hiddenPause())
		v.seat.last.Run = 0
		v.mandate = mandate{}
	}
	v.mandate.replicas = s.replicas
	v.vs.update(v.index, func(n *status) {
		if n.run, n.process = s.run, s.process; other {
			n.excluded, n.clockFault, n.revoked = 0, nil, false
		}
	})
}

// setMarker stores the marker and its note. Its time begins when we see it first.
func (v *Voter) setMarker(s protocol.State) {
	if s.Marker != v.found.Marker || v.since == 0 && s.Marker == "" {
		v.since = v.vs.Clock.Mono()
		v.vs.update(v.index, func(n *status) { n.revoked = n.revoked && s.Marker.IsVote() }) // only a new wait makes up for it
	}
	if w := v.vs.watchOf(s.Marker, v.server); w != v.dating.watch {
		v.resetDating(forMarker, w)
	}
	v.found = s
	v.checkWitnesses()
	v.checkSuccession()
	v.vs.setClaim(v.index, v.vs.claimOf(s, v.server, v.waitBegan()))
}

// decide decides from the last inspection whether the node votes.
func (v *Voter) decide(c Conn) {
	vs := v.vs
	v.undecided = false
	s := vs.standingOf(v.found.Marker, v.server.run)
	twins := vs.twins(v.index)
	v.redial = v.redial || twins != nil
	fault := cmp.Or(v.fault, twins)
	switch {
	case fault != nil:
		v.fault = fault
		v.dueAt = min(v.dueAt, vs.Clock.Mono().Add(inspectOthers))
		v.setState(unfit, fault, 0)
		v.void(c, s)
	case s == hasVote && !vs.isRevoked(v.index) && v.Seat().Counts():
		v.fails = 0
		v.noteCounted()
		v.setState(voting, nil, 0)
		for _, what := range vs.adviceFor(v.server) {
			v.adviseOnce(what)
		}
		v.adviseOnce(vs.sharesMaster(v.index))
	default:
		v.restore(c, s)
	}
	if v.chooseMarker(); v.fault == nil {
		v.slot.paused = nil
	}
}

// chooseMarker sets the marker that requests ask for.
func (v *Voter) chooseMarker() {
	until := v.vs.excludedUntil(v.index)
	switch {
	case v.fault != nil, v.found.Marker.IsVote() && v.vs.isRevoked(v.index):
		v.wantedMarker = protocol.Unmatched
	case v.vs.Clock.Mono() < until:
		v.wantedMarker = protocol.Unmatched
		v.dueAt = min(v.dueAt, until)
	case v.vs.Guard == 0:
		v.wantedMarker = ""
	default:
		v.wantedMarker = v.vs.terms.Vote(v.server.run)
	}
}

// setState stores whether the node votes, and tells the operator when that changes.
func (v *Voter) setState(s state, why error, until clock.Mono) {
	vs := v.vs
	// If its mandate would not last for a round, acquires wait for its replicas as they wait for a connection.
	awaited := s == voting && v.mandate.isAwaited(vs) && v.mandate.left(vs) <= 2*vs.Timeout
	vs.update(v.index, func(n *status) {
		n.state, n.reconnecting, n.why, n.until = s, awaited, why, until
		n.announced = n.announced && s != voting
	})
	waits := s == waiting && !v.lacksOnlySeat()
	began := waits && !v.waits
	if v.waits = waits; began {
		vs.Pool.BeganToWait(v.index)
	}
	if awaited {
		vs.update(v.index, func(n *status) { n.acksDue = v.mandate.acksDue(vs) })
		vs.reopen()
		return
	}
	soon := s == waiting && (until <= vs.Clock.Mono() || v.awaitsAge())
	switch {
	case s == voting && v.reportedLost:
		v.reportedLost = false
		vs.Pool.Report(Event{Kind: VoteBack, Node: vs.Nodes[v.index]})
	case s != voting && !v.reportedLost && !soon && vs.IsKnown():
		v.reportedLost = true
		vs.Pool.Report(Event{Kind: vs.kindOfLoss(v.index), Node: vs.Nodes[v.index], Why: cmp.Or(why, vs.Why(v.index))})
	}
}

// adviseOnce tells the operator what to change on the server, unless it has done so before.
func (v *Voter) adviseOnce(what error) {
	if what != nil && !v.advised[what.Error()] {
		v.advised[what.Error()] = true
		v.vs.Pool.Report(Event{Kind: Advice, Node: v.vs.Nodes[v.index], Why: what})
	}
}
