package lease

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// grant is what one node's answers prove about an acquisition. It answers two questions, and errs in opposite directions for them. For the
// deadline, a node counts only if it has certainly had the keys since confirmedAt. For the release, it counts if it may ever have had them.
type grant struct {
	keys        keyState
	everHeld    bool          // it held our keys at some time
	inDoubt     bool          // a request that may create them was never answered, and may still be applied
	seat        protocol.Seat // of the server that has answered last
	unanswered  int32         // such requests that are under way
	confirmedAt clock.Instant // read before the request left that confirmed the keys, or set them again; zero: none did

	server protocol.ServerID // who has answered last
}

// keyState is whether a node holds our keys for a TTL from confirmedAt.
type keyState uint8

const (
	keysUnproven  keyState = iota
	keysRefilled           // it does, but had forgotten them: that counts for the margin only
	keysConfirmed          // it does, and that counts for the deadline
)

func (g *grant) holds() bool { return g.keys != keysUnproven }

// mayHold returns whether the node needs a release. No refusal rules out keys that it once had: it may concern another of them, come from
// another server, or deny a reader's acquire that its own renewal has overtaken.
func (g *grant) mayHold() bool { return g.everHeld || g.inDoubt || g.unanswered > 0 }

// noteSent notes that a request that may create the keys is leaving.
func (g *grant) noteSent() { g.unanswered++ }

// noteReturned notes that such a request is no longer under way. Without an answer, or with one for its second copy only, it may still be
// applied.
func (g *grant) noteReturned(answer protocol.Kind, resent bool) {
	g.unanswered--
	g.inDoubt = g.inDoubt || resent || answer == protocol.NoAnswer
}

// note stores the answer to an acquire or a renewal. A grant holds for at least one TTL from start. Answers may arrive out of order, so an
// older confirmation does not replace a newer one.
//
// A node that had lost the keys and has set them again confirms nothing yet: another client may have had them there in between. It counts
// from its next confirmation.
func (g *grant) note(answer protocol.Kind, start clock.Instant) {
	switch answer {
	case protocol.Granted:
		if !g.holds() || g.confirmedAt.Mono <= start.Mono {
			g.keys, g.confirmedAt = keysConfirmed, start
		}
		g.everHeld = true
	case protocol.Refilled:
		g.keys, g.confirmedAt = keysRefilled, start
		g.everHeld = true
	case protocol.NoVoteOurs: // it may have forgotten another client's lock, so this confirms nothing; but see Round.bridge
		g.everHeld = true
	case protocol.Denied, protocol.NoVote:
		g.keys = keysUnproven
	default: // what the node holds from before counts until it expires
	}
}
