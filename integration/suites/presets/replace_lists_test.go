//go:build linux

package presets

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSimultaneousCallsWithListsThatDifferHaveOneWinner(t *testing.T) {
	t.Parallel()
	long(t)
	const races = 200
	r := newReplacement(t, 3)
	pools := []*redlock.Pool{r.open(r.before), r.open(r.after)}
	byWinners := map[int]int{}
	for i := range races {
		time.Sleep(3 * r.Wait() / races)
		locks := make([]*redlock.Lock, len(pools))
		var calls sync.WaitGroup
		for j, p := range pools {
			calls.Go(func() { locks[j], _ = p.TryLock(t.Context(), fmt.Sprint("race:", i)) })
		}
		calls.Wait()
		locks = slices.DeleteFunc(locks, func(l *redlock.Lock) bool { return l == nil })
		byWinners[len(locks)]++
		for _, l := range locks {
			require.NoError(t, l.Unlock(t.Context()))
		}

		l, err := pools[i%2].TryLock(t.Context(), fmt.Sprint("alone:", i))
		require.NoError(t, err, "both lists keep locking")
		require.NoError(t, l.Unlock(t.Context()))
	}
	assert.Zero(t, byWinners[2], "two owners")
	assert.Zero(t, byWinners[0], "no winner")
}

// An operator replaces two of three servers in turn, paced by redlock ready, and runs redlock init
// on each new one to save its wait.
func TestInitOnANewServerAloneSavesNoWait(t *testing.T) {
	t.Parallel()
	long(t)
	for name, replace := range map[string]func(f *deployment, node int){
		"same address": func(f *deployment, node int) { f.server(node).Restart() },
		"new address":  func(f *deployment, node int) { f.URLs[node] = deployed(f.t, brief, 1).URLs[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := deployed(t, brief, 3)
			f.found()

			// The holder's process has ended, so no renewal gives the new servers its key.
			heldUntil := time.Now().Add(f.TTL)
			holder := f.open(f.URLs)
			first, err := holder.Lock(t.Context(), contended, redlock.WithMinHold(f.TTL))
			require.NoError(t, err)
			require.NoError(t, holder.Close())

			for node := range 2 {
				replace(f, node)
				started := time.Now()
				mustRun(t, nodesEnv(f.URLs[node:node+1]), command(t), "init", "--yes")
				mustRun(t, nodesEnv(f.URLs), append([]string{command(t), "ready", "--wait=3m"}, strings.Fields(f.keyspaceFlags())...)...)
				assert.Greater(t, time.Since(started), f.Wait(), "ready too early")
			}
			second, err := f.open(f.URLs).TryLock(t.Context(), contended)
			require.NoError(t, err)
			assert.Negative(t, time.Until(heldUntil), "two owners")
			assert.Greater(t, second.Fence(), first.Fence())
		})
	}
}

// open returns a pool with the deployment's timing. It is closed with the test.
func (f *deployment) open(urls []string) *redlock.Pool {
	p, err := redlock.Open(urls, append(f.Options(), redlock.WithLogger(nil))...)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = p.Close() })
	return p
}
