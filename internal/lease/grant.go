package lease

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// grant is what one node's answers prove about an acquisition. It answers two questions, and errs
// in opposite directions for them. For the deadline, a node counts only if it has certainly had the
// keys since confirmedAt. For the release, it counts if it may ever have had them.
type grant struct {
	keys        keyState
	everHeld    bool          // the node held our keys at some time
	inDoubt     bool          // a request that may create the keys got no answer, and may yet apply
	seat        protocol.Seat // of the server that has answered last
	unanswered  int32         // requests in flight that may create the keys
	confirmedAt clock.Instant // just before the last confirming or refilling request left, or zero

	server protocol.ServerID // who has answered last
}

// keyState is whether a node holds our keys for a TTL from confirmedAt.
type keyState uint8

const (
	keysUnproven  keyState = iota
	keysRefilled           // held, but set again after a gap: counts only for the margin
	keysConfirmed          // held, and counts for the deadline
)

func (g *grant) holds() bool { return g.keys != keysUnproven }

// mayHold returns whether the node needs a release. A denial does not prove that earlier keys are
// gone: it may concern another of the lock's keys, come from another server, or answer a reader's
// acquire that its own renewal has overtaken.
func (g *grant) mayHold() bool { return g.everHeld || g.inDoubt || g.unanswered > 0 }

// noteSent records the sending of a request that may create the keys.
func (g *grant) noteSent() { g.unanswered++ }

// noteReturned records that a request counted by noteSent is no longer in flight. If it got no
// answer, or was resent, a copy may still be applied.
func (g *grant) noteReturned(answer protocol.Kind, resent bool) {
	g.unanswered--
	g.inDoubt = g.inDoubt || resent || answer == protocol.NoAnswer
}

// note stores the answer to an acquire or a renewal. A grant holds for at least one TTL from start.
// Answers may arrive out of order, so an older confirmation never replaces a newer.
//
// A refill, in which a renewal finds keys missing and sets them again, confirms nothing: another
// client may have had the keys in between. The node counts from its next confirmation.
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
	case protocol.NoVoteOurs:
		// The node may have forgotten another client's lock, so this confirms nothing; but see
		// Round.bridge.
		g.everHeld = true
	case protocol.Denied, protocol.NoVote:
		g.keys = keysUnproven
	default: // an earlier confirmation counts until it expires
	}
}
