package roster

import "slices"

// Status is how far a server is from its seat.
type SeatStatus struct {
	Stage    Stage
	Seat     int    // that it has, or would claim
	Record   Record // its own, from Claiming on
	Contends bool   // it was evicted by a server that we do not list, and has not got its seat back yet
	Damage   error  // why its roster cannot be read

	guessed bool // a node that has not answered may have that seat
}

// Stage is a step on the way to a seat.
//
//	Unseated --claim--> Claiming --(wait)--> Seated <--claim-- Founding
//	    ^------------------+------eviction------+
type Stage uint8

// The stages.
const (
	Unread   Stage = iota
	Unseated       // another run has the seat
	Claiming
	TakingVacant // the seat is vacant
	Seated
)

// Counts returns whether the roster lets the server vote.
func (s SeatStatus) Counts() bool { return s.Stage >= TakingVacant }

// statusOf derives node i's status from the view. t.mu must be held, as for all methods in this file.
func (t *SeatTable) statusOf(i int) SeatStatus {
	n := &t.nodes[i]
	own := n.stored.Own
	if n.Run == 0 {
		return SeatStatus{}
	}

	// 1. A record names its run.
	if k := t.latest.seatOf(n.Run); k != noSeat {
		r := t.latest[k]
		s, stored := SeatStatus{Seat: k, Record: r, Damage: n.damage}, own.Seat == k && own.Record == r
		switch {
		case r.Entry == EntryFirst && n.damage == nil, stored && own.DelayOver:
			s.Stage = Seated
		case stored:
			s.Stage, s.Contends = Claiming, r.Entry == entryContender
		default: // it has lost its claim, or our reading is older than that
			s.Stage, s.Contends = Unseated, r.Entry == entryContender && own.Run == n.Run
		}
		return s
	}

	// 2. None does. Founders that have chosen the same seat do not evict each other, as long as one is vacant.
	claimed, rival := own.Run == n.Run, t.latest[own.Seat]
	mayTakeVacant := n.Votes && n.damage == nil && (!claimed || (own.Entry == EntryFirst || own.DelayOver) && (rival.Entry <= EntryFirst || t.isListed(rival.Run)))
	s := SeatStatus{Stage: Unseated, Damage: n.damage}
	if s.Seat, s.guessed = t.chooseSeat(i, mayTakeVacant); mayTakeVacant && t.latest[s.Seat].isVacant() {
		s.Stage = TakingVacant
	} else {
		s.Contends = claimed && (own.Entry == entryContender && !own.DelayOver || !n.foreign && !t.isListed(rival.Run) && rival.Run != n.formerRun)
	}
	return s
}

// choose returns the seat that node i should claim: one that no other of our nodes has. Any such seat is safe, but the wrong one evicts a
// node that is only out of reach. So hints narrow the choice, the best one first.
func (t *SeatTable) chooseSeat(i int, vacantFirst bool) (seat int, guessed bool) {
	n := &t.nodes[i]
	var free []int
	for k, r := range t.latest {
		if !t.isListed(r.Run) || t.latest.seatOf(r.Run) != k {
			free = append(free, k)
		}
	}
	narrow := func(hint func(k int) bool) {
		if slices.ContainsFunc(free, hint) {
			free = slices.DeleteFunc(free, func(k int) bool { return !hint(k) })
		}
	}
	isVacant := func(k int) bool { return t.latest[k].isVacant() }
	if vacantFirst {
		narrow(isVacant)
	}
	narrow(func(k int) bool { return n.stored.Own.Run != 0 && !n.foreign && k == n.stored.Own.Seat })
	narrow(func(k int) bool { return t.latest[k].Name == n.name })
	narrow(func(k int) bool { return !t.hasOurName(t.latest[k]) })
	narrow(func(k int) bool { return k == t.latest.seatOf(n.formerRun) })
	narrow(isVacant)
	guessed = len(free) > 1 && !isVacant(free[0])
	narrow(func(k int) bool { return k == i })
	return free[0], guessed
}

// hasOurName returns whether a record was made for a node that we know by the same name.
func (t *SeatTable) hasOurName(r Record) bool {
	return slices.ContainsFunc(t.nodes, func(n nodeRoster) bool { return n.name == r.Name })
}
