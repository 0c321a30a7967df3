package roster

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// This file decides what a pool writes to a server's roster: the latest records, and a claim if the
// server has no seat. A claim is a new record of a seat that names the server's run. It evicts the
// seat's previous server at once, but gives the new one a vote only after a restart delay (rule 7
// of docs/safety.md, see witness.go). Every write is a compare-and-set on the text that was last
// read.

// Presence is what a pool can expect of a node at the moment.
type Presence uint8

// The kinds of presence. From Waiting on, a node answers and may serve as a witness.
const (
	Connecting  Presence = iota // it is being connected, and has neither answered nor timed out
	Unavailable                 // it is out of reach, or unfit to vote
	Waiting                     // it answers, but has no vote yet
	Voting                      // it answers, and has its vote
)

// NextWrite returns what to write to node i: the records that it lacks, and its claim if it needs
// one. The zero Swap means that nothing is to be written now. present has each node's presence, and
// now is the time of day.
func (t *SeatTable) NextWrite(i int, present []Presence, now time.Time) protocol.Swap {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, allHeard := &t.nodes[i], !slices.Contains(present, Connecting)

	// Write only if a majority votes, or if a majority answers and no more nodes will. Fewer could
	// hide a later record, or that a roster is foreign.
	vote, answer := t.countLocked(present, func(int) bool { return true })
	if n.status.Stage == Unread || present[i] < Waiting || vote < t.majority && (!allHeard || answer < t.majority) {
		return protocol.Swap{}
	}
	next := Roster{slices.Clone(t.latest), n.stored.Own}
	if s := n.status; s.Stage == TakingVacant || s.Stage == Unseated {
		claim := t.claimLocked(n, now)

		// The claim is held back in three cases. It is futile if it is a contender's and too few
		// nodes answer for its delay to begin: it would only cost the other list its quorum. A
		// guess at the seat waits for the nodes that are connecting. And an evicted server yields
		// at first.
		futile := claim.Entry == entryContender && vote < t.majority && answer < len(t.nodes)
		if futile || s.guessed && !allHeard || t.yieldsLocked(s, now) {
			if n.damage != nil || n.foreign {
				// The records alone would overwrite the damaged or foreign roster, on which the
				// server's status and its later claim depend.
				return protocol.Swap{}
			}
		} else {
			next.Seats[s.Seat], next.Own = claim, Claim{Record: claim, Seat: s.Seat}
		}
	}
	return n.swapTo(next)
}

// WriteWithVote returns what to write to node i together with its vote: the latest records and, if
// it has a claim, that the claim's restart delay is over. waited is the claim whose delay the
// caller has measured. ok is false if the server must not get its vote, because it has neither a
// seat nor that very claim: the delay of an earlier claim says nothing about the server that a
// later one has evicted.
func (t *SeatTable) WriteWithVote(i int, waited Record) (_ protocol.Swap, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := &t.nodes[i]
	next := Roster{t.latest, n.stored.Own}
	switch s := n.status; {
	case s.Stage == Claiming && s.Record == waited:
		next.Own.DelayOver = true
	case !s.Counts():
		return protocol.Swap{}, false
	}
	return n.swapTo(next), true
}

// swapTo returns the compare-and-set that stores next on the node's server; the zero Swap if it has
// that already, or if next has no record.
func (n *nodeRoster) swapTo(next Roster) protocol.Swap {
	if next.equal(n.stored) || next.Seats.newest().isVacant() {
		return protocol.Swap{}
	}
	return protocol.Swap{From: n.Text, To: next.String()}
}

// claimLocked returns the record with which a node claims the seat in its status. t.mu must be
// held.
func (t *SeatTable) claimLocked(n *nodeRoster, now time.Time) Record {
	r := Record{t.latest[n.status.Seat].nextGeneration(now), n.Run, n.name, entrySuccessor}
	switch {
	case n.status.Stage == TakingVacant:
		// This claim has no delay, so it gets the lowest generation. If it spreads late, it evicts
		// nobody who has waited for the seat.
		r.Generation, r.Entry = 1, EntryFirst
	case n.status.Contends && t.latest[n.status.Seat].Name != n.name:
		// If the rival had this node's name instead, the lists would not differ: the name would
		// have moved and returned, as in a fail-back.
		r.Entry = entryContender
	}
	return r
}

// yieldsLocked returns whether an evicted server leaves the seat alone for now, which it does for a
// term (at least a second) after its rival's claim. Some client may use a replaced master for that
// long, and a claim for it would make its successor wait anew. The claim's time is from another
// client's clock, and so may lie in the future. t.mu must be held.
func (t *SeatTable) yieldsLocked(s SeatStatus, now time.Time) bool {
	age := now.UnixMilli() - t.latest[s.Seat].Generation
	return s.Contends && max(age, -age) < max(t.termLength, time.Second).Milliseconds()
}
