package roster

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Table is what one pool has read of its nodes' rosters, and what follows from that. It calls only the clock while it holds its mutex.
type SeatTable struct {
	termLength, guard time.Duration // set by NewTable, then read-only, like majority
	majority          int

	lapses atomic.Pointer[[]Lapse] // written under mu

	mu         sync.Mutex // guards the fields below
	nodes      []nodeRoster
	remembered Seats       // the last view that seated a majority, and so was no stranger's. It outlives the servers' data
	latest     Seats       // the latest record of each seat
	term       WitnessTerm // of every server that the view does not evict
}

// node is the last reading of one node, also if that is out of reach by now.
type nodeRoster struct {
	Reading
	name   ID
	stored Roster
	damage error

	foreign       bool // see isStranger
	refusesWrites bool // see Refuses
	status        SeatStatus
	formerRun     ID // the run to which its name led before
	claimStored   storedClaim
}

// Reading is a roster as a server has shown it.
type Reading struct {
	Run    ID
	Server protocol.ServerID // as in its answers
	Text   string
	Asked  clock.Instant
	Votes  bool // by its marker: then it has not just restarted
}

// NewTable returns the table for nodes with these names. No lock outlasts its last confirmation by more than guard.
func NewSeatTable(names []string, term, guard time.Duration) *SeatTable {
	t := &SeatTable{termLength: term, guard: guard, majority: len(names)/2 + 1, nodes: make([]nodeRoster, len(names)),
		latest: make(Seats, len(names)), remembered: make(Seats, len(names))}
	for i, name := range names {
		t.nodes[i].name = IDOf(name)
	}
	return t
}

// Read enters a reading of node i. It returns whether any node may have a step to take because of it.
//
// It calls now under the mutex, so that a lapse covers every request whose answer was judged by the old status.
func (t *SeatTable) Read(i int, r Reading, now func() clock.Instant) (news bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := &t.nodes[i]
	awaited, changed := t.needsRereadLocked(i), n.Run != r.Run || n.Text != r.Text || n.Votes != r.Votes
	if n.Run != r.Run {
		t.changeRunLocked(i, r, now())
	}
	if n.Reading = r; changed {
		n.stored, n.damage = Parse(r.Text, len(t.nodes))
		t.deriveLocked(now())
	}
	t.renewTermLocked()
	return changed || awaited
}

// moveLocked drops the readings of node i and of the run to which its name leads now: a server counts for one node. t.mu must be held.
//
// No later reading will show whether a dropped run was evicted, so it is treated as if it was.
func (t *SeatTable) changeRunLocked(i int, to Reading, now clock.Instant) {
	for j := range t.nodes {
		if n := &t.nodes[j]; n.Run != 0 && (n.Run == to.Run || j == i) {
			successor := to.Server
			if successor == n.Server { // it has another name, or was promoted, and its answers do not show that
				successor = protocol.UnknownServer
			}
			t.noteLapseLocked(j, successor, now)
			n.formerRun, n.Reading, n.stored, n.damage, n.status = n.Run, Reading{}, Roster{}, nil, SeatStatus{}
		}
	}
}

// judgeLocked derives the view and each node's status from the readings. t.mu must be held.
func (t *SeatTable) deriveLocked(now clock.Instant) {
	if t.wasBootstrappedAgain() {
		clear(t.remembered)
	}
	copy(t.latest, t.remembered)
	for i := range t.nodes {
		n := &t.nodes[i]
		if n.foreign = t.isForeign(i); !n.foreign {
			t.latest.merge(n.stored.Seats)
		}
	}
	seated := 0
	for i := range t.nodes {
		n := &t.nodes[i]
		before := n.status
		if n.status = t.statusOf(i); before.Counts() && !n.status.Counts() || !before.Contends && n.status.Contends {
			t.noteLapseLocked(i, protocol.UnknownServer, now)
		}
		if n.status.Stage == Seated || n.status.Stage == Claiming {
			seated++
		}
	}
	if seated >= t.majority {
		copy(t.remembered, t.latest)
	}
}

// isRefounded returns whether a majority has its seats by rosters that have nothing in common with the one that we have kept. All servers
// have then lost their data while this pool was away. t.mu must be held.
func (t *SeatTable) wasBootstrappedAgain() bool {
	anew := 0
	for i := range t.nodes {
		if n := &t.nodes[i]; n.Votes && n.stored.Seats.has(n.Run) && n.stored.Seats.count(t.remembered.has) == 0 {
			anew++
		}
	}
	return anew >= t.majority
}

// isStranger returns whether node i's roster is that of another set of servers, whose records would evict ours. Of two rosters that have
// nothing in common, ours is the one that names more of our servers, or else the later one. t.mu must be held.
func (t *SeatTable) isForeign(i int) bool {
	n := &t.nodes[i]
	theirs := n.stored.Seats
	isFounded := func(s Seats) bool { return s.count(func(run ID) bool { return run != 0 }) >= t.majority }
	return isFounded(theirs) && slices.ContainsFunc(t.nodes, func(other nodeRoster) bool {
		ours := other.stored.Seats
		if slices.Equal(ours, theirs) || !isFounded(ours) || ours.count(func(run ID) bool { return run != n.Run && theirs.has(run) }) > 0 {
			return false
		}
		return cmp.Or(ours.count(t.isListed)-theirs.count(t.isListed), ours.newest().compare(theirs.newest())) > 0
	})
}

// Status returns node i's status, if its server is in this run.
func (t *SeatTable) Status(i int, run ID) SeatStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.Run == run {
		return n.status
	}
	return SeatStatus{Seat: noSeat}
}

// HasClaimant returns whether some node has to wait for its seat.
func (t *SeatTable) HasClaimant() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.nodes, func(n nodeRoster) bool { return n.status.Stage == Unseated || n.status.Stage == Claiming })
}

// isListed returns whether a run is that of one of our nodes. t.mu must be held.
func (t *SeatTable) isListed(run ID) bool {
	return run != 0 && slices.ContainsFunc(t.nodes, func(n nodeRoster) bool { return n.Run == run })
}
