package voters

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// table has the state of each node, as its Voter last published it by gate.update.
type nodeTable struct {
	cfg     *config
	version atomic.Uint64 // rises with every change that each node has to look at

	mu    sync.Mutex // guards nodes, and the parts of the pool that decide by them
	nodes []nodeEntry
}

// status is what the whole pool knows about a node.
type nodeEntry struct {
	state         voteState
	reconnecting  bool         // it is being connected again, and may have lost its vote
	run           protocol.Run // of the server that its connection leads to
	process       string       // the same server's run_id
	votesAt       clock.Mono   // waiting: when it may vote
	why           error        // unfit: why; waiting: what it waits for, if not for time or counters
	notice        struct{ isNew, hasVoted, announced bool }
	acksDue       clock.Mono // until then acquires may wait for its replicas
	markerInvalid bool       // it may have lost keys within its run, so its vote has to be taken away for all clients

	step struct {
		running bool
		version uint64
	}
}

// revoke makes the node wait anew, unless another client replaces the marker by a nonce first.
func (n *nodeEntry) invalidateMarker() { n.markerInvalid = true }

type voteState uint8

const (
	unseen  voteState = iota // not connected yet
	away                     // does not answer
	unfit                    // must not vote: a replica, a migrating slot, other settings, ...
	waiting                  // may have forgotten a lock
	voting
)

func newNodeTable(cfg *config) *nodeTable {
	return &nodeTable{cfg: cfg, nodes: make([]nodeEntry, len(cfg.Nodes))}
}

// wake makes every node check what has changed.
func (t *nodeTable) wake() {
	t.version.Add(1)
	t.cfg.Pool.Wake()
}

func (t *nodeTable) expectConnection(i int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nodes[i].reconnecting = true
}

// expectVoting marks the chosen ones among the voting nodes as reconnecting, and returns whether there were any.
func (t *nodeTable) expectReconnect(chosen func(i int) bool) (some bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.nodes {
		if n := &t.nodes[i]; n.state == voting && !n.reconnecting && chosen(i) {
			n.reconnecting, some = true, true
		}
	}
	return some
}

// applyRoster takes the votes of the servers that node i's roster has evicted. That cannot wait for their own steps, or else acquires could
// begin without waiting for the nodes that they need instead.
func (t *nodeTable) applyRoster(i int, seats *roster.SeatTable) {
	t.mu.Lock()
	for j := range t.nodes {
		if n := &t.nodes[j]; n.state == voting && !seats.Status(j, roster.IDOf(n.run)).Counts() {
			n.state, n.votesAt = waiting, t.cfg.Clock.Mono().Add(t.cfg.seatDelay())
		}
	}
	first := t.nodes[i].state == unseen // its first decision will wake the others
	t.mu.Unlock()
	if !first {
		t.wake()
	}
}

// expectsVote returns whether some node's wait has an end that is still to come, or has only just passed.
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

// unfit returns why node i is unfit; nil if it is not.
func (t *nodeTable) whyUnfit(i int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.state == unfit {
		return n.why
	}
	return nil
}

func (t *nodeTable) isMarkerInvalid(i int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[i].markerInvalid
}

func (t *nodeTable) votesIn(i int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.state == waiting {
		return Readable(n.votesAt.Sub(t.cfg.Clock.Mono()))
	}
	return 0
}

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

// duplicates returns an error if node i is the same server as another node.
func (t *nodeTable) duplicateFault(i int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return duplicateError(t.cfg.Nodes, i, func(j int) string {
		if j != i && t.nodes[j].state == away {
			return ""
		}
		return t.nodes[j].process
	})
}

// sharesMaster is rules.sharedMaster for the nodes that vote.
func (t *nodeTable) sharedMasterAdvice(i int) error {
	if t.cfg.Slot(i).Vote == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cfg.sharedMasterAdvice(i, func(j int) string {
		if t.nodes[j].state != voting {
			return ""
		}
		return t.nodes[j].process
	})
}

// presence returns what the roster needs to know of each node.
func (t *nodeTable) presence() []roster.Presence {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]roster.Presence, len(t.nodes))
	for i := range t.nodes {
		if n := &t.nodes[i]; !n.reconnecting {
			all[i] = [...]roster.Presence{unseen: roster.Connecting, away: roster.Unavailable, unfit: roster.Unavailable, waiting: roster.Waiting, voting: roster.Voting}[n.state]
		}
	}
	return all
}

// countLocked counts the nodes that vote, those that wait for their vote, and those that will be known in a moment.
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
