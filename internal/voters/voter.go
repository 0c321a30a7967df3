package voters

import (
	"cmp"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// This file has the life cycle of one node's vote. The node's goroutine tells its Voter of each
// connection, and calls Step whenever NextStep says so. A step inspects the server if that is due
// (it reads INFO and the marker, the stored value that says whether the server votes), gathers the
// other evidence, and ends in decide. The outcome goes into the pool's table, and into the marker
// that requests ask for.

// Voter brings one node to its vote: it sends the commands, gives the replies to its parts, and
// publishes what they conclude. It belongs to the node's goroutine.
type Voter struct {
	cfg      *config
	node     int    // its index in the pool
	stateKey string // of the hash that has the marker, the roster and the fence counters

	// The pool's parts; doc.go says what each is for.
	table     *nodeTable
	settings  *settingsCheck
	clocks    *clockJudge
	counters  *counterCopier
	failbacks *failbackDetector
	explainer *voteExplainer
	gate      *Gate

	// Its own parts.
	schedule  *inspectionSchedule
	marker    serverMarker
	delays    restartDelays
	seat      seatKeeper
	slot      slotMaster
	prober    replicaProber
	tracker   *clockTracker
	promotion promotionWatch
	reporter  reporter

	// What the last inspection has shown. A later reply may add a fault, which then stays until the
	// next inspection.
	server      serverinfo.Server
	persistence persistence
	fault       error // why the server must not vote; nil if it may
	// redial says that the node's name may lead to another server by now, so the next inspection
	// takes a new connection.
	redial    bool
	undecided bool // decide has not run since, so the node's entry in the table is out of date

	wantedMarker protocol.Marker // what requests ask for, see Marker
	// masterCheckedAt is when the server was last seen to be the master, in the run that we know.
	masterCheckedAt clock.Mono
	tableVersion    uint64 // the table's version when the last Step began
	// isWaiting says that this connection has shown that the node is in a restart delay, and grants
	// no lock to anybody.
	isWaiting bool
}

// Conn is the connection that carries the node's requests. Voters send everything through it, so
// that nothing of ours can overtake a vote.
type Conn interface {
	// Exchange sends commands in one pipeline, and waits for the replies. It returns false if the
	// connection broke: it is being replaced. Requests go on meanwhile. The answers to earlier ones
	// reach PassesMasterCheck, CompareClock and the like during the call; those to later ones do
	// not before the next Exchange, or the end of Step.
	Exchange(cmds ...redis.Cmder) bool
	// Redial replaces the connection, and looks up the node's name again. It returns false, and
	// does nothing, during the pause after the last dial.
	Redial() bool
	Exchanger
}

// Exchanger is a node's connection, or an operator's.
type Exchanger interface {
	// ExchangeBlocking sends commands in one pipeline, and gives the server so much longer than a
	// node timeout. It returns false if the connection broke.
	ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool
}

// Connecting says that a new connection is being made. If too few other nodes vote, acquires wait
// for it as they did for the first one.
func (v *Voter) Connecting() {
	v.undecided = true
	v.gate.update(v.node, func(n *nodeEntry) { n.reconnecting = true })
	v.gate.shutIfUnsure()
}

// Connected takes the replies of a new connection to Voters.Inspection, and a reading of the
// server's clock. Call it before any request is sent: the server may have restarted since the last
// connection, and requests must ask for the marker of its present run.
func (v *Voter) Connected(inspection []redis.Cmder, s ClockSample) {
	v.schedule.begin(v.cfg.Clock.Mono())
	v.masterCheckedAt, v.isWaiting = s.Asked.Mono, false
	v.takeInspection(inspection, s.Asked)
	// decide looks for duplicates, too, but a request that is sent again leaves before the first
	// step.
	v.fault = cmp.Or(v.fault, v.table.duplicateFault(v.node))
	v.chooseMarker()
	v.CompareClock(s)
}

// Away says that the node does not answer. If it does again on the same connection, the next Step
// publishes its state.
func (v *Voter) Away() {
	v.undecided = true
	v.gate.update(v.node, func(n *nodeEntry) { n.state, n.reconnecting = away, false })
}

// ReportRefusal says why the server refuses locks, or with nil that it takes them. The operator
// hears of that as of a lost vote. But the server has forgotten nothing, so its answers go on
// counting.
func (v *Voter) ReportRefusal(why error) {
	var state voteState
	v.gate.update(v.node, func(n *nodeEntry) { n.refusal, state = why, n.state })
	if state == voting {
		v.reporter.voting(why)
	}
}

// NextStep returns when to call Step: at once if there is news, from this server or from another
// node, and otherwise when the next inspection, replica probe or count of replicas is due.
func (v *Voter) NextStep() clock.Mono {
	if v.undecided || v.tableVersion != v.table.version.Load() {
		return 0
	}
	nextProbe := clock.Never
	if v.cfg.needsReplicaProbes(v.server) {
		nextProbe = v.prober.nextAt
	}
	return min(v.schedule.next(v.cfg, v.fault), nextProbe, v.promotion.nextCount(v.server.Replicas))
}

// Step does what is due for the node, and brings it nearer to its vote if it has none. It returns
// early if the connection breaks. The table shows that a step is running, so that acquires and
// Close can wait for it (gate.go).
func (v *Voter) Step(c Conn) {
	now := v.cfg.Clock.Mono()
	v.tableVersion = v.table.version.Load()
	v.gate.update(v.node, func(n *nodeEntry) { n.step.running = true })
	defer v.gate.update(v.node, func(n *nodeEntry) { n.step.running, n.step.version = false, v.tableVersion })

	// 1. Inspect the server if it is time. If the node's name may lead to another server, connect
	// again instead. A count of its replicas that shows a change makes the inspection due.
	if now >= v.promotion.nextCount(v.server.Replicas) && !v.promotion.countReplicas(c, v.server) {
		return
	}
	if now >= v.schedule.next(v.cfg, v.fault) {
		v.schedule.begin(now)
		// If it is too soon for that, the inspection shows what a new connection to the same server
		// would. But a slot waits: its old master may not know what the census has shown.
		if v.redial && (c.Redial() || v.cfg.Slot(v.node).InCluster()) {
			return
		}
		inspection, run, asked := v.cfg.inspectionCommands(v.node, v.settings.alreadyKnown(v.node)), v.server.Run, v.cfg.Now()
		if !c.Exchange(inspection...) {
			return
		}
		if v.takeInspection(inspection, asked); v.fault != nil || v.server.Run != run {
			v.chooseMarker() // at once, for requests go on during the rest of this step
		}
	}

	// 2. Read the server's clock if some clock is in doubt. Read it again if the answer took too
	// long to tell anything.
	for range clockTries {
		if v.tracker.wantsReading() {
			s, ok := readClock(c, v.cfg)
			if !ok {
				return
			}
			v.CompareClock(s)
		}
	}

	// 3. Bring its roster up to date. Find out from the stamps when its restart delays began, and
	// help the other nodes to do so.
	if !v.syncRoster(c) {
		return
	}
	if v.fault == nil && !v.delays.stepStamps(c, v.marker.stage(), v.server.Process) {
		return
	}

	// 4. Find out whether it is a managed service, hear its replicas, and decide whether the node
	// votes. If it does not, the connection may be gone afterwards.
	if !v.checkConfig(c) || !v.probeReplicas(c) {
		return
	}
	v.decide(c)

	// 5. Give its fence counters to a node that has lost its own.
	if v.counters.areWantedFrom(v.node) && v.StaleMaster() == nil {
		asked := v.cfg.Clock.Mono()
		if read, _, ok := v.readCounters(c); ok {
			v.counters.add(v.node, read, asked)
		}
	}
}

// decide concludes from the last inspection whether the node is unfit, voting or waiting, and
// publishes that. It votes if its server has no fault, has our vote marker for its present run, is
// not suspected of having lost keys since, and has its seat. A node that is neither unfit nor
// voting takes its next step towards a vote, which may write a marker and then call decide again.
func (v *Voter) decide(c Conn) {
	v.undecided = false
	stage := v.marker.stage()
	duplicate := v.table.duplicateFault(v.node)
	v.redial = v.redial || duplicate != nil // its name may lead to its own server again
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
			// The server's grants count, so a master that returns after it lacks locks
			// (failback.go).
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

	// Requests follow the decision. A slot whose answers were being discarded is used again once no
	// fault is left.
	if v.chooseMarker(); v.fault == nil {
		v.slot.resume()
	}
}

// setState publishes the node's state in the table, and tells the pool and the operator what has
// changed. why is the reason for an unfit or waiting node, and until is when a waiting one may
// vote.
func (v *Voter) setState(s voteState, why error, until clock.Mono) {
	// 1. Publish. If its replicas' last confirmation would not last for a round, acquires wait for
	// the next as they wait for a connection.
	awaitsReplicas := s == voting && v.prober.awaitsAcks() && v.prober.termLeft() <= 2*v.cfg.BaseTimeout
	v.gate.update(v.node, func(n *nodeEntry) {
		n.state, n.reconnecting, n.why, n.votesAt = s, awaitsReplicas, why, until
		n.notice.announced, n.notice.hasVoted = n.notice.announced && s != voting, n.notice.hasVoted || s == voting
	})

	// 2. Tell the pool of a restart delay, so that it renews its locks there. A server that lacks
	// only its seat may still grant locks to other clients, and so does not count as waiting for
	// that purpose (rule 10).
	waits := s == waiting && !v.seat.isOnlyObstacle()
	began := waits && !v.isWaiting
	if v.isWaiting = waits; began {
		v.cfg.Pool.BeganToWait(v.node)
	}
	if awaitsReplicas {
		v.gate.update(v.node, func(n *nodeEntry) { n.acksDue = v.prober.acksDue() })
		v.gate.shutIfUnsure()
		return
	}

	// 3. Tell the operator. A delay that is over, or that a stamp may shorten in a moment, is not
	// worth a report yet. Nor is any loss while the gate is shut: it announces a delay of the whole
	// keyspace at once.
	soon := s == waiting && (until <= v.cfg.Clock.Mono() || v.fault == nil && v.delays.mayShorten(v.marker.stage(), v.Seat().Stage))
	switch {
	case s == voting:
		v.reporter.voting(v.table.refusal(v.node))
	case !soon && v.gate.IsOpen():
		v.reporter.voteLost(func() (EventKind, error) { return v.explainer.kindOfLoss(v.node), cmp.Or(why, v.explainer.why(v.node)) })
	}
}
