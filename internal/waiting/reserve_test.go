package waiting

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// A round finds "a" taken by the call for which it was given up, and that begins a longer
// reservation.
func TestOffersOfAKeyThatWasGivenUpBeginNoRound(t *testing.T) {
	// reserving returns a call that waits for "b" and has just begun to reserve "a", and how a node
	// offers it a key.
	reserving := func(p *pool) (c *caller, offer func(node int, key string)) {
		c = p.enter("both", true, "a", "b")
		offer = func(node int, key string) { p.offered(node, protocol.WakeUp{To: c.places[0].Waiter(), Key: key}) }
		for i := range 3 { // once more when it has subscribed, and once for the offers
			for node := 0; i == 2 && node < k; node++ {
				offer(node, "a")
			}
			p.next("both asks")
			c.refused(Refusal{Held: true, Key: 1, Pause: time.Hour})
		}
		return c, offer
	}
	yields := func(p *pool) {
		for node := range n {
			p.next(fmt.Sprintf("node %d: pass on a -@us/1", node))
		}
	}
	servedAtOnce := func(p *pool, c *caller, offer func(int, string)) {
		for node := range k {
			offer(node, "b")
		}
		require.Zero(p.t, p.next("both asks"))
		c.won()
	}

	t.Run("one that came just before", func(t *testing.T) {
		inPool(t, 0, func(t *testing.T, p *pool) {
			c, offer := reserving(p)
			time.Sleep(firstReservation - firstOfferWait/2)
			offer(4, "a")
			yields(p)
			p.quiet(time.Second)
			servedAtOnce(p, c, offer)
		})
	})
	t.Run("those that were on their way", func(t *testing.T) {
		inPool(t, 0, func(t *testing.T, p *pool) {
			c, offer := reserving(p)
			yields(p)
			for node := range n {
				offer(node, "a")
			}
			yields(p) // again, in case that the node has missed it
			p.quiet(time.Second)
			servedAtOnce(p, c, offer)
		})
	})
}
