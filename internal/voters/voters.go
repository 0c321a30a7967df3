package voters

import (
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
)

// This file is what the rest of a pool sees of the package. Most methods only pass a question on to
// the part that knows the answer. Nodes are named by their index in Options.Nodes, and doc.go
// defines the terms.

// Voters decides which nodes of a pool vote. Any goroutine may use it. Its fields are set by New,
// and then read-only.
type Voters struct {
	*Options
	Gate *Gate // holds acquires back until it is known whether enough nodes vote

	cfg    *config
	voters []*Voter // by node

	// The parts that all nodes share; doc.go says what each is for.
	roster    *roster.SeatTable // nil if the nodes have no seats
	table     *nodeTable
	settings  *settingsCheck
	clocks    *clockJudge
	counters  *counterCopier
	failbacks *failbackDetector
	explainer *voteExplainer
	times     *timeCollector
}

// New makes the voters of a pool. It starts no goroutine: each node's own goroutine drives its
// Voter.
func New(o Options) *Voters {
	cfg := newConfig(o)
	t := newNodeTable(cfg)
	vs := &Voters{Options: &cfg.Options, cfg: cfg, roster: cfg.newRoster(), table: t,
		settings: newSettingsCheck(cfg, t), counters: newCounterCopier(cfg, t), failbacks: newFailbackDetector(cfg, t)}
	vs.clocks = newClockJudge(cfg, t, vs.settings)
	vs.explainer = &voteExplainer{cfg, t, vs.clocks, vs.counters}
	vs.Gate = newGate(cfg, t, vs.settings, vs.roster, vs.explainer.announce)
	vs.times = newTimeCollector(cfg, t, vs.Gate.recheck)
	vs.voters = make([]*Voter, len(o.Nodes))
	for i := range vs.voters {
		vs.voters[i] = vs.newVoter(i)
	}
	return vs
}

// newVoter makes the Voter of node i. Until its first connection, it asks for a marker that no
// server has.
func (vs *Voters) newVoter(i int) *Voter {
	cfg, key := vs.cfg, vs.KeysOf(i).State()
	schedule := new(inspectionSchedule)
	return &Voter{
		cfg: cfg, node: i, stateKey: key, wantedMarker: protocol.Unmatched,
		table: vs.table, settings: vs.settings, clocks: vs.clocks, counters: vs.counters, failbacks: vs.failbacks,
		explainer: vs.explainer, gate: vs.Gate,

		schedule: schedule,
		marker:   serverMarker{cfg: cfg},
		delays:   restartDelays{cfg: cfg, node: i, times: vs.times, settings: vs.settings},
		seat: seatKeeper{
			cfg: cfg, node: i, stateKey: key,
			roster: vs.roster, table: vs.table, settings: vs.settings, schedule: schedule,
		},
		slot:      slotMaster{cfg: cfg},
		prober:    replicaProber{cfg: cfg, node: i},
		tracker:   newClockTracker(vs.clocks, i),
		promotion: promotionWatch{cfg: cfg, node: i, schedule: schedule},
		reporter:  reporter{pool: cfg.Pool, name: cfg.Nodes[i]},
	}
}

// Voter returns the part for node i's goroutine.
func (vs *Voters) Voter(i int) *Voter { return vs.voters[i] }

// Votes returns whether node i has a vote, as far as this pool knows.
func (vs *Voters) Votes(i int) bool { return vs.explainer.votes(i) }

// VotesApart is Votes for a caller that counts how many failures a lock survives. Slots of a
// cluster that share a master fail together, so only the first of them counts.
func (vs *Voters) VotesApart(i int) bool { return vs.Votes(i) && vs.table.sharedMasterAdvice(i) == nil }

// VotesIn returns how much is left of node i's restart delay. It is positive for as long as the
// node is waiting, and otherwise 0.
func (vs *Voters) VotesIn(i int) time.Duration { return vs.table.votesIn(i) }

// Why returns why node i has no vote now; nil if no reason is known.
func (vs *Voters) Why(i int) error { return vs.explainer.why(i) }

// Refusal returns why node i refuses locks although it Votes; nil otherwise. It is only for
// reports.
func (vs *Voters) Refusal(i int) error { return vs.table.refusal(i) }

// Unfit returns why the server of node i must not vote, however long it waits; nil if it may.
func (vs *Voters) Unfit(i int) error { return vs.table.whyUnfit(i) }

// PresumedReason returns the reason for a node whose server has answered that it has no vote,
// before an inspection has found out why. It presumes the usual cause, and a whole restart delay.
func (vs *Voters) PresumedReason() error {
	return reason.Wait{Cause: "it restarted, failed over or lost its data", Left: Readable(vs.cfg.restartDelay), Unseen: true, Advice: afterFlush}
}

// ForecastQuorum returns when enough nodes will vote for the next lock. refusals has, by node, the
// reason with which each has just failed a request, and may be nil. It matters because a request
// can meet a fault before an inspection does.
func (vs *Voters) ForecastQuorum(refusals []error) QuorumForecast {
	return vs.explainer.forecastQuorum(refusals)
}

// Lapses returns the times in which servers were counted although they may have been evicted from
// their seats. Their answers are void.
func (vs *Voters) Lapses() []roster.Lapse { return vs.roster.Lapses() }

// OwnClockPause returns for how long no new lock may be taken because our own clock was wrong; 0 if
// there is no such pause.
func (vs *Voters) OwnClockPause() time.Duration { return vs.clocks.ownClockPause() }

// Quarantine returns for how long no new lock may be taken, because clients with other settings may
// hold some; 0 if there is no such time.
func (vs *Voters) Quarantine() time.Duration { return vs.settings.quarantine() }

// Conflict returns why clients with other settings keep this pool from new locks; nil if they do
// not.
func (vs *Voters) Conflict() *Conflict { return vs.settings.conflict() }

// IgnoreStamps makes the pool measure each nonce's restart delay by itself, without credit for what
// earlier processes have stamped. That is for a client that shares its clock with the only node,
// where one step of that clock could end a delay. Call it before Gate.Start.
func (vs *Voters) IgnoreStamps() { vs.times.ignoreStamps.Store(true) }

// AwaitRecovery returns when no node has a step towards its vote left that it can take at once, or
// when enough is closed. A pool calls it before it closes, or else short-lived clients would leave
// a restarted node without its vote for good. Only one goroutine may call it.
func (vs *Voters) AwaitRecovery(enough <-chan struct{}) {
	if !vs.Gate.Started() || vs.Mode() == BestEffort || vs.MayDisconnect() {
		return
	}
	vs.Gate.awaitRecovery(enough)
}

// MayDisconnect returns whether the nodes may be disconnected: nobody has used the pool for a
// while, no clock is being checked, and no node refuses locks or is waiting for a vote that time
// will bring. What happens to them meanwhile shows when they are connected again.
func (vs *Voters) MayDisconnect() bool {
	return vs.Pool.IsIdle() && !vs.clocks.isChecking() && !vs.table.expectsVote() && !vs.table.hasRefusal()
}

// ExpectConnection says that node i is about to be connected. Until then, nothing is decided as if
// it were out of reach.
func (vs *Voters) ExpectConnection(i int) { vs.table.expectConnection(i) }

// ExpectReconnect makes acquires wait for nodes that vote or are away, and are about to connect
// anew: those for which is returns true. That function is called under a mutex, and must neither
// block nor call the voters.
func (vs *Voters) ExpectReconnect(is func(i int) bool) {
	if vs.table.expectReconnect(is) {
		vs.Gate.shutIfUnsure()
		vs.table.wake() // each node publishes its state again
	}
}

// Inspection returns the commands that show which run node i's server is in, and whether it may
// vote. They go first on each new connection.
func (vs *Voters) Inspection(i int) []redis.Cmder {
	return vs.cfg.inspectionCommands(i, vs.settings.alreadyKnown(i))
}

// Identify reads the replies to Inspection. It returns the server's run_id (for a slot, with its
// tag), or "" if there is none, and whether the server is a master of a kind that may vote. It
// changes nothing, so it also serves for connections that are not the node's own.
func (vs *Voters) Identify(i int, inspection []redis.Cmder) (runID string, fit bool) {
	got := vs.cfg.parseInspection(i, inspection)
	return got.server.Process, got.fault == nil && !got.server.NotMaster
}

// WantsCensus returns whether the server that has answered node i's Inspection needs a better
// census than at, and which. It may have too few witnesses. Or the dial was so slow that they are
// due to be asked again, and their word might run out during the first requests.
func (vs *Voters) WantsCensus(i int, inspection []redis.Cmder, at cluster.Location) (cluster.Query, bool) {
	got := vs.cfg.parseInspection(i, inspection)
	if vs.cfg.tooFewWitnessesIn(got, at, vs.cfg.Failover) != nil {
		return cluster.Query{All: true}, true
	}
	return cluster.Query{}, vs.cfg.tooFewWitnessesIn(got, at, vs.cfg.censusInterval()) != nil
}
