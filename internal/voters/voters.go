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
	rules  *rules
	voters []*Voter

	roster      *roster.Table // nil if the nodes have no seats
	table       *table
	founding    *founding
	clocks      *clockJudge
	counters    *counters
	successions *successions
	explainer   *explainer
	gate        *gate
	times       *timeReadings
}

// New makes the voters of a pool.
func New(o Options) *Voters {
	r := newRules(o)
	t := newTable(r)
	vs := &Voters{Options: &r.Options, rules: r, roster: r.newRoster(), table: t,
		founding: newFounding(r, t), counters: newCounters(r, t), successions: newSuccessions(r, t)}
	vs.clocks = newClockJudge(r, t, vs.founding)
	vs.explainer = &explainer{r, t, vs.clocks, vs.counters}
	vs.gate = newGate(r, t, vs.founding, vs.roster, vs.explainer.announce)
	vs.times = newTimeReadings(r, t, vs.gate.review)
	vs.voters = make([]*Voter, len(o.Nodes))
	for i := range vs.voters {
		vs.voters[i] = vs.newVoter(i)
	}
	return vs
}

func (vs *Voters) newVoter(i int) *Voter {
	r, key := vs.rules, vs.KeysOf(i).State()
	return &Voter{
		rules: r, node: i, stateKey: key, wantedMarker: protocol.Unmatched,
		table: vs.table, founding: vs.founding, clocks: vs.clocks, counters: vs.counters, successions: vs.successions,
		explainer: vs.explainer, gate: vs.gate,

		marker:   marker{rules: r},
		waits:    waits{rules: r, node: i, times: vs.times, founding: vs.founding},
		seat:     seat{rules: r, node: i, stateKey: key, roster: vs.roster, table: vs.table},
		slot:     slotMaster{rules: r},
		prober:   replicaProber{cfg: r, node: i},
		tracker:  newClockTracker(vs.clocks, i),
		reporter: reporter{pool: r.Pool, name: r.Nodes[i]},
	}
}

// Voter returns the part for node i's goroutine.
func (vs *Voters) Voter(i int) *Voter { return vs.voters[i] }

// Votes returns whether node i has a vote, as far as this pool knows.
func (vs *Voters) Votes(i int) bool { return vs.explainer.votes(i) }

// VotesApart is Votes, but slots that share a master count once.
func (vs *Voters) VotesApart(i int) bool { return vs.Votes(i) && vs.table.sharesMaster(i) == nil }

// VotesIn returns how much is left of node i's wait for its vote. It is positive for as long as the node waits, and otherwise 0.
func (vs *Voters) VotesIn(i int) time.Duration { return vs.table.votesIn(i) }

// Why returns why node i has no vote now; nil if no reason is known.
func (vs *Voters) Why(i int) error { return vs.explainer.why(i) }

// Unfit returns why the server of node i must not vote, however long it waits; nil if it may.
func (vs *Voters) Unfit(i int) error { return vs.table.unfit(i) }

// Doubt returns the reason for a node whose server says that it has no vote, before anybody knows why.
func (vs *Voters) Doubt() error {
	return reason.Wait{Cause: "it restarted, failed over or lost its data", Left: Readable(vs.rules.restartDelay), Unseen: true, Advice: afterFlush}
}

// Outlook returns when the next lock can be taken. refusals are the nodes' latest reasons, by node, and may be nil: a request can meet a
// fault before an inspection does.
func (vs *Voters) Outlook(refusals []error) Outlook { return vs.explainer.outlook(refusals) }

// Lapses returns when the answers of evicted servers were counted in error.
func (vs *Voters) Lapses() []roster.Lapse { return vs.roster.Lapses() }

// Barred returns for how long no new lock may be taken because our own clock was wrong; 0 if it was not.
func (vs *Voters) Barred() time.Duration { return vs.clocks.ownClockPause() }

// Quarantine returns for how long no new lock may be taken, because clients with other settings may hold some; 0 if there is no such time.
func (vs *Voters) Quarantine() time.Duration { return vs.founding.quarantine() }

// Conflict returns why clients with other settings keep this pool from new locks; nil if they do not.
func (vs *Voters) Conflict() *Conflict { return vs.founding.conflict() }

// IgnoreStamps makes the pool count each wait by itself. That is for a client that shares its clock with the only node. Call it before Start.
func (vs *Voters) IgnoreStamps() { vs.times.distrusted.Store(true) }

// Start says that an acquire waits for the nodes.
func (vs *Voters) Start() { vs.gate.start() }

// Started returns whether an acquire has ever waited for the nodes. From then on they connect by themselves.
func (vs *Voters) Started() bool { return vs.gate.started.Load() }

// Known returns a channel that is closed once acquires need not wait: enough nodes vote, or no more will in a moment.
func (vs *Voters) Known() <-chan struct{} { return vs.gate.whenOpen() }

// IsKnown returns whether Known is closed.
func (vs *Voters) IsKnown() bool { return vs.gate.isOpen.Load() }

// Decide ends the wait for Known. If the keyspace is new, the operator learns that first.
func (vs *Voters) Decide() { vs.gate.open() }

// MaySuffice returns whether enough nodes vote, or would if those that are being connected did, or whether some are healing.
func (vs *Voters) MaySuffice() bool { return vs.gate.maySuffice() }

// Settled returns whether this pool has done what it can for now: each node votes, is unfit or out of reach, or only waits for time to pass.
func (vs *Voters) Settled() bool { return vs.gate.isSettled() }

// ReplicaWait returns for how long acquires should still wait for the replicas of masters that are connected.
func (vs *Voters) ReplicaWait() time.Duration { return vs.table.replicaWait() }

// HealingWait returns for how long acquires should still wait for nodes that are connected. It is 0 unless one is healing: it may come nearer
// to its vote without waiting for time to pass.
func (vs *Voters) HealingWait() time.Duration {
	if !vs.gate.isHealing() {
		return 0
	}
	return healingExchanges * vs.Timeout
}

// FinishHealing returns when no node is healing, or when enough is closed. Only one goroutine may call it.
func (vs *Voters) FinishHealing(enough <-chan struct{}) {
	if !vs.Started() || vs.Guard == 0 || vs.MayDisconnect() {
		return
	}
	vs.gate.awaitHealing(enough)
}

// MayDisconnect returns whether the nodes may be disconnected: nobody has used the pool for a while, and no node is about to get its vote.
// What happens to them meanwhile shows when they are connected again.
func (vs *Voters) MayDisconnect() bool {
	return vs.Pool.IsIdle() && !vs.clocks.isChecking() && !vs.table.expectsVote()
}

// Expect says that node i is about to be connected. Until then, nothing is decided as if it were out of reach.
func (vs *Voters) Expect(i int) { vs.table.expect(i) }

// ExpectReconnect makes acquires wait for voting nodes whose connections are about to be replaced: those for which is returns true. It is
// called under a mutex, and must neither block nor call the voters.
func (vs *Voters) ExpectReconnect(is func(i int) bool) {
	if vs.table.expectVoting(is) {
		vs.gate.shutIfUnsure()
		vs.table.wake() // each node publishes its state again
	}
}

// Inspection returns the commands that show which run node i's server is in, and whether it may vote. They go first on each new connection.
func (vs *Voters) Inspection(i int) []redis.Cmder {
	return vs.rules.inspection(i, vs.founding.known(i))
}

// Identify returns the run_id (for a slot, with its tag) in the replies to Inspection, "" if there is none, and whether that kind of server may vote.
func (vs *Voters) Identify(i int, inspection []redis.Cmder) (runID string, fit bool) {
	got := vs.rules.read(i, inspection)
	return got.server.Process, got.fault == nil && !got.server.NotMaster
}

// IsWitnessed returns whether a census is enough for the server that has answered node i's Inspection.
func (vs *Voters) IsWitnessed(i int, inspection []redis.Cmder, at cluster.Location) bool {
	return vs.rules.unwitnessedBy(vs.rules.read(i, inspection), at, vs.Clock.Now()) == nil
}

// Assign says that a server is node i's from now on. What it has shown under another node's name must not count a second time.
func (vs *Voters) Assign(i int, runID string) {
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
			vs.founding.forgetLocked(j)
		}
	}
}
