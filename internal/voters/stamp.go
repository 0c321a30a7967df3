package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// A process may live for less than a wait. So the first one that sees a nonce stamps it with the time of day, and later ones take the
// nonce's age off their wait. internal/model/stamp.go finds a wait that is too short without each of these rules.
//
//  1. A stamp counts for one nonce in one run, see protocol.Watch.
//  2. The clocks are read after the nonce was seen: ours, and those of a majority of the nodes.
//  3. A stamp has our time, and the latest time of that majority.
//  4. The age is measured by our clock, and by the earliest time of a majority. The lesser counts, less maxSkew.
//
// So one machine's clock shortens no wait, however wrong it is, unless the only node and its clients all run there. The age is taken once;
// from then on the monotonic clock counts. This file has the arithmetic, and dating.go the steps.

// maxSkew is how far sound clocks may be apart.
const maxSkew = 2 * time.Second

// timeOfDay is what the clocks show, in microseconds since 1970.
type timeOfDay struct {
	earliest, latest int64 // a majority of the nodes shows at least the first, and a majority at most the second
	client           int64
}

// timeBy combines readings of the clocks; 0 stands for a node that was not read. Any majority will do, so readings beyond one leave out the
// extremes: a wrong clock then delays nobody either. ok is false without a majority.
func timeBy(nodes []int64, client time.Time) (now timeOfDay, ok bool) {
	majority := len(nodes)/2 + 1
	read := slices.DeleteFunc(slices.Sorted(slices.Values(nodes)), func(micros int64) bool { return micros == 0 })
	if len(read) < majority {
		return timeOfDay{}, false
	}
	return timeOfDay{earliest: read[len(read)-majority], latest: read[majority-1], client: client.UnixMicro()}, true
}

// isAgreed returns whether further readings would gain next to nothing.
func (now timeOfDay) isAgreed() bool { return now.latest-now.earliest <= maxSkew.Microseconds() }

func (now timeOfDay) stamp() protocol.Stamp {
	return protocol.Stamp{Nodes: now.latest, Client: now.client}
}

// age returns for how long a nonce has been there at least, by the stored text. ok is false if that is no stamp of w, or one from the future.
func (now timeOfDay) age(w protocol.Watch, stored string) (_ time.Duration, ok bool) {
	then, ok := w.Parse(stored)
	skew := maxSkew.Microseconds()
	if !ok || !now.stamp().IsValid() || then.Nodes > now.latest+skew || then.Client > now.client+skew {
		return 0, false
	}
	micros := min(max(0, now.earliest)-then.Nodes, now.client-then.Client)
	return time.Duration(max(0, micros-skew)) * time.Microsecond, true
}
