package locktest

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// requireNotReady checks that Ready waits until its ctx ends, and says why.
func requireNotReady(t *testing.T, p *Pool, says string) {
	t.Helper()
	err := p.Ready(timeout(t, time.Second))
	require.ErrorIs(t, err, ErrNoQuorum, "ready too early")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorAs(t, err, new(*QuorumError))
	require.ErrorContains(t, err, says)
}

// requireReady checks that Ready returns within a time, and that it told the truth.
func requireReady(t *testing.T, p *Pool, within time.Duration) {
	t.Helper()
	require.NoError(t, p.Ready(timeout(t, within)))
	require.NoError(t, unlocked(p.TryLock(bg, "after ready")))
}

func TestReadyAloneTakesNewNodesThroughTheirGuard(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		for _, x := range ps {
			x.Flush()
		}
		const long = 2 * restAfter // the pool must not count as idle meanwhile
		p, began := guarded(t, ps, WithRestartGuard(long)), time.Now()
		requireNotReady(t, p, "first lock in 2m")
		require.InDelta(t, long, p.Stats().Nodes[0].VotesIn, float64(time.Second))
		requireReady(t, p, long+time.Second)
		require.Greater(t, time.Since(began), long)
	})
}

func TestReadyReliesOnNoEarlierAnswer(t *testing.T) {
	inBubbles(t, map[string]func(*peer.Faulty){
		"next lock in": (*peer.Faulty).Flush,
		"restarted":    func(x *peer.Faulty) { x.Reboot(true) },
		"refused":      (*peer.Faulty).Refuse,
		"no answer":    func(x *peer.Faulty) { x.SetBlackHole(true) },
	}, func(t *testing.T, says string, fault func(*peer.Faulty)) {
		ps := NewPeers(t, 3)
		p := warmPool(t, ps)
		fault(ps[0])
		requireReady(t, p, 10*time.Millisecond) // a minority does not set the pace
		synctest.Wait()
		fault(ps[1])
		requireNotReady(t, p, says)
		requireNotReady(t, p, "1 voting, 2 needed")
	})
}

func TestReadyNeedsThePoolsOwnQuorum(t *testing.T) {
	for _, opt := range []Option{WithRestartGuard(guard), WithRestartGuard(0)} {
		onPeers(t, 3, func(t *testing.T, ps Peers) {
			p := warmPool(t, ps, WithQuorum(All), opt)
			ps[2].Refuse()
			requireNotReady(t, p, "2 voting, 3 needed")
			ps[2].Accept()
			requireReady(t, p, time.Second)
		})
	}
}

func TestReadyWakesAnIdlePool(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		time.Sleep(2 * restAfter)
		requireReady(t, p, time.Second)
		time.Sleep(2 * restAfter)
		ps[0].Reboot(false)
		ps[1].Reboot(false)
		requireNotReady(t, p, "next lock in 4")
		requireReady(t, p, time.Minute)
	})
}

func TestReadyWaitsWhileOurOwnClockBarsLocks(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		for _, x := range ps {
			x.Step(5 * time.Second)
		}
		time.Sleep(2 * time.Second)
		requireNotReady(t, p, "our own clock was wrong")
		requireReady(t, p, time.Minute)
	})
}

func TestReadyWaitsForAQuarantine(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps[0].Flush()
		stray := foundingPool(t, ps[:1])
		requireReady(t, stray, time.Minute)
		require.NoError(t, stray.Close())

		p := testPool(t, ps)
		warmOthers(t, p)
		requireNotReady(t, p, "clients with other settings may hold locks")
		requireReady(t, p, time.Minute)
	})
}

func TestReadyRefusesMismatchedSettings(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		warmPool(t, ps)
		err := testPool(t, ps, WithFailover(time.Second)).Ready(timeout(t, time.Second))
		require.ErrorIs(t, err, ErrSettings)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, testPool(t, ps, WithRestartGuard(0)).Ready(timeout(t, time.Second)), ErrSettings)
	})
}

func TestReadyGivesASharedReasonOnce(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		requireReady(t, guarded(t, ps), time.Minute)
		synctest.Wait()
		err := guarded(t, ps, WithRestartGuard(time.Hour)).Ready(timeout(t, time.Second))
		require.Regexp(t, `^redlock: not ready: node \S+: its clients have WithRestartGuard\(30s\), this pool [^;]+$`, err)
	})
}

func TestReadyEndsWithThePool(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[0].Flush()
		time.AfterFunc(time.Second, func() { _ = p.Shutdown(bg) })
		require.ErrorIs(t, p.Ready(timeout(t, time.Second+time.Millisecond)), ErrClosed)
		require.ErrorIs(t, p.Ready(bg), ErrClosed)
	})
}

func TestConcurrentCallsOfReadyNeitherContendNorLeaveKeys(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() { assert.NoError(t, p.Ready(timeout(t, time.Millisecond))) })
		}
		calls.Wait()
		time.Sleep(2 * time.Millisecond)
		require.Zero(t, leftovers(ps[:1]))
		require.EqualValues(t, 1, p.Stats().Acquired)
	})
}

// probeOnce is a run of redlock ready --node without --wait.
func probeOnce(t *testing.T, ps Peers, node int) error {
	p := guarded(t, ps)
	defer p.Close()
	once := func(_ error, settled bool) bool { return !settled }
	return hook.Library.Probe(timeout(t, 10*time.Second), p, []int{node}, once)
}

func TestShortProbesAloneMakeNewNodesReady(t *testing.T) {
	inBubbles(t, map[string]func(Peers){
		"all answer":  func(Peers) {},
		"one is down": func(ps Peers) { ps[2].Refuse() },
		"one hangs":   func(ps Peers) { ps[2].SetBlackHole(true) },
		"two are far": func(ps Peers) {
			for _, x := range ps[1:] {
				x.Do(func() { x.Delay = 150 * time.Millisecond })
			}
		},
	}, func(t *testing.T, _ string, fault func(Peers)) {
		ps := NewPeers(t, 3)
		for _, x := range ps {
			x.Flush()
		}
		fault(ps)
		for range 2 {
			err := probeOnce(t, ps, 0)
			require.ErrorIs(t, err, ErrNoQuorum)
			require.NotErrorIs(t, err, context.DeadlineExceeded)
			time.Sleep(guard/2 + 2*time.Second)
		}
		require.NoError(t, probeOnce(t, ps, 0))
	})
}

func TestAProbeOfASingleNodeTrustsNoStamp(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		ps[0].Flush()
		service := guarded(t, ps)
		requireNoQuorum(t, service, "a")
		require.NoError(t, service.Close())
		time.Sleep(2 * guard) // a step of their shared clock would look the same
		require.ErrorIs(t, probeOnce(t, ps, 0), ErrNoQuorum, "ready too early")
		requireReady(t, guarded(t, ps), time.Second)
	})
}

func TestAProbeRefusesANameThatLeadsToAnotherNodesServer(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		warm(t, guarded(t, ps))
		nodes := ClientOptions(ps)
		nodes[0].Dialer = ps[1].Dial
		nodes[1].Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			time.Sleep(defaultNodeTimeout / 2) // the stale name gets the server's vote
			return ps[1].Dial(ctx, network, addr)
		}
		err := hook.Library.Probe(bg, poolOf(t, nodes, WithFailover(0)), []int{0}, func(error, bool) bool { return false })
		require.ErrorContains(t, err, "same server", "ready too early")
	})
}
