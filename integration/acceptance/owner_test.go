//go:build linux

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const accountKey, jobKey = "account:42", "nightly-report"

func TestHoldersKeepTheirLocksThroughFaults(t *testing.T) {
	s := newSite(t)
	service := s.pool(s.urls)
	c := &contest{site: s, holders: []*holder{holdWithDo(s, service), holdWithRun(s)}}
	c.awaitWhole()
	rival := s.pool(s.urls)
	c.keepTrying("the same settings", rival, redlock.ErrHeld)

	t.Log("clients with other lists and settings, from now on")
	c.keepTrying("one node", s.pool(s.urls[:1]), redlock.ErrSettings)
	c.keepTrying("three nodes", s.pool(s.urls[:3]), redlock.ErrSettings)
	c.keepTrying("one node and two new ones", s.pool(append(servers.Start(t, 2).URLs(), s.urls[0])), redlock.ErrSettings)
	c.keepTrying("another guard", s.pool(s.urls, redlock.WithRestartGuard(time.Minute)), redlock.ErrSettings)
	s.requireRefused(strings.Fields("--nodes " + strings.Join(s.urls, ", "))...)
	s.requireRefused(strings.Fields("--nodes " + strings.Join(s.urls, " "))...)

	c.survive("two nodes restart empty", []int{1, 2}, func() {
		s.master(1).Restart()
		s.master(2).Restart()
		s.requireRefused("--ttl=15m", "--guard=15m")
	})
	c.survive("one clock steps ahead, and a master is frozen and replaced", []int{3, replicated}, func() {
		s.master(3).StepClock(time.Hour)
		old := s.master(replicated)
		old.Freeze()
		time.Sleep(1500 * time.Millisecond) // the replicas' acknowledgements wait in its sockets
		old.CutOff()
		s.promote(1)
		time.Sleep(s.wait - s.ttl)
		old.Thaw()
		c.keepTrying("the old master", s.pool(append(slices.Clone(s.urls[:replicated]), old.URL())), redlock.ErrHeld)
	})

	t.Log("Shutdown under work, for longer than a TTL")
	shutdown := make(chan error, 1)
	go func() { shutdown <- service.Shutdown(t.Context()) }()
	time.Sleep(s.ttl * 5 / 4)
	c.awaitWhole()
	require.Empty(t, shutdown, "Shutdown did not wait for the work")
	_, err := service.TryLock(t.Context(), "another")
	require.ErrorIs(t, err, redlock.ErrClosed)

	t.Log("the work ends, and the rival gets both locks")
	for _, h := range c.holders {
		require.NoError(t, h.finish(), h.key)
		s.await("a rival gets "+h.key, h.succeeded.Load)
	}
	s.await("Shutdown returns", func() bool { return len(shutdown) > 0 })
	require.NoError(timing.Sensitive(t), <-shutdown)
	t.Logf("%d tries were refused", c.refused.Load())
}

// holder is work under a lock.
type holder struct {
	key       string
	fence     uint64
	works     func() bool
	finish    func() error // ends the work, and returns the result of Do or of redlock run
	succeeded atomic.Bool  // a rival has had the lock
}

// holdWithDo is the README's example.
func holdWithDo(s *site, pool *redlock.Pool) *holder {
	var lock atomic.Pointer[redlock.Lock]
	transfer, finish := context.WithCancel(s.t.Context())
	result := make(chan error, 1)
	go func() {
		result <- pool.Do(context.Background(), accountKey, func(ctx context.Context) error {
			defer finish()
			lock.Store(redlock.FromContext(ctx))
			select {
			case <-transfer.Done():
			case <-ctx.Done():
			}
			return ctx.Err()
		})
	}()
	s.await("Do has its lock", func() bool { return lock.Load() != nil })
	return &holder{key: accountKey, fence: lock.Load().Fence(),
		works:  func() bool { return transfer.Err() == nil },
		finish: func() error { finish(); return <-result }}
}

func holdWithRun(s *site) *holder {
	cmd := s.run("--wait=20s", jobKey, "--", "sh", "-c", `echo $$ "$REDLOCK_FENCE"; exec cat`)
	var said strings.Builder
	cmd.Stderr = &said
	in, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	var pid int
	h := &holder{key: jobKey,
		works: func() bool { return syscall.Kill(pid, 0) == nil },
		finish: sync.OnceValue(func() error {
			_ = in.Close()
			if err := cmd.Wait(); err != nil {
				return fmt.Errorf("%w: %s", err, &said)
			}
			return nil
		})}
	s.t.Cleanup(func() { _ = h.finish() })
	if _, err = fmt.Fscan(out, &pid, &h.fence); err != nil {
		s.t.Fatalf("the job has not begun: %v", h.finish())
	}
	return h
}

// contest is holders and their rivals.
type contest struct {
	*site
	holders []*holder
	refused atomic.Int64
}

// keepTrying has a pool try for all locks until the test ends. It returns once the pool was refused with want.
func (c *contest) keepTrying(with string, pool *redlock.Pool, want error) {
	ctx := c.t.Context()
	var refused atomic.Bool
	var rivals sync.WaitGroup
	c.t.Cleanup(rivals.Wait)
	for _, h := range c.holders {
		rivals.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				lock, err := pool.TryLock(ctx, h.key)
				if err != nil {
					c.refused.Add(1)
					refused.CompareAndSwap(false, errors.Is(err, want))
					continue
				}
				assert.False(c.t, h.works(), "two owners of %s: the client with %s", h.key, with)
				assert.ErrorIs(c.t, want, redlock.ErrHeld, "the client with %s must get no lock at all", with)
				assert.Greater(c.t, lock.Fence(), h.fence)
				_ = lock.Unlock(ctx)
				h.succeeded.Store(true)
				return
			}
		})
	}
	c.await(fmt.Sprintf("the client with %s gets %v", with, want), refused.Load)
}

// survive checks that a fault costs these nodes their votes for the whole wait, and no holder its lock.
func (c *contest) survive(what string, nodes []int, fault func()) {
	c.t.Log(what)
	began := time.Now()
	var watchers sync.WaitGroup
	c.t.Cleanup(watchers.Wait)
	var back atomic.Int64
	for _, node := range nodes {
		watchers.Go(func() {
			for waited := false; c.t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
				marker := c.marker(node)
				votes := strings.HasSuffix(marker, " votes")
				if waited && votes {
					assert.GreaterOrEqual(c.t, time.Since(began), c.wait, "node %d votes too early", node)
					back.Add(1)
					return
				}
				waited = waited || marker != "" && !votes
			}
		})
	}
	fault()
	c.await("the nodes lose their votes and get them back", func() bool { return back.Load() == int64(len(nodes)) })
	time.Sleep(c.ttl / 2) // a renewal confirms the keys there
	c.awaitWhole()
}

// awaitWhole returns once all nodes vote and have both keys. Both holders must still work.
func (c *contest) awaitWhole() {
	c.t.Helper()
	c.await("all nodes vote and have the keys", func() bool {
		for _, h := range c.holders {
			if !h.works() {
				t, why := testing.TB(c.t), fmt.Sprint(h.finish())
				if timing.IsExpiry(why) {
					t = timing.Sensitive(t)
				}
				t.Fatalf("the holder of %s has given up: %s", h.key, why)
			}
		}
		for node := range c.masters {
			if !strings.HasSuffix(c.marker(node), " votes") || c.master(node).Client().Exists(c.t.Context(), "lock:"+accountKey, "lock:"+jobKey).Val() != 2 {
				return false
			}
		}
		return true
	})
}
