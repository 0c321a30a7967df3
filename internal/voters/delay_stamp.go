package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// Package stamp lets several processes count one wait together. It reads no clock and sends nothing.
//
// A process may live for less than a wait. So the first one that sees a nonce stamps it with the time of day, and later ones take the
// nonce's age off their wait. integration/model/stamp.go finds a wait that is too short without each of these rules.
//
//  1. A stamp counts for one nonce in one run, see protocol.Watch.
//  2. The clocks are read after the nonce was seen: ours, and those of a majority of the nodes.
//  3. A stamp has our time, and the latest time of that majority.
//  4. The age is measured by our clock, and by the earliest time of a majority. The lesser counts, less MaxSkew.
//
// So one machine's clock shortens no wait, however wrong it is, unless the only node and its clients all run there. The age is taken once;
// from then on the monotonic clock counts.

// MaxSkew is how far sound clocks may be apart.
const maxSkew = 2 * time.Second

// Time is what the clocks show, in microseconds since 1970.
type majorityTime struct {
	earliest, latest int64 // a majority of the nodes shows at least the first, and a majority at most the second
	client           int64
}

// TimeBy combines readings of the clocks; 0 stands for a node that was not read. Any majority will do, so readings beyond one leave out the
// extremes: a wrong clock then delays nobody either. ok is false without a majority.
func majorityTimeOf(nodes []int64, client time.Time) (now majorityTime, ok bool) {
	majority := len(nodes)/2 + 1
	read := slices.DeleteFunc(slices.Sorted(slices.Values(nodes)), func(micros int64) bool { return micros == 0 })
	if len(read) < majority {
		return majorityTime{}, false
	}
	return majorityTime{earliest: read[len(read)-majority], latest: read[majority-1], client: client.UnixMicro()}, true
}

// IsAgreed returns whether further readings would gain next to nothing.
func (now majorityTime) isAgreed() bool { return now.latest-now.earliest <= maxSkew.Microseconds() }

// Stamp returns the stamp for a nonce that was seen before the clocks were read.
func (now majorityTime) stamp() protocol.Stamp {
	return protocol.Stamp{Nodes: now.latest, Client: now.client}
}

// Age returns for how long a nonce has been there at least, by the stored text. ok is false if that is no stamp of w, or one from the future.
func (now majorityTime) age(w protocol.Watch, stored string) (_ time.Duration, ok bool) {
	then, ok := w.Parse(stored)
	skew := maxSkew.Microseconds()
	if !ok || !now.stamp().IsValid() || then.Nodes > now.latest+skew || then.Client > now.client+skew {
		return 0, false
	}
	micros := min(max(0, now.earliest)-then.Nodes, now.client-then.Client)
	return time.Duration(max(0, micros-skew)) * time.Microsecond, true
}

// Readings gathers the nodes' times for one nonce. Make it after the nonce was seen, and add only times that were asked for after that.
type nodeTimes struct {
	micros  []int64  // by node; 0: not read yet
	process []string // the run_id of the server that was read
}

// NewReadings returns empty readings for so many nodes.
func newNodeTimes(nodes int) *nodeTimes {
	return &nodeTimes{make([]int64, nodes), make([]string, nodes)}
}

// Add stores node i's time. A server that has passed from one node's name to another's counts once.
func (r *nodeTimes) add(i int, process string, micros int64) {
	if j := slices.Index(r.process, process); j >= 0 {
		r.micros[j], r.process[j] = 0, ""
	}
	r.micros[i], r.process[i] = micros, process
}

// Has returns whether node i's clock was read.
func (r *nodeTimes) has(i int) bool { return r.micros[i] != 0 }

// Time is TimeBy for these readings.
func (r *nodeTimes) majorityTime(client time.Time) (now majorityTime, ok bool) {
	return majorityTimeOf(r.micros, client)
}
