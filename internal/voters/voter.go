package voters

import (
	"cmp"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// Voter brings one node to its vote: it sends the commands, gives the replies to its parts, and publishes what they conclude. It belongs to
// the node's goroutine.
type Voter struct {
	cfg      *config
	node     int
	stateKey string // of the hash with the marker, as its server has it

	// The pool's parts.
	table     *nodeTable
	settings  *settingsCheck
	clocks    *clockJudge
	counters  *counterCopier
	failbacks *failbackDetector
	explainer *voteExplainer
	gate      *Gate

	// Its own parts.
	schedule  inspectionSchedule
	marker    serverMarker
	delays    restartDelays
	seat      seatKeeper
	slot      slotMaster
	prober    replicaProber
	tracker   *clockTracker
	promotion promotionWatch
	reporter  reporter

	// What the last inspection has shown.
	server    serverinfo.Server
	fault     error // why the server must not vote; nil if it may
	redial    bool  // the node's name may lead to another server by now
	undecided bool  // decide has not run since

	wantedMarker    protocol.Marker // what requests ask for, see Marker
	masterCheckedAt clock.Mono      // when the server was last seen to be in that run
	tableVersion    uint64          // the last one of the table that was handled
	isWaiting       bool            // this connection has shown that the node waits for its vote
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

// Marker returns the marker that a request must find on the server to get a vote; "" if every server without a marker votes.
func (v *Voter) Marker() protocol.Marker { return v.wantedMarker }

// Connected takes the answers of a new connection to Inspection, and the server's time, before any request is sent.
func (v *Voter) Connected(inspection []redis.Cmder, s ClockSample) {
	v.schedule.begin(v.cfg.Clock.Mono())
	v.masterCheckedAt, v.isWaiting = s.Asked.Mono, false
	v.takeInspection(inspection, s.Asked)
	v.fault = cmp.Or(v.fault, v.table.duplicateFault(v.node)) // a request that is sent again leaves before the first step
	v.chooseMarker()
	v.CompareClock(s)
}

// Connecting says that a new connection is being made. If too few other nodes vote, acquires wait for it as they did for the first one.
func (v *Voter) Connecting() {
	v.undecided = true
	v.gate.update(v.node, func(n *nodeEntry) { n.reconnecting = true })
	v.gate.shutIfUnsure()
}

// Away says that the node does not answer.
func (v *Voter) Away() {
	v.gate.update(v.node, func(n *nodeEntry) { n.state, n.reconnecting = away, false })
}

// DoubtMarker says that a request did not find the marker of a voting node.
func (v *Voter) DoubtMarker() {
	if v.explainer.votes(v.node) && v.wantedMarker != protocol.Unmatched {
		v.schedule.inspectSoon()
	}
}

// Compare compares a reading of the node's clock with earlier ones. If it returns false, the votes that came with the reading do not count:
// that clock or ours is wrong.
func (v *Voter) CompareClock(s ClockSample) bool {
	found := v.tracker.compare(s)
	switch found {
	case clockJumped:
		v.wantedMarker = protocol.Unmatched
	case clockSetBack:
		v.delays.restartRunning(v.marker.stage(), v.Seat().Stage)
		v.schedule.inspectSoon()
	}
	return found.counts()
}

// ClockStats returns the last comparison. Any goroutine may call it.
func (v *Voter) ClockStats() ClockStats { return v.tracker.lastStats() }

// Abstention is that of node i's Voter.
func (vs *Voters) Abstention(i int) protocol.Abstention { return vs.Voter(i).Abstention() }

// Abstention explains the answer that the node's goroutine has just read.
func (v *Voter) Abstention() protocol.Abstention {
	switch {
	case v.cfg.Clock.Mono() < v.clocks.excludedUntil(v.node), v.Seat().Contends:
		return protocol.Unsound
	case v.server.Fault != nil && !v.server.NotMaster, v.fault != nil && v.table.duplicateFault(v.node) != nil:
		return protocol.Unsound
	case v.wantedMarker == protocol.Unmatched && v.table.isMarkerInvalid(v.node):
		return protocol.Unsound
	case v.fault != nil, v.wantedMarker == protocol.Unmatched: // it was a replica, lacked replicas or refused a command, which may be over
		return protocol.Unexplained
	case !v.undecided && v.table.whyUnfit(v.node) != nil: // until decide, the table is out of date
		return protocol.Unsound
	case v.isWaiting && v.Seat().Stage != roster.Unread:
		return protocol.Waiting
	}
	return protocol.Unexplained
}

// Next returns when to call Step.
func (v *Voter) NextStep() clock.Mono {
	if v.undecided || v.tableVersion != v.table.version.Load() {
		return 0
	}
	heartbeat := clock.Never
	if v.cfg.needsReplicaProbes(v.server) {
		heartbeat = v.prober.nextAt
	}
	return min(v.schedule.next(v.cfg, v.fault), heartbeat)
}

// Step brings the node one step nearer to its vote.
func (v *Voter) Step(c Conn) {
	now := v.cfg.Clock.Mono()
	v.tableVersion = v.table.version.Load()
	v.gate.update(v.node, func(n *nodeEntry) { n.step.running = true })
	defer v.gate.update(v.node, func(n *nodeEntry) { n.step.running, n.step.version = false, v.tableVersion })

	// 1. Inspect the server if it is time. If the node's name may lead to another server by now, connect again.
	if sightings, outdated := v.settings.needsReinspection(v.node); outdated && !v.redial || now >= v.schedule.next(v.cfg, v.fault) {
		v.schedule.begin(now)
		if v.redial {
			c.Redial()
			return
		}
		inspection, run, asked := v.cfg.inspectionCommands(v.node, v.settings.alreadyKnown(v.node)), v.server.Run, v.cfg.Now()
		if !c.Exchange(inspection...) {
			return
		}
		if v.takeInspection(inspection, asked); v.fault != nil || v.server.Run != run {
			v.chooseMarker() // at once, for requests go on during the rest of this step
		}
		v.settings.noteInspection(v.node, sightings)
	}

	// 2. Read the clock if one is in doubt. Read it again if the answer took too long to tell anything.
	for range clockTries {
		if v.tracker.wantsReading() {
			s, ok := readClock(c, v.cfg)
			if !ok {
				return
			}
			v.CompareClock(s)
		}
	}

	// 3. Keep its roster. Find out how old its nonce and its claim are, and those of the others.
	if !v.syncRoster(c) {
		return
	}
	if v.fault == nil && !v.delays.stepStamps(c, v.marker.stage(), v.server.Process) {
		return
	}

	// 4. Decide whether the node votes. If it does not, the connection may be gone afterwards.
	if !v.probeReplicas(c) {
		return
	}
	v.decide(c)

	// 5. Give our counters to a node that lost its own.
	if v.counters.areWantedFrom(v.node) && v.StaleMaster() == nil {
		asked := v.cfg.Clock.Mono()
		if read, _, ok := v.readCounters(c); ok {
			v.counters.add(v.node, read, asked)
		}
	}
}

// readInspection stores what an inspection has shown.
func (v *Voter) takeInspection(inspection []redis.Cmder, asked clock.Instant) {
	got := v.cfg.parseInspection(v.node, inspection)
	v.fault, v.redial, v.undecided = got.fault, got.redial, true
	if v.schedule.inspectAt(v.cfg.Clock.Mono().Add(longInterval)); v.cfg.Guard == 0 {
		v.promotion.note(v.server, got.server, asked.Mono)
		v.schedule.inspectAt(v.promotion.nextInspection(got.server, asked.Mono))
	}
	if got.extent == readServer {
		got.server = got.server.KeepRun(v.marker.stored.Marker)
	}
	if got.extent >= readServer {
		v.setServer(got.server)
	}
	if got.cluster.id != "" {
		now := v.cfg.Clock.Mono()
		if v.slot.inspected(got) {
			v.delays.restartForMarker(now)
		}
		v.schedule.inspectAt(now.Add(min(slotInterval, v.cfg.censusInterval()/2)))
		if got.slotFault != nil && !got.cluster.migrating {
			v.schedule.inspectSoon() // a failover is often over in a moment
		}
	}
	if got.extent == readAll {
		v.seat.setReading(got.stored, v.server, asked)
		v.setMarker(got.stored)
	}
	if got.cluster.migrating {
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
	}
}

// setServer stores which server an inspection has shown.
func (v *Voter) setServer(s serverinfo.Server) {
	other := s.Run != v.server.Run
	v.server = s
	if other {
		v.marker.setRun(s.Run)
		v.tracker.newRun(s.Run)
		v.seat.forget()
		v.prober.reset()
	}
	v.prober.replicas = s.Replicas
	v.gate.update(v.node, func(n *nodeEntry) {
		if n.run, n.process = s.Run, s.Process; other {
			n.markerInvalid = false
			v.clocks.newRunLocked(v.node)
		}
	})
}

// setMarker stores the marker and its note. Its time begins when we see it first.
func (v *Voter) setMarker(s protocol.State) {
	if s.Marker != v.marker.stored.Marker || v.delays.firstSeen(forMarker) == 0 && s.Marker == "" {
		v.delays.start(forMarker)
		v.gate.update(v.node, func(n *nodeEntry) { n.markerInvalid = n.markerInvalid && s.Marker.IsVote() }) // a new nonce is the wait that a revocation asks for
	}
	v.delays.watch(forMarker, v.cfg.nonceWatch(s.Marker, v.server))
	v.marker.stored = s
	stage := v.marker.stage()
	if why := v.slot.check(stage); why != nil {
		v.pauseSlot(why)
	}
	v.failbacks.observe(v.node, serverSighting{run: v.server.Run, fit: v.fault == nil, marked: s.Marker.Run() == v.server.Run,
		votes: stage == hasVote, sharded: v.server.Sharded, confirmed: v.slot.witnesses.confirmed}, v.cfg.Clock.Mono())
	v.settings.setAuthor(v.node, v.cfg.authorOf(s, v.server, v.delays.began(forMarker)))
}

// decide decides from the last inspection whether the node votes.
func (v *Voter) decide(c Conn) {
	v.undecided = false
	stage := v.marker.stage()
	duplicate := v.table.duplicateFault(v.node)
	v.redial = v.redial || duplicate != nil
	fault := cmp.Or(v.fault, duplicate)
	switch {
	case fault != nil:
		v.fault = fault
		v.schedule.inspectBy(v.cfg.Clock.Mono().Add(shortInterval))
		v.setState(unfit, fault, 0)
		v.invalidateInMigration(c, stage)
	case stage == hasVote && !v.table.isMarkerInvalid(v.node) && v.Seat().Counts():
		v.marker.resetBackOff()
		if v.StaleMaster() == nil {
			v.failbacks.noteCounted(v.node, v.server.Run, v.schedule.last)
		}
		v.setState(voting, nil, 0)
		for _, what := range v.cfg.adviceFor(v.server) {
			v.reporter.advise(what)
		}
		v.reporter.advise(v.table.sharedMasterAdvice(v.node))
	default:
		v.advanceToVote(c, stage)
	}
	if v.chooseMarker(); v.fault == nil {
		v.slot.resume()
	}
}

// chooseMarker sets the marker that requests ask for.
func (v *Voter) chooseMarker() {
	until := v.clocks.excludedUntil(v.node)
	switch {
	case v.fault != nil, v.marker.stored.Marker.IsVote() && v.table.isMarkerInvalid(v.node):
		v.wantedMarker = protocol.Unmatched
	case v.cfg.Clock.Mono() < until:
		v.wantedMarker = protocol.Unmatched
		v.schedule.inspectBy(until)
	default:
		v.wantedMarker = v.marker.vote()
	}
}

// setState stores whether the node votes, and tells the operator when that changes.
func (v *Voter) setState(s voteState, why error, until clock.Mono) {
	// If its replica lease would not last for a round, acquires wait for its replicas as they wait for a connection.
	awaited := s == voting && v.prober.awaitsAcks() && v.prober.termLeft() <= 2*v.cfg.BaseTimeout
	v.gate.update(v.node, func(n *nodeEntry) {
		n.state, n.reconnecting, n.why, n.votesAt = s, awaited, why, until
		n.notice.announced, n.notice.hasVoted = n.notice.announced && s != voting, n.notice.hasVoted || s == voting
	})
	waits := s == waiting && !v.seat.isOnlyObstacle()
	began := waits && !v.isWaiting
	if v.isWaiting = waits; began {
		v.cfg.Pool.BeganToWait(v.node)
	}
	if awaited {
		v.gate.update(v.node, func(n *nodeEntry) { n.acksDue = v.prober.acksDue() })
		v.gate.shutIfUnsure()
		return
	}
	soon := s == waiting && (until <= v.cfg.Clock.Mono() || v.fault == nil && v.delays.mayShorten(v.marker.stage(), v.Seat().Stage))
	switch {
	case s == voting:
		v.reporter.voteBack()
	case !soon && v.gate.IsOpen():
		v.reporter.voteLost(func() (EventKind, error) { return v.explainer.kindOfLoss(v.node), cmp.Or(why, v.explainer.why(v.node)) })
	}
}
