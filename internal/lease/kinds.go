package lease

import (
	"github.com/redlock/redlock/internal/protocol"
)

// Mode is what a lock holds its keys for.
type Mode uint8

const (
	Exclusive Mode = iota
	Shared         // a read lock
	InTransit      // between Handoff and Adopt: no handle, no events, and an unused fencing token
)

// modes has what differs between the modes on the nodes.
var modes = [...]struct {
	tokenMark string // prefix of the owner token, from which the script reads the mode
	acquire   roundKind
	renew     roundKind
}{
	Exclusive: {acquire: acquiring, renew: renewing},
	Shared:    {acquire: acquiring, renew: renewing, tokenMark: protocol.ReaderMark},
	InTransit: {acquire: handingOff, renew: prolonging},
}

// roundKind is what a round is for.
type roundKind uint8

const (
	acquiring      roundKind = iota // takes free keys
	handingOff                      // moves the keys of a held lock to a token in transit
	adopting                        // takes the keys from a token in transit
	following                       // takes free keys, and counts those of a holder, see follow.go
	raising                         // completes an acquire whose nodes answered different fences
	raisingAdopted                  // the same for an adoption, which must not set a missing key
	storingOnce                     // completes an acquire with WithOnce: stores the minimum hold
	toppingUp                       // gives a fixed lease to the nodes that lack it
	renewing                        // moves the deadline, and refills missing keys; may show a loss
	prolonging                      // renews a lock in transit, but not its missing (adopted) keys
	unlocking                       // the first release of Unlock; may show a loss
	releasing                       // any other release
)

// roundKinds has what each kind asks of the nodes.
var roundKinds = [...]struct {
	op     protocol.Op
	partOf protocol.Op // the operation that errors name
	needs  threshold
}{
	acquiring:      {protocol.Acquire, protocol.Acquire, byQuorum},
	handingOff:     {protocol.Handoff, protocol.Acquire, byMajority},
	adopting:       {protocol.Adopt, protocol.Acquire, byMajority},
	following:      {protocol.Follow, protocol.Acquire, byQuorum},
	raising:        {protocol.Renew, protocol.Acquire, byQuorum},
	raisingAdopted: {protocol.Prolong, protocol.Acquire, byMajority},
	storingOnce:    {protocol.Renew, protocol.Acquire, byMajority},
	toppingUp:      {protocol.Acquire, protocol.Acquire, byQuorum},
	renewing:       {protocol.Renew, protocol.Renew, byMajority},
	prolonging:     {protocol.Prolong, protocol.Renew, byMajority},
	unlocking:      {protocol.Unlock, protocol.Release, byQuorum},
	releasing:      {protocol.Release, protocol.Release, byQuorum},
}

// raisesFence returns whether the round counts only nodes that can carry the lock's fence.
func (k roundKind) raisesFence() bool { return k == raising || k == raisingAdopted }

// threshold is how many grants win a round.
type threshold uint8

const (
	byQuorum   threshold = iota // K, see WithQuorum: what a new lock needs
	byMajority                  // enough to keep a lock that exists
)
