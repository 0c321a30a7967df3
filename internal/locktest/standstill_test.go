package locktest

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

// A host may run a process only while it serves a request. A dial then takes longer than the
// process runs after its reply.
func TestAProcessThatRunsOnlyDuringItsCallsOutlastsAnOutage(t *testing.T) {
	for _, standstill := range []time.Duration{1500 * time.Millisecond, 7 * time.Second} {
		for _, nodes := range []int{1, 3} {
			runOnPeers(t, fmt.Sprint(nodes, " nodes, ", standstill), nodes, func(t *testing.T, ps Peers) {
				var stops atomic.Int32
				c, clients := new(Clock), ClientOptions(ps)
				for i, o := range clients {
					o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
						before := stops.Load()
						if time.Sleep(2500 * time.Microsecond); stops.Load() != before {
							return nil, context.DeadlineExceeded
						}
						return ps[i].Dial(ctx, network, addr)
					}
				}
				markFounded(t, ps, nil)
				p := fakepool.StartPool(t, New, clients, c, WithLogger(nil))
				request := func() error {
					err := unlocked(p.TryLock(bg, "a"))
					time.Sleep(2 * time.Millisecond)
					stops.Add(1)
					c.Suspend(standstill, ps)
					return err
				}
				require.NoError(t, request())
				ps.refuse()
				require.ErrorIs(t, request(), ErrNoQuorum)
				ps.accept()
				for i := range 12 {
					require.NoError(t, request(), "call %d fails on healthy servers", i)
				}
			})
		}
	}
}

func TestADialThatRanOutDuringAStandstillFailsNoCall(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		markFounded(t, ps, nil)
		z, c := newZone(ps), new(Clock)
		p := fakepool.StartPool(t, New, []*redis.Options{{Addr: ps[0].Name, Dialer: z.dialer(0)}}, c, WithLogger(nil))
		warm(t, p)
		z.move(0, noSuchHost)
		time.Sleep(time.Second)
		runOut := make(chan struct{})
		z.point(0, func(context.Context, string, string) (net.Conn, error) {
			<-runOut
			return nil, context.DeadlineExceeded
		})
		time.Sleep(time.Second)
		z.point(0, delayed(2*defaultNodeTimeout, ps[0].Dial))
		c.Suspend(7*time.Second, ps)
		time.AfterFunc(time.Microsecond, func() { close(runOut) }) // the call notices first
		mustTryLock(t, p, "a")
	})
}

func TestAStandstillJustAfterACallWithoutDNSFailsNoOtherCall(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		markFounded(t, ps, nil)
		w, c := new(uplink), new(Clock)
		node := &redis.Options{Addr: ps[0].Name, Dialer: w.to(ps[0].Dial), DialTimeout: 5100 * time.Millisecond}
		p := fakepool.StartPool(t, New, []*redis.Options{node}, c, WithLogger(nil))
		w.setLookup(time.Hour)
		require.ErrorIs(t, unlocked(p.TryLock(bg, "a")), ErrNoQuorum)
		w.setLookup(time.Millisecond)
		c.Suspend(7*time.Second, ps)
		require.NoError(t, unlocked(p.TryLock(bg, "a")), "the first call has given up before its node")
	})
}

func TestAProcessThatNeverStandsStillFailsAtOnceInAnOutage(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLogger(nil))
		ps.blackHole(true)
		time.Sleep(15 * time.Second)
		for range 100 {
			began := time.Now()
			require.ErrorIs(t, unlocked(p.TryLock(bg, "a")), ErrNoQuorum)
			require.Zero(t, time.Since(began), "a pause between dials is taken for a standstill")
			time.Sleep(1300 * time.Millisecond)
		}
	})
}
