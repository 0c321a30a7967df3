package locktest

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

func TestTheFirstTryLockWaitsForConnectionsThatTakeTheirTime(t *testing.T) {
	for name, c := range map[string]struct {
		away    time.Duration // there and back
		options func(x *peer.Faulty) redis.Options
	}{
		"nodes 160 ms away": {160 * time.Millisecond, func(x *peer.Faulty) redis.Options {
			return redis.Options{Dialer: slowDialer(x, 160*time.Millisecond)}
		}},
		"TLS at 100 ms": {100 * time.Millisecond, func(x *peer.Faulty) redis.Options {
			return redis.Options{Dialer: slowDialer(x, 300*time.Millisecond)}
		}},
		"a name whose first address is dead": {0, func(x *peer.Faulty) redis.Options {
			return redis.Options{Dialer: slowDialer(x, 2500*time.Millisecond)}
		}},
		"credentials that take half a second": {0, func(*peer.Faulty) redis.Options {
			return redis.Options{CredentialsProviderContext: func(ctx context.Context) (string, string, error) {
				time.Sleep(time.Second / 2)
				return "joe", "secret", ctx.Err()
			}}
		}},
		"credentials of the older kind": {0, func(*peer.Faulty) redis.Options {
			return redis.Options{CredentialsProvider: func() (string, string) {
				time.Sleep(time.Second / 2)
				return "joe", "secret"
			}}
		}},
	} {
		runOnPeers(t, name, 5, func(t *testing.T, ps Peers) {
			ps.delay(c.away)
			p := dialedBy(t, ps, func(i int) redis.Options { return c.options(ps[i]) })
			for range 3 {
				l := mustTryLock(t, p, "a")
				require.NoError(t, l.Unlock(bg))
			}
			for _, n := range p.Stats().Nodes {
				require.Zero(t, n.Timeouts)
				require.Zero(t, n.Reconnects)
			}
		})
	}
}

func TestAMajorityThatHangsInConnectingEndsWithTheDialTimeoutOrTheCtx(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := dialedBy(t, ps, func(i int) redis.Options {
			return redis.Options{Dialer: slowDialer(ps[i], time.Hour), DialTimeout: 3 * time.Second}
		})
		start := time.Now()
		ctx := timeout(t, time.Second)
		_, err := p.TryLock(ctx, "a")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(start))
		requireNoQuorum(t, p, "a")
		require.InDelta(t, 3, time.Since(start).Seconds(), 0.3)
		start = time.Now()
		requireNoQuorum(t, p, "a")
		require.Zero(t, time.Since(start), "known by now")
	})
}

func TestNodesThatCannotMakeUpAQuorumAreWaitedForANodeTimeout(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		ps[:3].refuse()
		p := dialedBy(t, ps, func(i int) redis.Options {
			if i == 4 {
				return redis.Options{Dialer: slowDialer(ps[i], time.Hour)}
			}
			return redis.Options{}
		})
		start := time.Now()
		requireNoQuorum(t, p, "a")
		require.LessOrEqual(t, time.Since(start), 250*time.Millisecond)
	})
}

// However long the dial timeout, a node is back soon after the network is: what was sent before
// that may be lost.
func TestANodeIsBackWhenTheNetworkIs(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		var outage atomic.Bool
		p := dialedBy(t, ps, func(i int) redis.Options {
			return redis.Options{DialTimeout: time.Hour, Dialer: duringOutage(&outage, ps[i].Dial)(i).Dialer}
		})
		warm(t, p)
		outage.Store(true)
		ps.vanish()
		requireNoQuorum(t, p, "a")
		time.Sleep(20 * time.Second)
		outage.Store(false)
		time.Sleep(defaultNodeTimeout + 50*time.Millisecond)
		mustTryLock(t, p, "b")
	})
}

func TestDialsThatDoNotConnectAreRepeatedEachNodeTimeout(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		var dropsSYN atomic.Bool
		p := dialedBy(t, ps, func(int) redis.Options {
			return redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if dropsSYN.Load() {
					return peer.LoseSYN(ctx, network, addr)
				}
				return ps[0].Dial(ctx, network, addr)
			}}
		})
		warm(t, p)
		ps.blackHole(true)
		time.Sleep(10 * time.Second) // the pause has grown
		dropsSYN.Store(true)
		ps.blackHole(false)
		time.Sleep(12 * time.Second)
		dropsSYN.Store(false)
		time.Sleep(defaultNodeTimeout + 50*time.Millisecond)
		mustTryLock(t, p, "a")
	})
}

// A dialer that ignores its ctx is called again only after ever longer waits.
func TestDialersThatHangDoNotPileUp(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var calls atomic.Int32
		hang := make(chan struct{})
		p := dialedBy(t, ps, func(int) redis.Options {
			return redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
				calls.Add(1)
				<-hang
				return nil, errors.New("at last")
			}}
		})
		requireNoQuorum(t, p, "a")
		time.Sleep(time.Minute)
		require.LessOrEqual(t, calls.Load(), int32(3*10))
		start := time.Now()
		require.NoError(t, p.Close())
		require.LessOrEqual(t, time.Since(start), time.Second)
		close(hang)
	})
}

func TestANodeThatRefusesWhileADialHangsIsAskedOnceInANodeTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var calls atomic.Int32
		p := dialedBy(t, NewPeers(t, 1), func(int) redis.Options {
			return redis.Options{Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
				if calls.Add(1) == 1 {
					return peer.LoseSYN(ctx, "", "")
				}
				return nil, syscall.ECONNREFUSED
			}}
		})
		requireNoQuorum(t, p, "a")
		require.LessOrEqual(t, calls.Load(), int32(5*time.Second/(250*time.Millisecond)+2))
	})
}

// A dial and a login take several round trips: on a distant node more than a node timeout.
func TestADialThatHangsDoesNotKeepADistantNodeAway(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 70 * time.Millisecond, 160 * time.Millisecond} {
		runInBubble(t, roundTrip.String(), func(t *testing.T) {
			ps := NewPeers(t, 1)
			ps.delay(roundTrip)
			var hangs atomic.Bool
			p := dialedBy(t, ps, func(int) redis.Options {
				return redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					if hangs.Swap(false) {
						return peer.LoseSYN(ctx, network, addr)
					}
					onBusyRoute := func() error { time.Sleep(2 * roundTrip); return ctx.Err() }
					if err := peer.Connect(ctx, onBusyRoute); err != nil {
						return nil, err
					}
					time.Sleep(roundTrip) // TLS
					return ps[0].Dial(ctx, network, addr)
				}}
			})
			warm(t, p)
			afterLookups(ps)
			time.Sleep(2 * time.Second)
			hangs.Store(true)
			ps[0].Cut()
			_, _ = p.TryLock(timeout(t, time.Millisecond), "a") // finds the cut
			time.Sleep(300*time.Millisecond + 8*roundTrip)
			require.False(t, hangs.Load())
			require.True(t, p.Stats().Nodes[0].Connected, "it waits for the first dial")
		})
	}
}

// duringOutage lets dials that begin during an outage hang, as after a lost SYN. Later ones work.
func duringOutage(outage *atomic.Bool, dial target) func(int) redis.Options {
	return func(int) redis.Options {
		return redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if outage.Load() {
				return peer.LoseSYN(ctx, network, addr)
			}
			return dial(ctx, network, addr)
		}}
	}
}

func TestASubscriptionsDialDoesNotKeepANodeAway(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		mustLock(t, testPool(t, ps))
		var outage atomic.Bool
		p := dialedBy(t, ps, duringOutage(&outage, ps[0].Dial))
		waitFor(t, p)
		time.Sleep(time.Second)
		outage.Store(true)
		ps[0].Cut()
		time.Sleep(2 * time.Second)
		outage.Store(false)
		time.Sleep(2 * defaultNodeTimeout)
		require.True(t, p.Stats().Nodes[0].Connected, "no dialer is free")
	})
}

func TestAnInspectionsDialDoesNotKeepANodeAway(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		var outage atomic.Bool
		p := dialedBy(t, ps, duringOutage(&outage, ps[0].Dial))
		warm(t, p)
		outage.Store(true)
		ps[0].Cut()
		_, _ = p.TryLock(timeout(t, time.Millisecond), "a") // finds the cut
		var call sync.WaitGroup
		defer call.Wait()
		call.Go(func() { _, _ = p.Inspect(bg, "a") })
		time.Sleep(time.Second)
		outage.Store(false)
		time.Sleep(2 * defaultNodeTimeout)
		require.True(t, p.Stats().Nodes[0].Connected, "no dialer is free")
	})
}

// tunnel is a connection that knows no deadlines. Where it refuses them, as one of SSH does,
// closing it ends nothing that hangs in it.
type tunnel struct {
	net.Conn
	refuses error     // what it says to a deadline
	closed  *sync.Map // connections that the other end is still to close
}

func (t tunnel) SetDeadline(time.Time) error      { return t.refuses }
func (t tunnel) SetReadDeadline(time.Time) error  { return t.refuses }
func (t tunnel) SetWriteDeadline(time.Time) error { return t.refuses }

func (t tunnel) Close() error {
	if t.refuses == nil {
		return t.Conn.Close()
	}
	t.closed.Store(t.Conn, true)
	return nil
}

func TestConnectionsWithoutDeadlinesWorkAndHangForANodeTimeoutAtMost(t *testing.T) {
	for name, refuses := range map[string]error{"they refuse them": errors.New("deadline not supported"), "they ignore them": nil} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			var closed sync.Map
			defer closed.Range(func(c, _ any) bool { return c.(net.Conn).Close() == nil })
			p := dialedBy(t, ps, func(i int) redis.Options {
				return redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
					nc, err := ps[i].Dial(ctx, network, addr)
					return tunnel{nc, refuses, &closed}, err
				}}
			})
			l := mustLock(t, p)
			require.NoError(t, l.Extend(bg))
			ps.blackHole(true)
			start := time.Now()
			requireNoQuorum(t, p, "b")
			require.Equal(t, neededNodeTimeout, time.Since(start))
			ps.blackHole(false)
			time.Sleep(4 * time.Second) // nothing is to be undone any more
			require.NoError(t, mustTryLock(t, p, "c").Unlock(bg))
			require.NoError(t, l.Unlock(bg))
			start = time.Now()
			require.NoError(t, p.Close())
			require.Less(t, time.Since(start), 10*time.Millisecond)
		})
	}
}

// counted is a connection that refuses deadlines, and is counted until it is closed.
type counted struct {
	net.Conn
	open *atomic.Int64
	once *sync.Once
}

func (c counted) SetReadDeadline(time.Time) error { return errors.New("deadline not supported") }

func (c counted) Close() error {
	c.once.Do(func() { c.open.Add(-1) })
	return c.Conn.Close()
}

func TestTunnelsThatTakeNothingAnyMoreDoNotPileUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var open atomic.Int64
		p := dialedBy(t, NewPeers(t, 1), func(int) redis.Options {
			return redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
				near, _ := net.Pipe() // nobody reads
				open.Add(1)
				return counted{near, &open, new(sync.Once)}, nil
			}}
		}, WithLogger(nil))
		_, err := p.TryLock(bg, "a")
		require.Error(t, err)
		time.Sleep(20 * time.Second)
		require.LessOrEqual(t, open.Load(), int64(4)) // each closes one while it makes the next
	})
}

func TestANodeThatAnswersSlowlyButInTimeKeepsItsConnection(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithNodeTimeout(7*time.Second))
		mustLock(t, p)
		ps.delay(5500 * time.Millisecond)
		for range 3 {
			l := mustTryLock(t, p, "b")
			require.NoError(t, l.Unlock(bg))
		}
		require.Zero(t, p.Stats().Nodes[0].Reconnects)
	})
}

func TestNobodyWaitsForNodesThatCannotVoteSoon(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		lockAndUnlock(t, guarded(t, ps), "a")
		ps[0].Reboot(false) // no vote for half a minute
		ps[1].Refuse()
		start := time.Now()
		_, err := guarded(t, ps).TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		require.ErrorContains(t, err, "next lock in")
		require.Less(t, time.Since(start), 100*time.Millisecond)
	})
}
