// Package voters decides which nodes may vote: none that lost its memory, restarted, failed over, or whose clock went wrong.
//
// Such a node may have forgotten a lock. So it must not grant the same lock to anybody else until that lock has expired. Each node stores
// in a marker whether it votes. The marker is lost together with the locks:
//
//	marker missing, or of another run --> nonce --(the same nonce for guard + F)--> votes
//	votes or nonce --(its clock went wrong)--> a new nonce
//
// A restarted node loses its vote when it is connected again. Voter.Connected sees the new run, requests name the marker of that run, and the
// node's script (state.lua) does not find it.
//
// Every arrow is a compare-and-set. Each client watches the nonce by its own clock, from when it first saw it or an earlier client stamped it
// (stamp.go). The first client whose time is over gives the node its vote. A run is a server's process since its last promotion. F is how long
// an old master may go on granting locks after its replica was promoted: the new master does not know these.
//
// rules.go says what a node's replies mean. A pool acts on that in voter.go and restore.go; examine.go only explains it, for Check. A marker
// also has the settings of its clients. founding.go has the rules for markers of clients with other settings, seat.go
// those for clients with other addresses, and slot.go those for a Redis Cluster.
package voters

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// Options are what all voters of a pool share.
type Options struct {
	Nodes           []string          // their names, for messages
	Slots           []protocol.Slot   // by node; may be nil if none is in a cluster
	Keys            protocol.Keyspace // without a slot's tag, see KeysOf
	Need            int               // how many must grant an acquire
	Guard           time.Duration     // no lock lives longer without a renewal; 0: every node that answers votes
	GuardAssumed    bool              // nobody has chosen it, see unguarded.go
	Failover        time.Duration     // F; 0: the nodes have no replicas
	EvictionAllowed bool              // servers that may evict locks vote too
	Timeout         time.Duration     // how long a node may take to answer
	Drift           clock.Drift
	Clock           clock.Clock
	Pool            Pool
}

// Pool is told what the voters find out. Report must not call them back.
type Pool interface {
	// Wake makes each node call Step.
	Wake()
	// ClockMissed says by how much our own clock must be put forward because it stood still; 0 if it was wrong in another way.
	ClockMissed(missed time.Duration)
	// IsIdle returns whether nobody has used the pool for a while.
	IsIdle() bool
	// BeganToWait says that node i was found waiting for its vote: for the first time, or on a new connection.
	BeganToWait(i int)
	// Report tells the operator.
	Report(Event)
}

// Event is what an operator should know about a node, or about our own clock if Node is empty.
type Event struct {
	Kind Kind
	Node string
	Why  error
}

// Kind says what an Event is about.
type Kind uint8

const (
	VoteLost    Kind = iota // the node has no vote; Why says for how long, or what to do
	VoteAwaited             // the same in a new keyspace, of which the operator has been told
	VoteBack                // it has it again
	ClockWrong              // a clock went wrong by more than the drift allows
	Advice                  // it votes, but promises less than it seems
)

// Voters decides which nodes of a pool vote.
type Voters struct {
	rules   // set by New, then read-only, like the others of this group
	voters  []*Voter
	roster  *roster.Table // nil if the nodes have no seats. Its mutex comes after mu
	updated chan struct{} // gets a signal after each update

	started    atomic.Bool      // an acquire waits for the nodes
	startedAt  clock.AtomicMono // since when
	stampless  atomic.Bool      // see IgnoreStamps
	decided    atomic.Bool      // known is closed
	generation atomic.Uint64    // rises with every change that each node has to check

	check  atomic.Pointer[clockCheck] // nil while no clock is in doubt
	checks atomic.Uint64              // how many are over
	barred clock.AtomicMono           // until then no new locks, because our own clock was wrong

	quarantined clock.AtomicMono // until then no new locks, see Quarantine. Written under mu

	deciding sync.Mutex // held by Decide, before mu

	mu           sync.Mutex // guards the fields below
	nodes        []status
	claims       claims        // the last that each node showed, also if it is away by now
	disputed     clock.Mono    // until then a founder gives no vote
	foreignUntil clock.Mono    // the part of quarantined that no stamp can shorten
	known        chan struct{} // closed while acquires need not wait for the nodes
}

// status is what the other nodes' voters know about a node.
type status struct {
	state        state
	reconnecting bool         // it is being connected again, and may have lost its vote
	run          protocol.Run // of the server that its connection leads to
	process      string       // the same server's run_id
	until        clock.Mono   // waiting: when it may vote
	why          error        // unfit: why; waiting: what it waits for, if not for time or counters
	isNew        bool         // waiting: it had no marker
	announced    bool         // the operator knows that the keyspace is new, and it has not voted since
	acksDue      clock.Mono   // until then acquires may wait for its replicas

	stepping bool   // its voter is in Step
	handled  uint64 // the generation of its last Step

	readings   [waitKinds]*readings // the times that its stamps need
	wanted     *collection          // waiting: the counters that it needs
	excluded   clock.Mono           // until then this pool does not count its vote, whatever its marker says
	clockFault error                // why: how its clock went wrong
	revoked    bool                 // its clock is wrong, or its slot may have lost keys: take its vote away for all clients
	compare    bool                 // read its clock at once, as the first reading of a new series
	quietUntil clock.Mono           // until then another step of its clock is not reported
}

type state uint8

const (
	unseen  state = iota // not connected yet
	away                 // does not answer
	unfit                // must not vote: a replica, a migrating slot, other settings, ...
	waiting              // may have forgotten a lock
	voting
)

// New makes the voters of a pool.
func New(o Options) *Voters {
	vs := &Voters{rules: newRules(o), known: make(chan struct{}), nodes: make([]status, len(o.Nodes)), claims: make(claims, len(o.Nodes))}
	vs.updated = make(chan struct{}, 1)
	if vs.hasRoster() {
		vs.roster = roster.NewTable(o.Nodes, vs.rosterTerm(), o.Guard)
	}
	for i := range o.Nodes {
		vs.voters = append(vs.voters, newVoter(vs, i))
	}
	return vs
}

// Voter returns the part for node i's goroutine.
func (vs *Voters) Voter(i int) *Voter { return vs.voters[i] }

// Start says that an acquire waits for the nodes.
func (vs *Voters) Start() {
	if !vs.started.Swap(true) {
		vs.startedAt.Store(vs.Clock.Mono())
	}
}

// Started returns whether an acquire has ever waited for the nodes. From then on they connect by themselves.
func (vs *Voters) Started() bool { return vs.started.Load() }

// Known returns a channel that is closed once acquires need not wait: enough nodes vote, or no more will in a moment.
func (vs *Voters) Known() <-chan struct{} {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.known
}

// IsKnown returns whether Known is closed.
func (vs *Voters) IsKnown() bool { return vs.decided.Load() }

// Decide ends the wait for Known. If the keyspace is new, the operator learns that first.
func (vs *Voters) Decide() {
	if vs.IsKnown() {
		return
	}
	vs.deciding.Lock()
	defer vs.deciding.Unlock()
	if vs.IsKnown() {
		return
	}
	vs.announce()
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vs.decided.Store(true)
	close(vs.known)
}

// reopen makes acquires wait again if the nodes that are being connected decide.
func (vs *Voters) reopen() {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if !vs.knownLocked() && vs.decided.CompareAndSwap(true, false) {
		vs.known = make(chan struct{})
	}
}

// MayDisconnect returns whether the nodes may be disconnected: nobody has used the pool for a while, and no node is about to get its vote.
// What happens to them meanwhile shows when they are connected again.
func (vs *Voters) MayDisconnect() bool {
	if !vs.Pool.IsIdle() || vs.check.Load() != nil {
		return false
	}
	vs.mu.Lock()
	defer vs.mu.Unlock()
	now := vs.Clock.Mono()
	for i := range vs.nodes {
		if n := &vs.nodes[i]; n.state == waiting && now < n.until.Add(inspectVoting) && !isOpenEnded(n.why) {
			return false
		}
	}
	return true
}

// Expect says that node i is about to be connected. Until then, nothing is decided as if it were out of reach.
func (vs *Voters) Expect(i int) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vs.nodes[i].reconnecting = true
}

// ExpectReconnect makes acquires wait for voting nodes whose connections are about to be replaced: those for which is returns true.
func (vs *Voters) ExpectReconnect(is func(i int) bool) {
	vs.mu.Lock()
	some := false
	for i := range vs.nodes {
		if n := &vs.nodes[i]; n.state == voting && !n.reconnecting && is(i) {
			n.reconnecting, some = true, true
		}
	}
	vs.mu.Unlock()
	if some {
		vs.reopen()
		vs.wake() // each node says anew what it is
	}
}

// Votes returns whether node i has a vote, as far as this pool knows.
func (vs *Voters) Votes(i int) bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	n := &vs.nodes[i]
	return n.state == voting && (n.excluded == 0 || vs.Clock.Mono() >= n.excluded)
}

// Unfit returns why the server of node i must never vote; nil if it may.
func (vs *Voters) Unfit(i int) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if n := &vs.nodes[i]; n.state == unfit {
		return n.why
	}
	return nil
}

// Barred returns for how long no new lock may be taken because our own clock was wrong; 0 if it was not.
func (vs *Voters) Barred() time.Duration {
	until := vs.barred.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(vs.Clock.Mono()))
}

// update changes what is known about a node, and wakes the others if that concerns them.
func (vs *Voters) update(i int, change func(*status)) {
	vs.mu.Lock()
	before := vs.nodes[i]
	change(&vs.nodes[i])
	after := vs.nodes[i]
	concernsOthers := before.state != after.state || before.run != after.run || before.reconnecting && !after.reconnecting
	if concernsOthers {
		vs.generation.Add(1)
	}
	decided := vs.knownLocked()
	vs.mu.Unlock()
	if decided {
		vs.Decide()
	}
	if concernsOthers {
		vs.Pool.Wake()
	}
	select {
	case vs.updated <- struct{}{}:
	default:
	}
}

// wake makes every node check what has changed.
func (vs *Voters) wake() {
	vs.generation.Add(1)
	vs.Pool.Wake()
}

// knownLocked returns whether an acquire need not wait: enough nodes vote, or enough have to wait for their vote, or every node is decided.
// One that would fail waits while nodes are Healing. vs.mu must be held.
func (vs *Voters) knownLocked() bool {
	for i, c := range vs.claims {
		if n := &vs.nodes[i]; c.kind == clearedForUs && n.state == waiting && !n.reconnecting && n.until <= vs.Clock.Mono() {
			return false // our vote is on its way there, and may come after a foreign one
		}
	}
	vote, wait, open := vs.countLocked()
	if (vote < vs.Need || vs.Quarantine() > 0) && vs.healingLocked() {
		return false
	}
	return vote >= vs.Need || wait >= vs.Need || open == 0
}

// MaySuffice returns whether enough nodes vote, or would if those that are being connected did, or are Healing.
func (vs *Voters) MaySuffice() bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	vote, _, open := vs.countLocked()
	return vote+open >= vs.Need || vs.healingLocked()
}

// countLocked counts the nodes that vote, those that wait for their vote, and those that will be known in a moment. vs.mu must be held.
func (vs *Voters) countLocked() (vote, wait, open int) {
	now := vs.Clock.Mono()
	for i := range vs.nodes {
		switch n := &vs.nodes[i]; {
		case n.reconnecting, n.state == unseen, n.state == waiting && n.until <= now:
			open++
		case n.state == voting:
			vote++
		case n.state == waiting:
			wait++
		}
	}
	return vote, wait, open
}

// twins returns an error if node i is the same server as another node.
func (vs *Voters) twins(i int) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return twinError(vs.Nodes, i, func(j int) string {
		if j != i && vs.nodes[j].state == away {
			return ""
		}
		return vs.nodes[j].process
	})
}
