package roster

import (
	"cmp"
	"hash/fnv"
	"slices"
	"time"
)

// This file has the data that each server stores. A keyspace of N nodes has N seats. A server's
// Roster has a Record for each seat, which names the run that has it, and the server's own Claim. A
// run is the life of a server between two restarts or promotions.

// MinSeats is the least number of nodes that has a roster. With fewer, the other nodes are no
// majority, and so cannot witness a claim.
const MinSeats = 3

// ID is the hash of a server's run, or of a node's name. It is 0 for none.
type ID uint64

// IDOf returns the ID of a run or a name, which is never 0. The hash function is part of the stored
// format.
func IDOf[T ~string](text T) ID {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // never fails
	return ID(max(1, h.Sum64()))
}

// Record says who has a seat. The zero value is that of a vacant one.
type Record struct {
	// Generation orders the records of one seat. It is the time of the claim, in milliseconds since
	// 1970, or one more than the previous generation if that is higher. A plain counter would not
	// do: after the other servers have lost their data and begun to count again, a server that
	// returns with an old roster would evict them.
	Generation int64

	Run ID // the run that has the seat
	// Name is the name by which the claiming client knew the node. Clients may spell it
	// differently, so it is only a hint.
	Name  ID
	Entry Entry // how the run came to the seat
}

// Entry is how a server came to its seat.
type Entry uint8

// The values of Entry are stored, and must not change.
const (
	// EntryFirst means that the seat was vacant, or redlock init assigned it: no restart delay
	// applies.
	EntryFirst     Entry = iota + 1
	entrySuccessor       // it has to outlast the locks of an earlier run, known or not
	// The unnamed value is like entrySuccessor; stored rosters may have it for a new address.
	_
	// entryContender is like entrySuccessor, after another address has evicted the server: clients
	// have different lists.
	entryContender
)

func (r Record) isVacant() bool { return r == Record{} }

// compare orders two records of a seat; the greater one is the later. The fields after Generation
// only break ties, so that all clients pick the same winner of two simultaneous claims.
func (r Record) compare(o Record) int {
	return cmp.Or(cmp.Compare(r.Generation, o.Generation), cmp.Compare(r.Run, o.Run), cmp.Compare(r.Entry, o.Entry), cmp.Compare(r.Name, o.Name))
}

// nextGeneration returns the generation for a record that is to replace r.
func (r Record) nextGeneration(now time.Time) int64 { return max(r.Generation+1, now.UnixMilli()) }

// Seats has a record for each seat.
type Seats []Record

// noSeat is the index of no seat.
const noSeat = -1

// merge keeps, for each seat, the later of the records in s and in from. from may be empty.
func (s Seats) merge(from Seats) {
	for k, r := range from {
		if r.compare(s[k]) > 0 {
			s[k] = r
		}
	}
}

// seatOf returns the seat whose record names a run, or noSeat. If several do, it returns the one
// that the run has claimed last.
func (s Seats) seatOf(run ID) int {
	seat := noSeat
	for k, r := range s {
		if run != 0 && r.Run == run && (seat == noSeat || r.compare(s[seat]) > 0) {
			seat = k
		}
	}
	return seat
}

// has returns whether some record names the run.
func (s Seats) has(run ID) bool { return s.seatOf(run) != noSeat }

// newest returns the latest record of all seats. It is vacant only if they all are.
func (s Seats) newest() Record { return slices.MaxFunc(s, Record.compare) }

// count returns for how many seats the function accepts the run. A vacant seat has the run 0.
func (s Seats) count(is func(run ID) bool) (n int) {
	for _, r := range s {
		if is(r.Run) {
			n++
		}
	}
	return n
}

// Claim is the last record that was made for a server. The server keeps it after an eviction, and
// after a restart with its data, so it tells which seat the server used to have.
type Claim struct {
	Record
	Seat int // the index of the claimed seat
	// DelayOver says that the claim's restart delay is over, and the server has the other nodes'
	// fence counters.
	DelayOver bool
}

// Roster is what one server stores. The zero value is that of a server without one.
type Roster struct {
	Seats Seats // the latest records that have reached this server
	Own   Claim
}

func (r Roster) equal(o Roster) bool { return r.Own == o.Own && slices.Equal(r.Seats, o.Seats) }

// Bootstrap returns, by node, the rosters that redlock init writes to servers that have never had a
// lock. Node i gets seat i. stored has the rosters that are there already: the new records are
// later than all of theirs, so that no leftover can evict them.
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
