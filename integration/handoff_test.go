package integration_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// A message that comes to four workers at once, over a network that loses replies, with one node away. ROUNDS=800 plays it for
// longer. Those who come too late know so after a second.
func TestOneOfSeveralAdoptersGetsTheLockEachTime(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		rounds, _ := strconv.Atoi(os.Getenv("ROUNDS"))
		rounds = max(rounds, 10)
		proxies, urls := r.behindProxies()
		guarded := []redlock.Option{redlock.WithTTL(5 * time.Second), redlock.WithRestartGuard(5 * time.Second), redlock.WithFailover(0)}
		api := r.pool(guarded...)
		var workers []*redlock.Pool
		for range 4 {
			workers = append(workers, r.poolOf(urls, guarded...))
		}
		eventually(t, patience, "the servers vote", func() error { return connect(api) })
		for _, w := range workers {
			eventually(t, patience, "for all", func() error { return connect(w) })
		}
		require.NoError(t, proxies[4].Refuse(true))
		for round := range rounds {
			l := mustLock(t, api)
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
		eventually(t, patience, "the giver has let go of the node that the others could not reach", func() error { return is(api.Stats().Held == 0) })
	})
}
