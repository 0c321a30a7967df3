//go:build linux

package presets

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
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const accountKey, jobKey = "account:42", "nightly-report"

// The product as users get it: Pool.Do and the built redlock run hold locks on five distant nodes, while rivals keep trying.
//
// It runs before the parallel tests: redlock run has the default node timeout, which their load would make the nodes miss.
func TestHoldersKeepTheirLocksThroughFaults(t *testing.T) {
	topology := harness.Standalone{Timing: brief, Nodes: 5, Replicated: 1, MaxLag: 2 * time.Second, RoundTrip: 70 * time.Millisecond, Clocks: true}
	topology.Failover = 3 * time.Second
	if topology.Timing = topology.OrDefaults(); topology.Timing == harness.Defaults {
		topology.MaxLag = 10 * time.Second
	}
	if testing.Short() { // redlock run has no flag for its node timeout, so leave most of that to a busy machine
		topology.RoundTrip = 10 * time.Millisecond
	}
	c := &contest{fleet: newFleet(t, topology)}
	c.server(replicatedNode).NeedsMinReplicas(t)
	c.found()
	summary := harness.Run(t, c, c, &service{holds: 3, pause: 250 * time.Millisecond}, judge.All())
	t.Logf("RESULT: acceptance: %s; %d tries for the locks of Do and redlock run were refused.", summary.Result(), c.refused.Load())
}

const replicatedNode = 4

// contest is a schedule of faults under two holders, and their rivals.
type contest struct {
	*fleet
	world   *harness.World
	holders []*holder
	running sync.WaitGroup // rivals and watchers; they end with Play
	refused atomic.Int64
}

func (c *contest) Play(ctx context.Context, w *harness.World) {
	ctx, cancel := context.WithCancel(ctx)
	defer c.running.Wait()
	defer cancel()
	t, urls := c.t, c.URLs
	c.world = w
	pool := w.Open("do", urls, redlock.WithLabel("unrecorded")).Pool // Do bypasses the history, so its keys must not be taken for a client's
	c.holders = []*holder{c.holdWithDo(pool), c.holdWithRun()}
	c.awaitWhole()
	c.keepTrying(ctx, w.Open("same-settings", urls), redlock.ErrHeld)

	t.Log("clients with other lists and settings, from now on")
	c.keepTrying(ctx, w.Open("one-node", urls[:1]), redlock.ErrSettings)
	c.keepTrying(ctx, w.Open("three-nodes", urls[:3]), redlock.ErrSettings)
	c.keepTrying(ctx, w.Open("two-new-nodes", append(servers.Start(t, 2).URLs(), urls[0])), redlock.ErrSettings)
	c.keepTrying(ctx, w.Open("another-guard", urls, redlock.WithRestartGuard(time.Minute)), redlock.ErrSettings)
	c.requireRefused(strings.Fields("--nodes " + strings.Join(urls, ", "))...)
	c.requireRefused(strings.Fields("--nodes " + strings.Join(urls, " "))...)

	c.survive(ctx, "two nodes restart empty", []int{1, 2}, func() {
		c.server(1).Restart()
		c.server(2).Restart()
		c.requireRefused("--ttl=15m", "--guard=15m")
	})
	old := c.server(replicatedNode)
	c.survive(ctx, "one clock steps ahead, and a master is frozen and replaced", []int{3, replicatedNode}, func() {
		c.server(3).StepClock(time.Hour)
		old.Freeze()
		time.Sleep(1500 * time.Millisecond) // the replicas' acknowledgements wait in its sockets
		old.CutOff()
		require.NoError(t, c.Nodes[replicatedNode].(*harness.Group).Replace(old))
		time.Sleep(c.Failover)
		old.Thaw()
		c.keepTrying(ctx, w.Open("old-master", append(slices.Clone(urls[:replicatedNode]), old.URL())), redlock.ErrHeld)
	})

	t.Log("Shutdown under work, for longer than a TTL")
	shutdown := make(chan error, 1)
	go func() { shutdown <- pool.Shutdown(ctx) }()
	time.Sleep(c.TTL * 5 / 4)
	c.awaitWhole()
	require.Empty(t, shutdown, "Shutdown did not wait for the work")
	_, err := pool.TryLock(ctx, "another")
	require.ErrorIs(t, err, redlock.ErrClosed)

	t.Log("the work ends, and a rival gets both locks")
	for _, h := range c.holders {
		require.NoError(t, h.finish(), h.key)
		c.await("a rival gets "+h.key, h.succeeded.Load)
	}
	c.await("Shutdown returns", func() bool { return len(shutdown) > 0 })
	require.NoError(t, <-shutdown)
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
func (c *contest) holdWithDo(pool *redlock.Pool) *holder {
	var lock atomic.Pointer[redlock.Lock]
	transfer, finish := context.WithCancel(c.t.Context())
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
	c.await("Do has its lock", func() bool { return lock.Load() != nil })
	return &holder{key: accountKey, fence: lock.Load().Fence(),
		works:  func() bool { return transfer.Err() == nil },
		finish: func() error { finish(); return <-result }}
}

func (c *contest) holdWithRun() *holder {
	cmd := c.run("--wait=1m", jobKey, "--", "sh", "-c", `echo $$ "$REDLOCK_FENCE"; exec cat`)
	var said strings.Builder
	cmd.Stderr = &said
	in, err := cmd.StdinPipe()
	require.NoError(c.t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, cmd.Start())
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
	c.t.Cleanup(func() { _ = h.finish() })
	if _, err = fmt.Fscan(out, &pid, &h.fence); err != nil {
		c.t.Fatalf("the job has not begun: %v", h.finish())
	}
	return h
}

// keepTrying has a client try for all locks until ctx ends. It returns once the client was refused with want.
func (c *contest) keepTrying(ctx context.Context, rival *harness.Client, want error) {
	var refused atomic.Bool
	for _, h := range c.holders {
		c.running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
				lock, err := rival.TryLock(ctx, rival.Pool, h.key)
				if err != nil {
					c.refused.Add(1)
					refused.CompareAndSwap(false, errors.Is(err, want))
					continue
				}
				assert.False(c.t, h.works(), "two owners of %s: %s", h.key, rival.Name())
				assert.ErrorIs(c.t, want, redlock.ErrHeld, "%s must get no lock at all", rival.Name())
				assert.Greater(c.t, lock.Fence(), h.fence)
				_ = lock.Unlock(context.WithoutCancel(ctx))
				h.succeeded.Store(true)
				return
			}
		})
	}
	c.await(fmt.Sprintf("%s gets %v", rival.Name(), want), refused.Load)
}

// survive checks that a fault costs these nodes their votes for the whole wait, and no holder its lock.
func (c *contest) survive(ctx context.Context, what string, nodes []int, strike func()) {
	c.t.Log(what)
	began := time.Now()
	var back atomic.Int64
	for _, node := range nodes {
		c.running.Go(func() {
			for waited := false; harness.Sleep(ctx, 20*time.Millisecond); {
				marker, votes := c.marker(node)
				if waited && votes {
					assert.GreaterOrEqual(c.t, time.Since(began), c.Wait(), "node %d votes too early", node)
					back.Add(1)
					return
				}
				waited = waited || marker != "" && !votes
			}
		})
	}
	fault := &harness.Fault{Name: what, Effect: judge.TakesNode | judge.Revives, Inject: func(_ *harness.World, s harness.Step) (func() error, error) {
		strike()
		c.await("the nodes lose their votes and get them back", func() bool { return back.Load() == int64(len(nodes)) })
		time.Sleep(c.TTL / 2) // a renewal confirms the keys there
		c.awaitWhole()
		if i := slices.Index(nodes, replicatedNode); i >= 0 {
			s.Servers[i].Rejoin()
		}
		return nil, nil
	}}
	require.NoError(c.t, c.world.Inject(harness.Step{Fault: fault, Nodes: nodes}))
}

// requireRefused checks that redlock run exits with 125 if it has these flags.
func (c *contest) requireRefused(flags ...string) {
	c.t.Helper()
	var said strings.Builder
	cmd := c.run(append(flags, "--wait=1m", jobKey, "--", "echo", "ran")...)
	cmd.Stderr = &said
	out, _ := cmd.Output()
	require.Empty(c.t, string(out), "two owners, with %v", flags)
	require.Equal(c.t, 125, cmd.ProcessState.ExitCode(), "%v: %s", flags, &said)
}

// awaitWhole returns once all nodes vote and have both keys. Both holders must still work.
func (c *contest) awaitWhole() {
	c.t.Helper()
	c.await("all nodes vote and have the keys", func() bool {
		for _, h := range c.holders {
			if !h.works() {
				c.t.Fatalf("the holder of %s has given up: %v", h.key, h.finish())
			}
		}
		for node := range c.Nodes {
			if _, votes := c.marker(node); !votes || c.server(node).Client().Exists(c.t.Context(), "lock:"+accountKey, "lock:"+jobKey).Val() != 2 {
				return false
			}
		}
		return true
	})
}

func (c *contest) await(what string, done func() bool) {
	c.t.Helper()
	c.world.Await(what, func() error {
		if !done() {
			return errors.New("not yet")
		}
		return nil
	})
}
