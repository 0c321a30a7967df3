package locktest

import (
	"context"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// readingLate returns a dialer whose connections read each answer so much later.
func readingLate(dial dialFunc, delay time.Duration) dialFunc {
	s := new(scheduler)
	s.reads.Store(int64(delay))
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return scheduledConn{nc, s, new(atomic.Bool)}, nil
	}
}

// The census and the connection take one dial each, and together about the failover time.
func TestWitnessesThatAgeDuringASlowDialFailNoCall(t *testing.T) {
	const short = 3 * time.Second
	for took := short / 4; took < short*2/3; took += 50 * time.Millisecond {
		t.Run(took.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Second) }) // for readers that still stand
				c := newShards(t, 3, 1)
				c.awaitVotes(c.pool(WithFailover(short)))
				dial := readingLate(c.slowly(func(string) time.Duration { return took }), 100*time.Millisecond)
				p := c.poolVia(dial, c.Addrs(), WithFailover(short))
				for range 10 {
					require.NoError(t, unlocked(p.TryLock(timeout(t, time.Minute), "a")))
				}
			})
		})
	}
}

// Requests that have left while the node had no vote are answered after it has one again.
func TestAVoteThatReturnsIsNotReportedAsARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for readers that still stand
		c := newShards(t, 3, 1)
		c.found()
		c.SetNodeTimeout(time.Hour)
		p := c.poolVia(readingLate(c.Dial, 100*time.Millisecond), c.Addrs())
		warm(t, p)
		c.bystander(1).Freeze()
		c.bystander(2).Freeze()
		time.Sleep(failover + 2*time.Second)
		require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), "other masters must confirm")

		c.bystander(1).Thaw()
		c.bystander(2).Thaw()
		var calls sync.WaitGroup
		for i := range 200 {
			calls.Go(func() {
				if err := unlocked(p.TryLock(bg, strconv.Itoa(i))); err != nil {
					assert.NotContains(t, err.Error(), "restarted")
				}
			})
			time.Sleep(30 * time.Millisecond)
		}
		calls.Wait()
		lockAndUnlock(t, p, "a")
	})
}
