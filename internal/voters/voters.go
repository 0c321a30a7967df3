package voters

import (
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
)

// Voters decides which nodes of a pool vote. Any goroutine may use it. Its fields are set by New, and then read-only.
type Voters struct {
	*Options
	cfg    *config
	voters []*Voter

	roster    *roster.SeatTable // nil if the nodes have no seats
	table     *nodeTable
	settings  *settingsCheck
	clocks    *clockJudge
	counters  *counterCopier
	failbacks *failbackDetector
	explainer *voteExplainer
	Gate      *Gate
	times     *timeCollector
}

// New makes the voters of a pool.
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

func (vs *Voters) newVoter(i int) *Voter {
	cfg, key := vs.cfg, vs.KeysOf(i).State()
	return &Voter{
		cfg: cfg, node: i, stateKey: key, wantedMarker: protocol.Unmatched,
		table: vs.table, settings: vs.settings, clocks: vs.clocks, counters: vs.counters, failbacks: vs.failbacks,
		explainer: vs.explainer, gate: vs.Gate,

		marker:   serverMarker{cfg: cfg},
		delays:   restartDelays{cfg: cfg, node: i, times: vs.times, settings: vs.settings},
		seat:     seatKeeper{cfg: cfg, node: i, stateKey: key, roster: vs.roster, table: vs.table},
		slot:     slotMaster{cfg: cfg},
		prober:   replicaProber{cfg: cfg, node: i},
		tracker:  newClockTracker(vs.clocks, i),
		reporter: reporter{pool: cfg.Pool, name: cfg.Nodes[i]},
	}
}

// Voter returns the part for node i's goroutine.
func (vs *Voters) Voter(i int) *Voter { return vs.voters[i] }

// Votes returns whether node i has a vote, as far as this pool knows.
func (vs *Voters) Votes(i int) bool { return vs.explainer.votes(i) }

// VotesApart is Votes, but slots that share a master count once.
func (vs *Voters) VotesApart(i int) bool { return vs.Votes(i) && vs.table.sharedMasterAdvice(i) == nil }

// VotesIn returns how much is left of node i's wait for its vote. It is positive for as long as the node waits, and otherwise 0.
func (vs *Voters) VotesIn(i int) time.Duration { return vs.table.votesIn(i) }

// Why returns why node i has no vote now; nil if no reason is known.
func (vs *Voters) Why(i int) error { return vs.explainer.why(i) }

// Unfit returns why the server of node i must not vote, however long it waits; nil if it may.
func (vs *Voters) Unfit(i int) error { return vs.table.whyUnfit(i) }

// Doubt returns the reason for a node whose server says that it has no vote, before anybody knows why.
func (vs *Voters) PresumedReason() error {
	return reason.Wait{Cause: "it restarted, failed over or lost its data", Left: Readable(vs.cfg.restartDelay), Unseen: true, Advice: afterFlush}
}

// Outlook returns when the next lock can be taken. refusals are the nodes' latest reasons, by node, and may be nil: a request can meet a
// fault before an inspection does.
func (vs *Voters) ForecastQuorum(refusals []error) QuorumForecast {
	return vs.explainer.forecastQuorum(refusals)
}

// Lapses returns when the answers of evicted servers were counted in error.
func (vs *Voters) Lapses() []roster.Lapse { return vs.roster.Lapses() }

// Barred returns for how long no new lock may be taken because our own clock was wrong; 0 if it was not.
func (vs *Voters) OwnClockPause() time.Duration { return vs.clocks.ownClockPause() }

// Quarantine returns for how long no new lock may be taken, because clients with other settings may hold some; 0 if there is no such time.
func (vs *Voters) Quarantine() time.Duration { return vs.settings.quarantine() }

// Conflict returns why clients with other settings keep this pool from new locks; nil if they do not.
func (vs *Voters) Conflict() *Conflict { return vs.settings.conflict() }

// IgnoreStamps makes the pool count each wait by itself. That is for a client that shares its clock with the only node. Call it before Start.
func (vs *Voters) IgnoreStamps() { vs.times.ignoreStamps.Store(true) }

// AwaitRecovery returns when no node is healing, or when enough is closed. Only one goroutine may call it.
func (vs *Voters) AwaitRecovery(enough <-chan struct{}) {
	if !vs.Gate.Started() || vs.Guard == 0 || vs.MayDisconnect() {
		return
	}
	vs.Gate.awaitRecovery(enough)
}

// MayDisconnect returns whether the nodes may be disconnected: nobody has used the pool for a while, and no node is about to get its vote.
// What happens to them meanwhile shows when they are connected again.
func (vs *Voters) MayDisconnect() bool {
	return vs.Pool.IsIdle() && !vs.clocks.isChecking() && !vs.table.expectsVote()
}

// Expect says that node i is about to be connected. Until then, nothing is decided as if it were out of reach.
func (vs *Voters) ExpectConnection(i int) { vs.table.expectConnection(i) }

// ExpectReconnect makes acquires wait for voting nodes whose connections are about to be replaced: those for which is returns true. It is
// called under a mutex, and must neither block nor call the voters.
func (vs *Voters) ExpectReconnect(is func(i int) bool) {
	if vs.table.expectReconnect(is) {
		vs.Gate.shutIfUnsure()
		vs.table.wake() // each node publishes its state again
	}
}

// Inspection returns the commands that show which run node i's server is in, and whether it may vote. They go first on each new connection.
func (vs *Voters) Inspection(i int) []redis.Cmder {
	return vs.cfg.inspectionCommands(i, vs.settings.alreadyKnown(i))
}

// Identify returns the run_id (for a slot, with its tag) in the replies to Inspection, "" if there is none, and whether that kind of server may vote.
func (vs *Voters) Identify(i int, inspection []redis.Cmder) (runID string, fit bool) {
	got := vs.cfg.parseInspection(i, inspection)
	return got.server.Process, got.fault == nil && !got.server.NotMaster
}

// IsWitnessed returns whether a census is enough for the server that has answered node i's Inspection.
func (vs *Voters) IsWitnessed(i int, inspection []redis.Cmder, at cluster.Location) bool {
	return vs.cfg.tooFewWitnessesIn(vs.cfg.parseInspection(i, inspection), at, vs.Clock.Now()) == nil
}

// Assign says that a server is node i's from now on. What it has shown under another node's name must not count a second time.
func (vs *Voters) AssignServer(i int, runID string) {
	t := vs.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nodes[i].process == runID {
		return
	}
	vs.counters.resetLocked() // they are collected by node
	for j := range t.nodes {
		if n := &t.nodes[j]; runID != "" && n.process == runID {
			n.process = ""
			vs.settings.forgetLocked(j)
		}
	}
}
