package voters

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Each node has a goroutine of its own, but most decisions depend on all nodes: whether a quorum
// votes, or whether all have answered. So each node's Voter publishes its state in a table, which
// the other nodes and the pool read. There are no messages between nodes. A change that may concern
// the others raises the table's version and wakes them, and each then takes a step (Voter.Step) to
// look at it.

// nodeTable has the state of each node, as its Voter last published it by Gate.update.
type nodeTable struct {
	cfg         *config
	version     atomic.Uint64 // rises with every change that each node has to look at
	expectsOnce atomic.Bool   // see Voters.AwaitPersistence

	mu      sync.Mutex // guards nodes, and the parts of the pool that decide by them
	nodes   []nodeEntry
	changed chan struct{} // is closed by the next update; nil if nobody waits for that
}

// nodeEntry is what the whole pool knows about a node.
type nodeEntry struct {
	state   voteState
	votesAt clock.Mono // if waiting: when it may vote, at the earliest
	// why is, if unfit, the reason. If waiting, it is what the node waits for, unless that is only
	// its restart delay or fence counters.
	why error

	// reconnecting says that state may be about to change, so that nothing should be concluded from
	// it. The node is being connected, or its replicas have yet to acknowledge a probe, for which
	// they have until acksDue.
	reconnecting bool
	acksDue      clock.Mono

	run     protocol.Run // of the server that its connection leads to
	process string       // the same server's run_id, and for a slot its tag; "" if unknown

	persistence persistence // of that server

	// markerInvalid says that the server may have lost keys within its run, which its marker does
	// not show: by a wrong clock, a fail-back or a migration. Its Voter has to replace the marker
	// by a new nonce, which takes the vote away for all clients.
	markerInvalid bool

	// refusal is why the server has refused its last trial lock; nil if it has not. It decides no
	// vote.
	refusal error

	step   stepProgress
	notice noticeFacts
}

// stepProgress tells whether a node's Voter has anything left to do at the moment.
type stepProgress struct {
	running bool   // it is in Step
	version uint64 // the table's version when its last finished Step began
}

// noticeFacts are what only the wording of messages depends on.
type noticeFacts struct {
	isNew     bool // it is waiting because it had no marker at all
	prolonged bool // its restart delay has begun anew, because our clock was wrong
	hasVoted  bool // for this pool, at some time
	// announced says that the operator was told that the keyspace is new, and the node has not
	// voted since.
	announced bool
}

// invalidateMarker makes the node begin a new restart delay, unless another client replaces the
// marker by a nonce first.
func (n *nodeEntry) invalidateMarker() { n.markerInvalid = true }

// voteState says whether a node votes.
type voteState uint8

const (
	unseen voteState = iota // not connected yet
	away                    // does not answer
	// unfit means that the node must not vote, however long it waits: a replica, a migrating slot,
	// other settings, ...
	unfit
	waiting // may have forgotten a lock, and will vote after its restart delay
	voting  // has its vote, though this pool may exclude it for its clock
)

func newNodeTable(cfg *config) *nodeTable {
	return &nodeTable{cfg: cfg, nodes: make([]nodeEntry, len(cfg.Nodes))}
}

// wake makes every node take a step, to check what has changed.
func (t *nodeTable) wake() {
	t.version.Add(1)
	t.cfg.Pool.Wake()
}

// expectConnection marks node i as reconnecting, until its Voter publishes its next state.
func (t *nodeTable) expectConnection(i int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nodes[i].reconnecting = true
}

// expectReconnect marks the chosen ones among the nodes that vote or are away as reconnecting, and
// returns whether there were any.
func (t *nodeTable) expectReconnect(chosen func(i int) bool) (some bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.nodes {
		if n := &t.nodes[i]; (n.state == voting || n.state == away) && !n.reconnecting && chosen(i) {
			n.reconnecting, some = true, true
		}
	}
	return some
}

// expectsVote returns whether some node's restart delay has an end that is still to come, or has
// only just passed. An idle pool stays connected for that, because only a client can give the node
// its vote.
func (t *nodeTable) expectsVote() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.cfg.Clock.Mono()
	for i := range t.nodes {
		if n := &t.nodes[i]; n.state == waiting && now < n.votesAt.Add(longInterval) && !isOpenEnded(n.why) {
			return true
		}
	}
	return false
}

// hasRefusal returns whether some server refuses locks. An idle pool stays connected, to report the
// end.
func (t *nodeTable) hasRefusal() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.nodes, func(n nodeEntry) bool { return n.refusal != nil })
}

// refusal returns why node i refuses locks although it has its vote; nil otherwise.
func (t *nodeTable) refusal(i int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.state == voting {
		return n.refusal
	}
	return nil
}

// whyUnfit returns why node i is unfit; nil if it is not.
func (t *nodeTable) whyUnfit(i int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.state == unfit {
		return n.why
	}
	return nil
}

// isMarkerInvalid returns whether node i needs a new nonce, whatever its marker says.
func (t *nodeTable) isMarkerInvalid(i int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[i].markerInvalid
}

// votesIn returns how long node i still has to wait, rounded up and never 0; or 0 if it is not
// waiting.
func (t *nodeTable) votesIn(i int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.state == waiting {
		return Readable(n.votesAt.Sub(t.cfg.Clock.Mono()))
	}
	return 0
}

// hasUnseen returns whether some node has neither answered nor failed yet.
func (t *nodeTable) hasUnseen() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.nodes {
		if t.nodes[i].state == unseen {
			return true
		}
	}
	return false
}

// countLocked counts the nodes that vote, those that have to wait for their vote, and those whose
// state is open: it will be known in a moment, because they are being connected or their restart
// delay has just ended. Nodes that are away or unfit are in none of the counts.
func (t *nodeTable) countLocked() (vote, wait, open int) {
	now := t.cfg.Clock.Mono()
	for i := range t.nodes {
		switch n := &t.nodes[i]; {
		case n.reconnecting, n.state == unseen, n.state == waiting && n.votesAt <= now:
			open++
		case n.state == voting:
			vote++
		case n.state == waiting:
			wait++
		}
	}
	return vote, wait, open
}

// allHeardLocked returns whether all nodes but node i have answered or timed out.
func (t *nodeTable) allHeardLocked(i int) bool {
	for j := range t.nodes {
		if n := &t.nodes[j]; j != i && (n.state == unseen || n.reconnecting) {
			return false
		}
	}
	return true
}
