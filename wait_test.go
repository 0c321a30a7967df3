package redlock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

func TestAMultiLockInsistsForFourRoundTripsWithinBounds(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ trip, timeout, want time.Duration }{
		"near nodes":                       {0, 250 * ms, 8 * ms},
		"distant nodes":                    {40 * ms, 250 * ms, 160 * ms},
		"a trip beyond the node's timeout": {40 * ms, 10 * ms, 40 * ms}, // as after a pause of the process
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ps := fakepool.NewPeers(t, 3)
				p := testPool(t, ps, WithFailover(0))
				l, err := p.Lock(bg, "a")
				require.NoError(t, err)
				time.Sleep(time.Second)
				for _, x := range ps {
					x.Do(func() { x.Delay = c.trip })
				}
				require.NoError(t, l.Extend(bg))
				time.Sleep(time.Second)
				q := p.quorum
				require.Equal(t, c.trip, q.roundTrip())

				terms, _, err := p.opts.settings(nil)
				require.NoError(t, err)
				terms.nodeTimeout = c.timeout
				r := q.newRound(acquiring, newAcquisition(&request{settings: &terms, names: names{"b", "lock:b"}}, "token", 3), terms.ttl)
				r.start = q.clock.Now()
				r.cast(0, protocol.Answer{Kind: protocol.Granted})
				for i := 1; i < 3; i++ {
					r.cast(i, protocol.Answer{Kind: protocol.Denied, Owner: token.New(q.fences.Time(r.start.Mono), "")})
				}
				w := &waiter{q: q, lost: r}
				require.Equal(t, c.want, w.Contended(), "how long it insists")
				require.Zero(t, w.Contended(), "a rival that stays is a holder")
			})
		})
	}
}
