package roster

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Presence is what a pool can expect of a node at the moment.
type Presence uint8

// The kinds of presence.
const (
	Unheard Presence = iota // it is being connected
	Silent                  // it is out of reach, or unfit
	Waits
	Votes
)

// Write is a compare-and-set of one server's roster. The zero value changes nothing.
type Write struct{ From, To string }

// Next returns what to write to node i: the records that it lacks, and its claim if it needs one.
func (t *Table) Next(i int, present []Presence, now time.Time) Write {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, allHeard := &t.nodes[i], !slices.Contains(present, Unheard)

	// Fewer nodes could hide a record, or a stranger.
	vote, answer := t.countLocked(present, func(int) bool { return true })
	if n.status.Stage == Unread || present[i] < Waits || vote < t.majority && (!allHeard || answer < t.majority) {
		return Write{}
	}
	next := Roster{slices.Clone(t.view), n.stored.Own}
	if s := n.status; s.Stage == Founding || s.Stage == Unseated {
		claim := t.claimLocked(n, now)

		// A claim evicts the seat's server at once. If its wait cannot begin, it would only cost the other list its quorum.
		futile := claim.Entry == Contender && vote < t.majority && answer < len(t.nodes)
		if futile || s.guessed && !allHeard || t.yieldsLocked(s, now) {
			if n.damage != nil || n.stranger {
				return Write{} // its claim depends on that
			}
		} else {
			next.Seats[s.Seat], next.Own = claim, Claim{Record: claim, Seat: s.Seat}
		}
	}
	return n.write(next)
}

// Serve returns what to write to node i with its vote, after the wait for this record. ok is false if it has lost that claim.
func (t *Table) Serve(i int, waited Record) (_ Write, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := &t.nodes[i]
	next := Roster{t.view, n.stored.Own}
	switch s := n.status; {
	case s.Stage == Claiming && s.Record == waited:
		next.Own.Served = true
	case !s.Counts():
		return Write{}, false
	}
	return n.write(next), true
}

func (n *node) write(next Roster) Write {
	if next.equal(n.stored) || next.Seats.latest().isVacant() {
		return Write{}
	}
	return Write{n.Text, next.String()}
}

// claimLocked returns a node's record for the seat that it should claim. t.mu must be held.
func (t *Table) claimLocked(n *node, now time.Time) Record {
	r := Record{t.view[n.status.Seat].next(now), n.Run, n.name, Successor}
	switch {
	case n.status.Stage == Founding:
		r.Generation, r.Entry = 1, Founder
	case n.status.Contends && t.view[n.status.Seat].Name != n.name: // or else the name has strayed, as in a fail-back
		r.Entry = Contender
	}
	return r
}

// yieldsLocked returns whether an evicted server leaves the seat alone for now. A replaced master may be in use for another term, and must
// not make its successor wait anew. t.mu must be held.
func (t *Table) yieldsLocked(s Status, now time.Time) bool {
	age := now.UnixMilli() - t.view[s.Seat].Generation
	return s.Contends && max(age, -age) < max(t.termLength, time.Second).Milliseconds()
}

// spread is when a node's record was first seen on enough witnesses.
type spread struct {
	record Record
	at     clock.Mono
}

// Progress is how far a claim is known.
type Progress uint8

// The steps of rule 2.
const (
	Spreading Progress = iota
	Spread             // just now: all nodes must be asked whether they are ToReread
	Witnessed          // the wait may begin
)

// Follow returns how far this record of node i is known to the other nodes.
func (t *Table) Follow(i int, r Record, present []Presence, now clock.Mono) Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n := &t.nodes[i]; {
	case n.status.Record != r:
	case n.spread.record == r:
		if t.isWitnessedLocked(i, present, n.spread.at) {
			return Witnessed
		}
	case t.isWitnessedLocked(i, present, 0):
		n.spread = spread{r, now}
		return Spread
	}
	return Spreading
}

// ToReread returns whether a claim waits for a new reading of node i.
func (t *Table) ToReread(i int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.toRereadLocked(i)
}

func (t *Table) toRereadLocked(i int) bool {
	for j := range t.nodes {
		if j != i && t.nodes[i].Asked.Mono < t.nodes[j].spread.at {
			return true
		}
	}
	return false
}

// Refuses says whether node i has refused the last write, as after a failed snapshot. It renews no lock either, so no claim waits for it.
func (t *Table) Refuses(i int, refuses bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nodes[i].refuses = refuses
}

// isWitnessedLocked returns whether enough other nodes have shown node i's record since a monotonic time. t.mu must be held.
func (t *Table) isWitnessedLocked(i int, present []Presence, since clock.Mono) bool {
	s := t.nodes[i].status
	shows := func(j int) bool {
		w := &t.nodes[j]
		return j != i && w.Asked.Mono >= since && w.stored.Seats != nil && w.stored.Seats[s.Seat] == s.Record
	}
	vote, answer := t.countLocked(present, shows)
	_, lack := t.countLocked(present, func(j int) bool { return j != i && !shows(j) && !t.nodes[j].refuses })
	switch {
	case vote >= t.majority:
		return true
	case lack > 0, slices.Contains(present, Unheard):
		return false
	case s.Contends:
		// This is no restart, and the other list's clients may still reach the nodes that we do not.
		return answer+1 == len(t.nodes)
	}
	return answer+1 >= t.majority
}

// countLocked returns how many of the chosen nodes vote, and how many answer. t.mu must be held.
func (t *Table) countLocked(present []Presence, chosen func(j int) bool) (vote, answer int) {
	for j, p := range present {
		if s := t.nodes[j].status; p >= Waits && s.Stage != Unread && chosen(j) {
			if answer++; p == Votes && s.Counts() {
				vote++
			}
		}
	}
	return vote, answer
}
