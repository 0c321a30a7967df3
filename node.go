package redlock

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// grant is what one node's answers prove about a lease.
type grant struct {
	keys        keyState
	mayHold     bool          // a request that may create the keys was sent, and no later answer rules out that they are there
	everHeld    bool          // it held our keys at some time
	inDoubt     bool          // such a request was never answered, and may still be applied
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

// noteSent notes that a request that may create the keys is leaving.
func (g *grant) noteSent() {
	g.mayHold = true
	g.unanswered++
}

// noteReturned notes that such a request is no longer under way. Without an answer, or with one for its second copy only, it may still be
// applied.
func (g *grant) noteReturned(answer protocol.Kind, resent bool) {
	g.unanswered--
	g.inDoubt = g.inDoubt || resent || answer == protocol.NoAnswer
}

// note stores the answer to an acquire or a renewal of so many keys. A grant holds for at least one TTL from start.
func (g *grant) note(answer protocol.Kind, start clock.Instant, keys int) {
	mayBeWritten := g.inDoubt || g.unanswered > 0
	switch answer {
	case protocol.Granted:
		if !g.holds() || g.confirmedAt.Mono <= start.Mono {
			g.keys, g.confirmedAt = keysConfirmed, start
		}
		g.mayHold, g.everHeld = true, true
	case protocol.Refilled:
		g.keys, g.confirmedAt = keysRefilled, start
		g.mayHold, g.everHeld = true, true
	case protocol.NoVoteOurs: // it may have forgotten another client's lock, so this confirms nothing; but see round.bridge
		g.mayHold, g.everHeld = true, true
	case protocol.Denied: // one key is another's; others that it took before may still be ours
		g.keys, g.mayHold = keysUnproven, mayBeWritten || g.everHeld && keys > 1
	case protocol.NoVote: // what it was given before is still there
		g.keys, g.mayHold = keysUnproven, mayBeWritten || g.everHeld
	default: // what the node holds from before counts until it expires
	}
}
