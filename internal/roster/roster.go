// Package roster decides which server has which of a keyspace's N seats.
//
// While an address is replaced, some clients list A, B, C and others A, B, D. The majorities A, C and B, D share no server, and to its
// clients the empty D looks like C after a restart. So the evidence has to be on A and B: every server stores who has each seat.
//
//  1. A server counts only while the latest record of a seat names its run. A later record evicts it.
//  2. A server without a seat claims one. Its wait begins when the record is on a majority of the other nodes, and was read there again:
//     one of them may have lost it in between. Every quorum with the evicted server includes one of these witnesses.
//  3. A pool reads a node's roster less than a term before each request, and the wait covers that term. When it learns of an eviction,
//     the server's answers count only up to a term after a majority last showed none.
//  4. A pool copies the latest records to every node, at the latest together with that node's vote.
//  5. If too few others vote, the witnesses are all that answer. Otherwise a restart beside a dead node would never heal. A new
//     address looks the same, so we assume that no replacement is begun during a partition. But a server that another address has
//     evicted has not restarted: all nodes have to answer for it then, and it makes no claim until they do.
//  6. A server that votes takes a vacant seat without a wait, so a keyspace gets its first roster without a pause. That record has the
//     lowest generation: if it spreads late, it evicts nobody who has waited.
//
// integration/model/roster.go checks the rules. This package reads no clock and sends nothing; internal/voters takes the steps.
package roster

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"
)

// MinSeats is the least number of nodes that has a roster. With fewer, no majority of other nodes exists.
const MinSeats = 3

// ID is the hash of a server's run, or of a node's name. It is 0 for none.
type ID uint64

// IDOf returns the ID of a run or a name. It is part of the stored format.
func IDOf[T ~string](text T) ID {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // never fails
	return ID(max(1, h.Sum64()))
}

// Record says who has a seat. The zero value is that of a vacant one.
type Record struct {
	// Generation rises with each occupant. It is the time of the claim, in milliseconds since 1970, unless the last one was higher: so a
	// server that returns with old data does not evict those that have lost theirs meanwhile.
	Generation int64
	Run        ID
	Name       ID // by which the claiming client knew the node. Clients may differ in that, so it is only a hint
	Entry      Entry
}

// Entry is how a server came to its seat.
type Entry uint8

// The values are stored.
const (
	EntryFirst     Entry = iota + 1 // the seat was vacant
	entrySuccessor                  // it has waited for the locks of an earlier run, known or not
	_                               // the same; the fourth release stores this for a new address
	entryContender                  // the same, after another address has evicted it: clients have different lists
)

func (r Record) isVacant() bool { return r == Record{} }

func (r Record) compare(o Record) int {
	return cmp.Or(cmp.Compare(r.Generation, o.Generation), cmp.Compare(r.Run, o.Run), cmp.Compare(r.Entry, o.Entry), cmp.Compare(r.Name, o.Name))
}

// next returns the generation of the next occupant.
func (r Record) nextGeneration(now time.Time) int64 { return max(r.Generation+1, now.UnixMilli()) }

// Seats has a record for each seat.
type Seats []Record

// NoSeat is the index of no seat.
const noSeat = -1

// merge takes the later record of each seat. from may be empty.
func (s Seats) merge(from Seats) {
	for k, r := range from {
		if r.compare(s[k]) > 0 {
			s[k] = r
		}
	}
}

// of returns the seat that a run has claimed last.
func (s Seats) seatOf(run ID) int {
	seat := noSeat
	for k, r := range s {
		if run != 0 && r.Run == run && (seat == noSeat || r.compare(s[seat]) > 0) {
			seat = k
		}
	}
	return seat
}

func (s Seats) has(run ID) bool { return s.seatOf(run) != noSeat }

func (s Seats) newest() Record { return slices.MaxFunc(s, Record.compare) }

func (s Seats) count(is func(run ID) bool) (n int) {
	for _, r := range s {
		if is(r.Run) {
			n++
		}
	}
	return n
}

// Claim is the last record that was made for a server. It stays there after an eviction, and after a restart with data.
type Claim struct {
	Record
	Seat      int
	DelayOver bool // its wait is over, and it has the others' fence counters
}

// Roster is what one server stores. The zero value is that of a server without one.
type Roster struct {
	Seats Seats
	Own   Claim
}

func (r Roster) equal(o Roster) bool { return r.Own == o.Own && slices.Equal(r.Seats, o.Seats) }

// Found returns the rosters of servers that have never had a lock, by node. They take the place of the stored ones.
func Bootstrap(names []string, runs []ID, stored []string, now time.Time) []Roster {
	seats, rosters := make(Seats, len(names)), make([]Roster, len(names))
	for _, text := range stored {
		old, _ := Parse(text, len(names))
		seats.merge(old.Seats)
	}
	for i, name := range names {
		seats[i] = Record{seats[i].nextGeneration(now), runs[i], IDOf(name), EntryFirst}
		rosters[i] = Roster{seats, Claim{Record: seats[i], Seat: i}}
	}
	return rosters
}
