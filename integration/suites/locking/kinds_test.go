package locking

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOverlappingMultiLocksAllFinish(t *testing.T) {
	r := NewRig(t, Slow)
	retry := redlock.WithRetry(2*time.Millisecond, 50*time.Millisecond)
	pools := []*redlock.Pool{r.Pool(retry), r.Pool(retry), r.Pool(retry)}
	const rounds = 4
	random := func(int) [][]string {
		sets := make([][]string, rounds)
		for i := range sets {
			for range 1 + rand.IntN(4) { // in any order, with duplicates
				sets[i] = append(sets[i], fmt.Sprint("r", rand.IntN(10)))
			}
		}
		return sets
	}
	for _, err := range scenario.OverlappingMultiLocks(t, pools, random) {
		assert.NoError(IfSlow(t, err), err)
	}
}

// A message that comes to four workers at once, over a network that loses replies, with one node
// away. ROUNDS=800 plays it for longer. Those who come too late know so after a second.
func TestOneOfSeveralAdoptersGetsTheLockEachTime(t *testing.T) {
	r := NewRig(t, Slow)
	rounds, _ := strconv.Atoi(os.Getenv("ROUNDS"))
	rounds = max(rounds, 10)
	proxies, urls := r.BehindProxies()
	guarded := []redlock.Option{redlock.WithTTL(5 * time.Second), redlock.WithRestartGuard(5 * time.Second), redlock.WithFailover(0)}
	api := r.Pool(guarded...)
	var workers []*redlock.Pool
	for range 4 {
		workers = append(workers, r.PoolOf(urls, guarded...))
	}
	Warm(t, api)
	for _, w := range workers {
		Warm(t, w)
	}
	require.NoError(t, proxies[4].Refuse(true))
	for round := range rounds {
		l := MustLock(t, api)
		text, err := l.Handoff(bg, time.Minute)
		require.NoError(t, err)
		for _, p := range proxies[:4] {
			if rand.IntN(3) == 0 { // of about four requests in a round
				p.DropReplies(1)
			}
		}
		got := make(chan *redlock.Lock, len(workers))
		var calls sync.WaitGroup
		for _, w := range workers {
			calls.Go(func() {
				adopted, err := w.Adopt(bg, text)
				for errors.Is(err, redlock.ErrNoQuorum) { // as its documentation says
					adopted, err = w.Adopt(bg, text)
				}
				if err == nil {
					got <- adopted
				} else if !errors.Is(err, redlock.ErrHandoffSpent) {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		require.Len(t, got, 1, "round %d", round)
		adopted := <-got
		require.Greater(t, adopted.Fence(), l.Fence())
		require.NoError(t, adopted.Unlock(bg))
	}
	Until(t, "the giver has let go of the node that the others could not reach", func() bool { return api.Stats().Held == 0 })
}

// If nobody else wants the resource, the ability to wait costs nearly nothing.
func TestLockAllocatesHardlyMoreThanTryLock(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	// With several nodes, some may not be asked before there is a quorum.
	p := r.WarmPoolOf(r.URLs()[:1])
	cost := func(lock func() (*redlock.Lock, error)) float64 {
		return testing.AllocsPerRun(500, func() {
			l, err := lock()
			require.NoError(t, err)
			require.NoError(t, l.Unlock(bg))
		})
	}
	try := cost(func() (*redlock.Lock, error) { return p.TryLock(bg, "a") })
	lock := cost(func() (*redlock.Lock, error) { return p.Lock(bg, "a") })
	t.Logf("TryLock and Unlock: %.0f allocations; Lock and Unlock: %.0f", try, lock)
	require.LessOrEqual(t, lock, try+3)
}

// Its contexts and its options are what Do adds to a pair.
func TestDoWithTheOptionsOfAPaymentAllocatesLittleMoreThanLock(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	p := r.WarmPoolOf(r.URLs()[:1])
	ctx, cancel := context.WithCancel(bg)
	defer cancel()
	lock := testing.AllocsPerRun(500, func() {
		l, err := p.Lock(ctx, "a")
		require.NoError(t, err)
		require.NoError(t, l.Unlock(ctx))
	})
	do := testing.AllocsPerRun(500, func() {
		require.NoError(t, p.Do(ctx, "a", func(context.Context) error { return nil },
			redlock.WithMaxWait(2*time.Second), redlock.WithRunToCompletion(), redlock.WithMaxHold(10*time.Second)))
	})
	t.Logf("Lock and Unlock: %.0f allocations; Do: %.0f", lock, do)
	require.LessOrEqual(t, do, lock+22)
}
