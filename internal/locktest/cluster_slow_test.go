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

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/overtime"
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

// In a busy process, the census and the connection together take about the failover time.
func TestWitnessesThatAgeDuringASlowDialFailNoCall(t *testing.T) {
	const short = 8 * time.Second
	overtime.Yield = func() { time.Sleep(time.Second) }
	defer func() { overtime.Yield = runtime.Gosched }()
	for took := 3500 * time.Millisecond; took <= short/2; took += 50 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(time.Minute) }) // for goroutines that still stand
			c := newShards(t, 3, 1)
			c.awaitVotes(c.pool(WithFailover(short)))
			dial := readingLate(c.slowly(func(string) time.Duration { return took }), 100*time.Millisecond)
			p := c.poolVia(dial, c.Addrs(), WithFailover(short))
			for range 10 {
				require.NoError(t, unlocked(p.TryLock(timeout(t, time.Minute), "a")), "dials of %v", took)
			}
		})
	}
}

// Another census may be slow, and could make it exceed the dial timeout.
func TestADialThatIsInTimeWaitsForNoSecondCensus(t *testing.T) {
	const short, took = 8 * time.Second, 1800 * time.Millisecond
	bubble(t, func(t *testing.T) {
		c := newShards(t, 3, 1)
		c.awaitVotes(c.pool(WithFailover(short)))
		p := c.poolVia(c.slowly(func(string) time.Duration { return took }), c.Addrs(), WithFailover(short))
		time.AfterFunc(took*3/2, func() { c.bystander(1).Freeze(); c.bystander(2).Freeze() })
		began := time.Now()
		require.NoError(t, unlocked(p.TryLock(bg, "a")))
		require.Less(t, time.Since(began), 2*took+defaultNodeTimeout)
	})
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
