package locktest

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// pausedWrites is a connection to a server that answers handshakes, but holds up scripts while
// paused is set.
type pausedWrites struct {
	net.Conn
	paused *atomic.Bool
	heldUp bool // and so is all that follows
}

func (c *pausedWrites) Write(p []byte) (int, error) {
	if c.heldUp = c.heldUp || c.paused.Load() && bytes.Contains(p, []byte("evalsha")); c.heldUp {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func pausable(dial target, paused *atomic.Bool) target {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		return &pausedWrites{Conn: c, paused: paused}, err
	}
}

func TestAPauseOfWritesCostsTwoReplacementsAtMost(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		markFounded(t, ps, nil)
		w, paused := new(uplink), new(atomic.Bool)
		dial := w.to(pausable(ps[0].Dial, paused))
		p := poolOf(t, []*redis.Options{{Addr: ps[0].Name, Dialer: dial}}, WithLogger(nil))
		warm(t, p)
		afterLookups(ps)
		before := dials(ps)
		paused.Store(true)
		require.Error(t, unlocked(p.TryLock(timeout(t, neededNodeTimeout-time.Millisecond), "a")))
		require.LessOrEqual(t, dials(ps)-before, 2, "a storm")
		paused.Store(false)
	})
}

func TestTheSuccessorOfAServerWithPausedWritesGrantsSoon(t *testing.T) {
	for pause := 5 * time.Second; pause <= 9*time.Second; pause += time.Second {
		onBlankPeers(t, 2, func(t *testing.T, ps Peers) {
			z, paused := newZone(ps[:1]), new(atomic.Bool)
			z.point(0, pausable(ps[0].Dial, paused))
			node := &redis.Options{Addr: virtualIP, Dialer: z.dialer(0), DialTimeout: 15 * time.Second}
			p := poolOf(t, []*redis.Options{node}, WithBestEffort(), WithLogger(nil))
			warm(t, p)
			paused.Store(true)
			locked := resultOf(t, func() error { return unlocked(p.Lock(timeout(t, time.Minute), "a")) })
			time.Sleep(pause)
			z.point(0, ps[1].Dial)
			moved := time.Now()
			require.NoError(t, <-locked)
			require.Less(t, time.Since(moved), neededNodeTimeout+time.Second, "a handshake waits for the old master")
		})
	}
}

func TestInspectAnswersInAPauseOfWrites(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		z, paused := newZone(ps), new(atomic.Bool)
		z.point(0, pausable(ps[0].Dial, paused))
		p := z.pool(t)
		warm(t, p)
		paused.Store(true)
		_, err := p.Inspect(bg, "a")
		require.NoError(t, err)
	})
}

func TestAPauseOfWritesIsReportedAsOneOutage(t *testing.T) {
	for _, nodes := range []int{1, 3} { // the quorum needs the node, or can spare it
		onPeers(t, nodes, func(t *testing.T, ps Peers) {
			z, paused := newZone(ps), new(atomic.Bool)
			z.point(0, pausable(ps[0].Dial, paused))
			var lost, back atomic.Int32
			p := z.pool(t, WithObserver(Observer{NodeLost: func(Event) { lost.Add(1) }, NodeBack: func(Event) { back.Add(1) }}))
			warm(t, p)
			paused.Store(true)
			for range 30 {
				_ = unlocked(p.TryLock(bg, "a"))
				time.Sleep(time.Second)
			}
			require.Zero(t, back.Load(), "a node that grants nothing is called back")
			paused.Store(false)
			time.Sleep(2 * neededNodeTimeout)
			require.EqualValues(t, 1, lost.Load())
			require.EqualValues(t, 1, back.Load())
		})
	}
}

// The pool may have its new connection just as it is due to come to rest.
func TestAnIdlePoolReportsTheEndOfASilence(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, silence := range []time.Duration{7 * time.Second, 10 * time.Second} {
			onPeers(t, nodes, func(t *testing.T, ps Peers) {
				var lost, back atomic.Int32
				p := newZone(ps).pool(t, WithObserver(Observer{NodeLost: func(Event) { lost.Add(1) }, NodeBack: func(Event) { back.Add(1) }}))
				warm(t, p)
				time.Sleep(50 * time.Second)
				ps[0].Freeze()
				time.Sleep(silence)
				ps[0].Thaw()
				time.Sleep(time.Minute)
				require.EqualValues(t, 1, lost.Load(), "%d nodes, silent for %v", nodes, silence)
				require.EqualValues(t, 1, back.Load(), "%d nodes, silent for %v", nodes, silence)
				before := dials(ps)
				time.Sleep(5 * time.Minute)
				require.Equal(t, before, dials(ps), "the pool has not come to rest")
			})
		}
	}
}
