package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// A stamp lets several processes count one restart delay together. The first process that sees a
// nonce stores the time of day beside it, and later ones take the stamp's age off their delay. This
// file has the arithmetic; it reads no clock and sends nothing.
//
// This is part of rule 4 (docs/safety.md). Times of day can be wrong: a clock that is late when the
// stamp is written, or ahead when it is read, would end the delay while a forgotten lock is still
// held. So no single clock is trusted:
//
//   - A stamp counts for one nonce in one run, see protocol.Watch.
//   - The clocks are read after the nonce was seen: ours, and those of a majority of the nodes.
//   - A stamp has our time, and the latest time of that majority.
//   - Its age is measured twice: by our clock, and by the earliest time of a majority. The lesser
//     age counts, less maxSkew.
//
// So one machine's clock shortens no delay, however wrong it is, unless the only node and its
// clients all run there. The age is taken once; from then on the monotonic clock counts.
// integration/model/stamp.go finds a delay that is too short without each of these conditions.

// maxSkew is how far sound clocks may be apart (assumption 4 of docs/safety.md).
const maxSkew = 2 * time.Second

// majorityTime is the time of day by a majority of the nodes, and by this client, in microseconds
// since 1970.
type majorityTime struct {
	earliest int64 // a majority of the nodes shows at least this
	latest   int64 // a majority of the nodes shows at most this
	client   int64
}

// majorityTimeOf combines readings of the nodes' clocks, in microseconds; 0 stands for a node that
// was not read. Any majority will do, so readings beyond one leave out the extremes: a wrong clock
// then delays nobody either. ok is false without a majority.
func majorityTimeOf(nodes []int64, client time.Time) (now majorityTime, ok bool) {
	majority := len(nodes)/2 + 1
	read := slices.DeleteFunc(slices.Sorted(slices.Values(nodes)), func(micros int64) bool { return micros == 0 })
	if len(read) < majority {
		return majorityTime{}, false
	}
	// read is sorted. A majority of it lies at or after the first of these two, and a majority at
	// or before the second.
	return majorityTime{earliest: read[len(read)-majority], latest: read[majority-1], client: client.UnixMicro()}, true
}

// isAgreed returns whether the nodes' clocks are so close that further readings would gain next to
// nothing.
func (now majorityTime) isAgreed() bool { return now.latest-now.earliest <= maxSkew.Microseconds() }

// stamp returns the stamp for a nonce that was seen before the clocks were read.
func (now majorityTime) stamp() protocol.Stamp {
	return protocol.Stamp{Nodes: now.latest, Client: now.client}
}

// age returns for how long a nonce or claim has been there at least, by the text of its stored
// stamp. ok is false if that is no stamp of w, or one from the future: then it gives no credit, and
// should be replaced.
func (now majorityTime) age(w protocol.Watch, stored string) (_ time.Duration, ok bool) {
	then, ok := w.Parse(stored)
	skew := maxSkew.Microseconds()
	// A stamp that lies ahead of the clocks by more than the skew was written by a wrong clock, or
	// is being read by one.
	if !ok || !now.stamp().IsValid() || then.Nodes > now.latest+skew || then.Client > now.client+skew {
		return 0, false
	}
	micros := min(max(0, now.earliest)-then.Nodes, now.client-then.Client)
	return time.Duration(max(0, micros-skew)) * time.Microsecond, true
}

// nodeTimes gathers the nodes' times for one nonce or claim. Make it after that was seen, and add
// only times that were asked for afterwards.
type nodeTimes struct {
	micros  []int64  // by node; 0: not read yet
	process []string // by node: the run_id of the server that was read
}

// newNodeTimes returns an empty collection for so many nodes.
func newNodeTimes(nodes int) *nodeTimes {
	return &nodeTimes{make([]int64, nodes), make([]string, nodes)}
}

// add stores node i's time, as read from the server with this run_id. A server that has passed from
// one node's name to another's counts once, or else its clock alone could make a majority.
func (r *nodeTimes) add(i int, process string, micros int64) {
	if j := slices.Index(r.process, process); j >= 0 {
		r.micros[j], r.process[j] = 0, ""
	}
	r.micros[i], r.process[i] = micros, process
}

// has returns whether node i's clock was read.
func (r *nodeTimes) has(i int) bool { return r.micros[i] != 0 }

// majorityTime combines the times so far with the client's. ok is false without a majority.
func (r *nodeTimes) majorityTime(client time.Time) (now majorityTime, ok bool) {
	return majorityTimeOf(r.micros, client)
}
