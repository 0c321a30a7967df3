package waiting

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestAfterASplitVoteACallForSeveralKeysInsistsForAWhile(t *testing.T) {
	const contended = 10 * time.Millisecond
	inPool(t, 0, func(t *testing.T, p *pool) {
		c := p.enter("both", false, "a", "b")
		waitsForB := Refusal{Held: true, Key: 1, Pause: time.Hour}
		p.next("both asks")
		c.contended = contended
		c.refused(waitsForB)
		p.next("both asks") // it has subscribed
		require.True(t, c.places[1].IsFair())
		c.refused(waitsForB)

		p.offered(2, protocol.WakeUp{To: c.places[0].Waiter(), Key: "a"})
		require.Equal(t, contended, p.next("node 0: pass on a -@us/1"), "it keeps the offer, and then leaves the queues of that key")
		for node := 1; node < n; node++ {
			p.next(fmt.Sprintf("node %d: pass on a -@us/1", node))
		}
		p.offered(3, protocol.WakeUp{To: c.places[0].Waiter(), Key: "a", Probe: true})
		p.next("node 3: pass on a -@us/1")

		for node := range k {
			p.offered(node, protocol.WakeUp{To: c.places[0].Waiter(), Key: "b"})
		}
		require.Zero(t, p.next("both asks"))
		require.False(t, c.places[2].IsFair(), "others get no time to take the key")
		c.won()
	})
}

func TestACallInsistsAgainOnlyAfterAPauseOfHalfAsLong(t *testing.T) {
	const lasts = 10 * time.Millisecond
	for name, test := range map[string]struct {
		round, pause time.Duration
		insists      bool
	}{
		"just before its end":             {0, lasts/2 - 1, false},
		"at its end":                      {0, lasts / 2, true},
		"a slow round does not use it up": {2 * lasts, lasts/2 - 1, false},
		"at its end after a slow round":   {2 * lasts, lasts / 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			inPool(t, 0, func(t *testing.T, p *pool) {
				c := p.enter("both", false, "a", "b")
				waitsForB := Refusal{Held: true, Key: 1, Pause: time.Hour}
				p.next("both asks")
				c.contended = lasts
				c.refused(waitsForB)
				p.next("both asks") // it has subscribed
				p.quiet(test.round)
				c.refused(waitsForB)
				for node := range n {
					p.next(fmt.Sprintf("node %d: pass on a -@us/1", node))
				}

				p.quiet(test.pause)
				for node := range k {
					p.offered(node, protocol.WakeUp{To: c.places[0].Waiter(), Key: "b"})
				}
				require.Zero(t, p.next("both asks"))
				require.Equal(t, test.insists, c.places[2].IsFair(), "whether it insists again")
				c.won()
			})
		})
	}
}
