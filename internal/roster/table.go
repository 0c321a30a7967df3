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

// This file merges the rosters that a pool has read from its nodes. A roster has a record for each
// seat, which names the run (a server's life between two restarts or promotions) that has the seat.
// For each seat the latest record of any node wins, and a run that no winning record names is
// evicted. status.go derives from the result how far each server is from its seat.

// SeatTable is what one pool has read of its nodes' rosters, and what follows from that. Any
// goroutine may use it. While it holds its mutex, it calls nothing but the clock that is passed to
// Read.
type SeatTable struct {
	// Set by NewSeatTable, then read-only.
	termLength time.Duration // for how long a reading of the rosters may be relied on
	guard      time.Duration // the restart guard
	majority   int

	lapses atomic.Pointer[[]Lapse] // written under mu, and read without it

	mu    sync.Mutex // guards the fields below
	nodes []nodeRoster
	// latest has the latest record of each seat, from remembered and from all rosters that are not
	// foreign.
	latest Seats
	// term begins when a majority was last read, and applies to every server that latest does not
	// evict.
	term WitnessTerm

	// remembered is the last value of latest that named a majority of our servers, and so cannot
	// have come from a foreign roster. With it, the pool knows of an eviction even after the
	// witnesses have lost their data.
	remembered Seats
}

// nodeRoster is the last reading of one node, and what follows from it. It is kept while the node
// is out of reach.
type nodeRoster struct {
	Reading
	name   ID     // of the node in this pool
	stored Roster // Reading.Text, parsed
	damage error  // why Reading.Text cannot be parsed

	foreign       bool // stored belongs to another set of servers, see isForeign
	refusesWrites bool // see SetRefusesWrites
	status        SeatStatus
	formerRun     ID          // the run to which the node's name led before the present one
	claimStored   storedClaim // see CheckClaim
}

// Reading is a roster as a server has shown it.
type Reading struct {
	Run    ID                // the run that the server is in
	Server protocol.ServerID // the server's process, which labels its answers to lock requests
	Text   string            // the stored roster; "" if there is none
	Asked  clock.Instant     // when the request for it left
	// Votes says that the server's marker gives it a vote, or redlock init has cleared it: so it
	// has not just restarted.
	Votes bool
}

// NewSeatTable returns the table for nodes with these names. term is for how long a reading may be
// relied on. No lock outlasts its last grant or renewal by more than guard.
func NewSeatTable(names []string, term, guard time.Duration) *SeatTable {
	t := &SeatTable{termLength: term, guard: guard, majority: len(names)/2 + 1, nodes: make([]nodeRoster, len(names)),
		latest: make(Seats, len(names)), remembered: make(Seats, len(names))}
	for i, name := range names {
		t.nodes[i].name = IDOf(name)
	}
	return t
}

// Read enters a reading of node i. It returns whether any node may have a step to take because of
// it: the reading differs from the last one, or a claim was waiting for it.
//
// If the reading evicts a server, a Lapse may have to void that server's answers up to this moment.
// Read calls now under the mutex, so that the lapse covers every request whose answer was judged by
// the old status.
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

// changeRunLocked is for a node i whose name leads to another run than before. It drops the reading
// of node i's previous run. It also drops any reading of the new run under another node's name,
// because a server counts for one node only. t.mu must be held.
//
// No later reading will show whether a dropped run had been evicted, so it is treated as if it had:
// it may leave a Lapse.
func (t *SeatTable) changeRunLocked(i int, to Reading, now clock.Instant) {
	for j := range t.nodes {
		if n := &t.nodes[j]; n.Run != 0 && (n.Run == to.Run || j == i) {
			successor := to.Server
			// The lapse spares the answers of the successor. But if that is the same process,
			// promoted or under another name, its answers cannot be told from those of the dropped
			// run, and nothing is spared.
			if successor == n.Server {
				successor = protocol.UnknownServer
			}
			t.noteLapseLocked(j, successor, now)
			n.formerRun, n.Reading, n.stored, n.damage, n.status = n.Run, Reading{}, Roster{}, nil, SeatStatus{}
		}
	}
}

// deriveLocked derives the latest records, and each node's status, from the readings. t.mu must be
// held.
func (t *SeatTable) deriveLocked(now clock.Instant) {
	// 1. Merge the records.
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

	// 2. Find each node's status. A server that has just ceased to count, or turns out to be
	// evicted by another address, may have been evicted long ago.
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

	// 3. Remember records that are certainly those of our servers.
	if seated >= t.majority {
		copy(t.remembered, t.latest)
	}
}

// wasBootstrappedAgain returns whether a majority votes, and has its seats by rosters that share no
// run with the remembered one. All servers have then lost their data while this pool was away, and
// what it remembers would only evict their successors. t.mu must be held.
func (t *SeatTable) wasBootstrappedAgain() bool {
	anew := 0
	for i := range t.nodes {
		if n := &t.nodes[i]; n.Votes && n.stored.Seats.has(n.Run) && n.stored.Seats.count(t.remembered.has) == 0 {
			anew++
		}
	}
	return anew >= t.majority
}

// isForeign returns whether node i's roster is that of another set of servers, as when its name
// leads to a server of another deployment. Merged seat by seat, such a roster would evict some of
// our servers and let that one count beside the others. t.mu must be held.
//
// Two rosters are of different sets if each has a majority of its seats taken, and they share no
// run apart from node i's own. Ours is then the one that names more of the servers that this pool
// lists, or else the one with the later record.
func (t *SeatTable) isForeign(i int) bool {
	n := &t.nodes[i]
	theirs := n.stored.Seats
	isEstablished := func(s Seats) bool { return s.count(func(run ID) bool { return run != 0 }) >= t.majority }
	return isEstablished(theirs) && slices.ContainsFunc(t.nodes, func(other nodeRoster) bool {
		ours := other.stored.Seats
		if slices.Equal(ours, theirs) || !isEstablished(ours) || ours.count(func(run ID) bool { return run != n.Run && theirs.has(run) }) > 0 {
			return false
		}
		return cmp.Or(ours.count(t.isListed)-theirs.count(t.isListed), ours.newest().compare(theirs.newest())) > 0
	})
}

// Status returns how far node i's server is from its seat. If the last reading is not of this run,
// the stage is Unread.
func (t *SeatTable) Status(i int, run ID) SeatStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := &t.nodes[i]; n.Run == run {
		return n.status
	}
	return SeatStatus{Seat: noSeat}
}

// HasClaimant returns whether some node needs a claim, or waits for one to take effect.
func (t *SeatTable) HasClaimant() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.nodes, func(n nodeRoster) bool { return n.status.Stage == Unseated || n.status.Stage == Claiming })
}

// isListed returns whether one of this pool's nodes was last seen in this run. t.mu must be held.
func (t *SeatTable) isListed(run ID) bool {
	return run != 0 && slices.ContainsFunc(t.nodes, func(n nodeRoster) bool { return n.Run == run })
}
