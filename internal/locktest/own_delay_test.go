package locktest

import (
	"context"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/stretchr/testify/require"
)

// scheduler keeps goroutines waiting for a processor: when they yield, and before they read or
// write.
type scheduler struct{ yields, reads, writes atomic.Int64 }

func standStill(d *atomic.Int64) { time.Sleep(time.Duration(d.Load())) }

type scheduledConn struct {
	net.Conn
	s     *scheduler
	asked *atomic.Bool
}

// Read is woken late for the first bytes of an answer.
func (c scheduledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && c.asked.Swap(false) {
		standStill(&c.s.reads)
	}
	return n, err
}

func (c scheduledConn) Write(p []byte) (int, error) {
	standStill(&c.s.writes)
	c.asked.Store(true)
	return c.Conn.Write(p)
}

// onBusyProcess gives f a new pool of one node. It must not run in parallel with other tests.
func onBusyProcess(t *testing.T, f func(*testing.T, Peers, *Pool, *scheduler)) {
	s := new(scheduler)
	overtime.Yield = func() { standStill(&s.yields) }
	defer func() { overtime.Yield = runtime.Gosched }()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for goroutines that still stand
		ps := NewPeers(t, 1)
		opts := ps[0].Options()
		opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := ps[0].Dial(ctx, network, addr)
			return scheduledConn{nc, s, new(atomic.Bool)}, err
		}
		f(t, ps, poolOf(t, []*redis.Options{opts}), s)
	})
}

func TestAnAnswerThatHasArrivedIsNoTimeout(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.reads.Store(int64(neededNodeTimeout + time.Second/2))
		asked := time.Now()
		l, err := p.TryLock(bg, "a")
		require.NoError(t, err, "the node is blamed")
		require.Less(t, l.ValidUntil().Sub(asked), defaultTTL, "the delay counts as validity")
		require.NoError(t, l.Extend(bg))
		time.Sleep(2 * defaultTTL)
		require.NoError(t, l.Unlock(bg))
		require.Zero(t, p.Stats().Nodes[0].Timeouts)
	})
}

func TestAGrantThatIsReadAfterItsValidityGivesNoLock(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.reads.Store(int64(1990 * time.Millisecond))
		_, err := p.TryLock(bg, "a", WithTTL(2*time.Second))
		require.ErrorContains(t, err, "the round took")
	})
}

func TestARequestThatLeavesLateIsNoTimeout(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.yields.Store(int64(600 * time.Millisecond))
		s.writes.Store(int64(600 * time.Millisecond))
		require.NoError(t, unlocked(p.TryLock(bg, "a")), "the node is blamed")
	})
}

func TestABusyProcessConnectsBeyondTheDialTimeout(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		s.yields.Store(int64(3 * time.Second))
		s.reads.Store(int64(3 * time.Second))
		_, err := p.Inspect(bg, "a")
		require.NoError(t, err, "the node is blamed")
		require.NoError(t, unlocked(p.TryLock(timeout(t, time.Minute), "a")), "the node is blamed")
	})
}

func TestABusyProcessStillNoticesSilence(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, ps Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.yields.Store(int64(time.Second))
		ps.blackHole(true)
		began := time.Now()
		requireNoQuorum(t, p, "a")
		// The limit allows for once late, and once for good.
		require.Less(t, time.Since(began), (2*overtime.ForAnswer+1)*time.Second, "silence is excused")

		began = time.Now()
		_ = p.Close()
		require.LessOrEqual(t, time.Since(began), 2*defaultNodeTimeout)
	})
}

func TestAShortLockOutlastsOurOwnDelay(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.yields.Store(int64(50 * time.Millisecond))
		s.reads.Store(int64(220 * time.Millisecond))
		require.NoError(t, unlocked(p.TryLock(bg, "a", WithLease(800*time.Millisecond))), "the node is blamed")
	})
}

// lingeringConn takes leave of its peer when it is closed, as TLS and WebSockets do. That is slow
// if the peer is silent.
type lingeringConn struct{ net.Conn }

func (c lingeringConn) Close() error {
	time.Sleep(5 * time.Second)
	return c.Conn.Close()
}

func TestATimeoutDoesNotWaitForTheConnectionToClose(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for connections that still linger
		opts := ps[0].Options()
		opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := ps[0].Dial(ctx, network, addr)
			return lingeringConn{nc}, err
		}
		l := mustLock(t, poolOf(t, []*redis.Options{opts}))
		synctest.Wait()
		ps.blackHole(true)
		began := time.Now()
		require.ErrorIs(t, l.Unlock(bg), ErrNotReleased)
		require.LessOrEqual(t, time.Since(began), neededNodeTimeout)
	})
}

func TestAShortTTLDoesNotBlameANodeForAnAnswerThatHasArrived(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.reads.Store(int64(2500 * time.Millisecond))
		_, err := p.TryLock(bg, "a", WithTTL(8*time.Second))
		require.NoError(t, err, "the node is blamed")
	})
}

// The process comes to read its answers ever later, but it does run: it is not suspended.
func TestAStarvedProcessKeepsItsConnection(t *testing.T) {
	onBusyProcess(t, func(t *testing.T, _ Peers, p *Pool, s *scheduler) {
		warm(t, p)
		s.reads.Store(int64(6 * time.Second))
		var calls sync.WaitGroup
		for i := range 40 { // across several inspections
			calls.Go(func() { _ = unlocked(p.TryLock(bg, strconv.Itoa(i))) })
			time.Sleep(time.Second)
		}
		s.reads.Store(0)
		calls.Wait()
		require.Zero(t, p.Stats().Nodes[0].Reconnects, "it has replaced a healthy connection")
	})
}
