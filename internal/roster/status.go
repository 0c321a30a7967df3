package roster

import "slices"

// Rule 6 (docs/safety.md): a server that has been replaced may not know that, and would go on
// granting locks beside its successor. So a server counts only while the latest record of some
// seat, among all that the pool has read, names its present run. The successor's claim is a later
// record, and evicts it. This file derives each server's status from those latest records and from
// the claim that the server stores.

// SeatStatus is how far a server is from its seat.
type SeatStatus struct {
	Stage  Stage
	Seat   int    // the seat that it has, or would claim
	Record Record // the latest record that names it; zero if none does
	// Contends says that a server that this pool does not list has evicted it, and it has not got
	// its seat back yet.
	Contends bool
	Damage   error // why its roster cannot be read; nil if it can

	// guessed says that Seat is one of several occupied seats that could be its own, so it may be
	// that of a node that has not answered.
	guessed bool
}

// Stage is a step on the way to a seat.
//
//	Unseated --claim--> Claiming --(restart delay)--> Seated <--claim-- TakingVacant
//	    ^------------------+----------eviction-----------+
type Stage uint8

// The stages. Their order matters to Counts.
const (
	Unread       Stage = iota // the pool has no reading of its present run
	Unseated                  // it needs a claim
	Claiming                  // it stores its claim, whose restart delay is not over
	TakingVacant              // it votes, and will take a vacant seat without a delay
	Seated                    // the seat is its own
)

// Counts returns whether the roster lets the server vote.
func (s SeatStatus) Counts() bool { return s.Stage >= TakingVacant }

// statusOf derives node i's status from the latest records. t.mu must be held, as for all methods
// in this file.
func (t *SeatTable) statusOf(i int) SeatStatus {
	n := &t.nodes[i]
	own := n.stored.Own
	if n.Run == 0 {
		return SeatStatus{}
	}

	// 1. A latest record names its run. Unless the seat was vacant, only the server's own copy of
	// the claim tells whether its delay is over.
	if k := t.latest.seatOf(n.Run); k != noSeat {
		r := t.latest[k]
		s, stored := SeatStatus{Seat: k, Record: r, Damage: n.damage}, own.Seat == k && own.Record == r
		switch {
		case r.Entry == EntryFirst && n.damage == nil, stored && own.DelayOver:
			s.Stage = Seated
		case stored:
			s.Stage, s.Contends = Claiming, r.Entry == entryContender
		default: // the server has lost its claim, or our reading of it is older than the claim
			s.Stage, s.Contends = Unseated, r.Entry == entryContender && own.Run == n.Run
		}
		return s
	}

	// 2. None does. If the server stores a claim of its present run, then the record rival has
	// evicted it.
	claimed, rival := own.Run == n.Run, t.latest[own.Seat]

	// A server that votes may take a vacant seat without a delay, unless its roster is damaged, and
	// so may hide an eviction. If it was evicted, it must have had its seat, and lost it to another
	// first occupant or to one of our own nodes: neither of these is a replacement.
	hadSeat := own.Entry == EntryFirst || own.DelayOver
	replaced := rival.Entry > EntryFirst && !t.isListed(rival.Run)
	mayTakeVacant := n.Votes && n.damage == nil && (!claimed || hadSeat && !replaced)
	s := SeatStatus{Stage: Unseated, Damage: n.damage}
	if s.Seat, s.guessed = t.chooseSeat(i, mayTakeVacant); mayTakeVacant && t.latest[s.Seat].isVacant() {
		s.Stage = TakingVacant
	} else {
		// An evicted server contends if it was doing so already, or if its rival is in another
		// list: neither one of our nodes, nor the run to which this node's name has led before. The
		// claim in a foreign roster says nothing about our seats.
		ofOtherList := !n.foreign && !t.isListed(rival.Run) && rival.Run != n.formerRun
		s.Contends = claimed && (own.Entry == entryContender && !own.DelayOver || ofOtherList)
	}
	return s
}

// chooseSeat returns the seat that node i should claim: one that no other of our nodes has. Any
// such seat is safe, but the wrong one evicts a node that is only out of reach, which then has to
// wait as well. So hints narrow the choice, the best one first. vacantFirst is for a server that
// may take a vacant seat without a delay. guessed is true if the hints have left several occupied
// seats.
func (t *SeatTable) chooseSeat(i int, vacantFirst bool) (seat int, guessed bool) {
	n := &t.nodes[i]
	var free []int
	for k, r := range t.latest {
		if !t.isListed(r.Run) || t.latest.seatOf(r.Run) != k {
			free = append(free, k)
		}
	}
	// A hint that fits none of the remaining seats is ignored.
	narrow := func(hint func(k int) bool) {
		if slices.ContainsFunc(free, hint) {
			free = slices.DeleteFunc(free, func(k int) bool { return !hint(k) })
		}
	}
	isVacant := func(k int) bool { return t.latest[k].isVacant() }
	if vacantFirst {
		narrow(isVacant)
	}
	// Prefer the seat that it had before.
	narrow(func(k int) bool { return n.stored.Own.Run != 0 && !n.foreign && k == n.stored.Own.Seat })
	// Then prefer one that was claimed under its name.
	narrow(func(k int) bool { return t.latest[k].Name == n.name })
	// Then prefer one that was not claimed under another node's name.
	narrow(func(k int) bool { return !t.hasOurName(t.latest[k]) })
	// Then prefer that of its name's previous run.
	narrow(func(k int) bool { return k == t.latest.seatOf(n.formerRun) })
	narrow(isVacant)
	guessed = len(free) > 1 && !isVacant(free[0])
	narrow(func(k int) bool { return k == i })
	return free[0], guessed
}

// hasOurName returns whether a record was made under the name of one of this pool's nodes.
func (t *SeatTable) hasOurName(r Record) bool {
	return slices.ContainsFunc(t.nodes, func(n nodeRoster) bool { return n.name == r.Name })
}
