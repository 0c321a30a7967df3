package roster

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Presence is what a pool can expect of a node at the moment.
type Presence uint8

// The kinds of presence.
const (
	Connecting  Presence = iota // it is being connected
	Unavailable                 // it is out of reach, or unfit
	Waiting
	Voting
)

// Next returns what to write to node i: the records that it lacks, and its claim if it needs one.
func (t *SeatTable) NextWrite(i int, present []Presence, now time.Time) protocol.Swap {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, allHeard := &t.nodes[i], !slices.Contains(present, Connecting)

	// Fewer nodes could hide a record, or a stranger.
	vote, answer := t.countLocked(present, func(int) bool { return true })
	if n.status.Stage == Unread || present[i] < Waiting || vote < t.majority && (!allHeard || answer < t.majority) {
		return protocol.Swap{}
	}
	next := Roster{slices.Clone(t.latest), n.stored.Own}
	if s := n.status; s.Stage == TakingVacant || s.Stage == Unseated {
		claim := t.claimLocked(n, now)

		// A claim evicts the seat's server at once. If its wait cannot begin, it would only cost the other list its quorum.
		futile := claim.Entry == entryContender && vote < t.majority && answer < len(t.nodes)
		if futile || s.guessed && !allHeard || t.yieldsLocked(s, now) {
			if n.damage != nil || n.foreign {
				return protocol.Swap{} // its claim depends on that
			}
		} else {
			next.Seats[s.Seat], next.Own = claim, Claim{Record: claim, Seat: s.Seat}
		}
	}
	return n.swapTo(next)
}

// Serve returns what to write to node i with its vote, after the wait for this record. ok is false if it has lost that claim.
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

func (n *nodeRoster) swapTo(next Roster) protocol.Swap {
	if next.equal(n.stored) || next.Seats.newest().isVacant() {
		return protocol.Swap{}
	}
	return protocol.Swap{From: n.Text, To: next.String()}
}

// claimLocked returns a node's record for the seat that it should claim. t.mu must be held.
func (t *SeatTable) claimLocked(n *nodeRoster, now time.Time) Record {
	r := Record{t.latest[n.status.Seat].nextGeneration(now), n.Run, n.name, entrySuccessor}
	switch {
	case n.status.Stage == TakingVacant:
		r.Generation, r.Entry = 1, EntryFirst
	case n.status.Contends && t.latest[n.status.Seat].Name != n.name: // or else the name has strayed, as in a fail-back
		r.Entry = entryContender
	}
	return r
}

// yieldsLocked returns whether an evicted server leaves the seat alone for now. A replaced master may be in use for another term, and must
// not make its successor wait anew. t.mu must be held.
func (t *SeatTable) yieldsLocked(s SeatStatus, now time.Time) bool {
	age := now.UnixMilli() - t.latest[s.Seat].Generation
	return s.Contends && max(age, -age) < max(t.termLength, time.Second).Milliseconds()
}

// spread is when a node's record was first seen on enough witnesses.
type storedClaim struct {
	record Record
	at     clock.Mono
}

// Progress is how far a claim is known.
type ClaimProgress uint8

// The steps of rule 2.
const (
	ClaimPending   ClaimProgress = iota
	ClaimStored                  // just now: all nodes must be asked whether they are ToReread
	ClaimWitnessed               // the wait may begin
)

// Follow returns how far this record of node i is known to the other nodes.
func (t *SeatTable) CheckClaim(i int, r Record, present []Presence, now clock.Mono) ClaimProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n := &t.nodes[i]; {
	case n.status.Record != r:
	case n.claimStored.record == r:
		if t.isWitnessedLocked(i, present, n.claimStored.at) {
			return ClaimWitnessed
		}
	case t.isWitnessedLocked(i, present, 0):
		n.claimStored = storedClaim{r, now}
		return ClaimStored
	}
	return ClaimPending
}

// ToReread returns whether a claim waits for a new reading of node i.
func (t *SeatTable) NeedsReread(i int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.needsRereadLocked(i)
}

func (t *SeatTable) needsRereadLocked(i int) bool {
	for j := range t.nodes {
		if j != i && t.nodes[i].Asked.Mono < t.nodes[j].claimStored.at {
			return true
		}
	}
	return false
}

// Refuses says whether node i has refused the last write, as after a failed snapshot. It renews no lock either, so no claim waits for it.
func (t *SeatTable) SetRefusesWrites(i int, refuses bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nodes[i].refusesWrites = refuses
}

// isWitnessedLocked returns whether enough other nodes have shown node i's record since a monotonic time. t.mu must be held.
func (t *SeatTable) isWitnessedLocked(i int, present []Presence, since clock.Mono) bool {
	s := t.nodes[i].status
	shows := func(j int) bool {
		w := &t.nodes[j]
		return j != i && w.Asked.Mono >= since && w.stored.Seats != nil && w.stored.Seats[s.Seat] == s.Record
	}
	vote, answer := t.countLocked(present, shows)
	_, lack := t.countLocked(present, func(j int) bool { return j != i && !shows(j) && !t.nodes[j].refusesWrites })
	switch {
	case vote >= t.majority:
		return true
	case lack > 0, slices.Contains(present, Connecting):
		return false
	case s.Contends:
		// This is no restart, and the other list's clients may still reach the nodes that we do not.
		return answer+1 == len(t.nodes)
	}
	return answer+1 >= t.majority
}

// countLocked returns how many of the chosen nodes vote, and how many answer. t.mu must be held.
func (t *SeatTable) countLocked(present []Presence, chosen func(j int) bool) (vote, answer int) {
	for j, p := range present {
		if s := t.nodes[j].status; p >= Waiting && s.Stage != Unread && chosen(j) {
			if answer++; p == Voting && s.Counts() {
				vote++
			}
		}
	}
	return vote, answer
}
