package locking

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAHungNodeCostsNothing(t *testing.T) {
	hang := map[string]func(r *Rig) (urls []string){
		"frozen": func(r *Rig) []string {
			r.Freeze(0)
			return r.URLs()
		},
		"black hole": func(r *Rig) []string {
			proxies, urls := r.BehindProxies()
			proxies[0].BlackHole(true)
			return urls
		},
	}
	for how, urls := range hang {
		t.Run(how, func(t *testing.T) {
			r := NewRig(t, Timed)
			long := []redlock.Option{redlock.WithTTL(time.Hour), redlock.WithRestartGuard(time.Hour)}
			Warm(t, r.Pool(long...)) // only the first pool of a keyspace waits for every node
			p := r.PoolOf(urls(r), long...)
			var longest time.Duration
			timed := func(f func() error) {
				start := time.Now()
				require.NoError(t, f())
				longest = max(longest, time.Since(start))
			}
			for range 30 {
				var l *redlock.Lock
				timed(func() (err error) { l, err = p.Lock(bg, "a"); return err })
				timed(func() error { return l.Extend(bg) })
				timed(func() error { return l.Unlock(bg) })
			}
			t.Log("longest call:", longest)
			OnTime(t, longest, NodeTimeout/2, "nobody waits for the hung node")

			Soon(t, NodeTimeout+Slack, "the node is out", func() error { return Is(p.Stats().Nodes[0].Down != "") })
			n := p.Stats().Nodes[0]
			require.Contains(t, n.Down, "still connecting")
			require.Zero(t, n.Queued)
			require.LessOrEqual(t, n.Pipelines, uint64(3), "nothing piles up behind it")
		})
	}
}

func TestNodes160MillisecondsAwayWorkByDefault(t *testing.T) {
	r := NewRig(t, Timed)
	proxies, urls := r.BehindProxies()
	proxies.Delay(160 * time.Millisecond) // there and back
	p := r.PoolOf(urls)
	l, err := p.TryLock(bg, "a")
	Succeeds(t, err)
	Succeeds(t, l.Extend(bg))
	Succeeds(t, l.Unlock(bg))
	for _, n := range p.Stats().Nodes {
		assert.Zero(timing.Sensitive(t), n.Timeouts)
	}
}

func TestSlowNodesDoNotSlowManyCallers(t *testing.T) { // benchmarks hold it to 1.5 x
	r := NewRig(t, Timed)
	proxies, urls := r.BehindProxies()
	p := r.WarmPoolOf(urls, redlock.WithNodeTimeout(time.Second))
	healthy, calm := load(t, p, 200)
	proxies[0].Delay(200 * time.Millisecond)
	proxies[1].Delay(2 * time.Second)
	slow, busy := load(t, p, 200)
	proxies[0].Delay(0)
	proxies[1].Delay(0)
	ratio := float64(slow) / float64(healthy)
	t.Logf("p99 of Lock + Unlock: %v healthy, %v with two slow nodes: %.2f x; goroutines: %d, %d",
		healthy, slow, ratio, calm, busy)
	require.LessOrEqual(t, busy, calm+30, "a slow node holds no goroutines") // each new connection has some in its proxy
	assert.LessOrEqual(timing.Sensitive(t), ratio, 3.0, "the callers are slowed")
}

// load makes callers lock and unlock ten times a second, each on its own resource. It returns the 99th percentile of
// Lock + Unlock and the largest number of goroutines.
func load(t *testing.T, p *redlock.Pool, callers int) (p99 time.Duration, goroutines int) {
	t.Helper()
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	end := time.Now().Add(1500 * time.Millisecond)
	for i := range callers {
		wg.Go(func() {
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for ; time.Now().Before(end); <-tick.C {
				start := time.Now()
				if err := Unlocked(p.Lock(bg, fmt.Sprint("r", i))); err != nil {
					IfSlow(t, err).Error(err)
					return
				}
				mu.Lock()
				took = append(took, time.Since(start))
				mu.Unlock()
			}
		})
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for ; time.Now().Before(end); <-tick.C {
		goroutines = max(goroutines, runtime.NumGoroutine())
	}
	wg.Wait()
	require.NotEmpty(t, took)
	return percentile(took, 0.99), goroutines
}

func TestAMajorityFrozenDuringAcquireLeavesNothing(t *testing.T) {
	r := NewRig(t, Timed)
	const ttl = 4500 * time.Millisecond // longer than an undo may take, so that no key is gone by itself
	p := r.WarmPool(redlock.WithTTL(ttl))

	// Somebody locks and unlocks all the time, so that the freeze meets acquires under way.
	ctx, stop := context.WithCancel(bg)
	var busy sync.WaitGroup
	busy.Go(func() {
		for ctx.Err() == nil {
			l, err := p.TryLock(bg, "busy")
			if err != nil {
				continue
			}
			if left := time.Until(l.ValidUntil()); left < ttl/2 {
				t.Errorf("a lock with %v left", left)
			}
			_ = l.Unlock(bg)
		}
	})
	defer busy.Wait()
	defer stop()
	r.Freeze(Majority...)
	thawAt := time.Now().Add(ttl * 3 / 2)
	for time.Now().Before(thawAt) {
		Within(t, NodeTimeout+50*time.Millisecond, "TryLock", func() {
			RequireNoQuorum(t, p, "a")
		})
	}
	stop()
	busy.Wait()
	r.Thaw(Majority...)
	r.Gone()
}

func TestEachNodeSaysWhyItFailed(t *testing.T) {
	r := NewRig(t, Real)
	c := r.Server(4).Client()
	require.NoError(t, c.Do(bg, "ACL", "SETUSER", "guarded", "on", ">right", "~*", "+@all").Err())
	dead := r.Another()
	dead.Kill()
	const secret = "wrong-secret"
	urls := append(r.URLs()[:4:4], // of seven, four are well
		dead.URL(),
		"redis://guarded:"+secret+"@"+r.Server(4).Addr(),
		"redis://no-such-host..invalid:6379", // malformed, so no name server is asked
	)
	require.NoError(t, MustLock(t, r.PoolOf(urls)).Unlock(bg))

	// One URL uses TLS, but its server does not. One pool needs every node, so that its error names each of them.
	urls = append(urls, "rediss://"+r.Server(3).Addr())
	urls = slices.Delete(urls, 3, 4)
	p := r.PoolOf(urls, redlock.WithQuorum(redlock.All), redlock.WithKeyPrefix("")) // a keyspace of its own
	want := map[int]string{3: "connection refused", 4: "WRONGPASS", 5: "no-such-host..invalid", 6: "tls"}
	require.NotContains(t, RequireNoQuorum(t, p, "a").Error(), secret)
	Eventually(t, "each node has its reason", func() error {
		for i, word := range want {
			down := p.Stats().Nodes[i].Down
			require.NotContains(t, down, secret)
			if !strings.Contains(down, word) && !(i >= 5 && strings.Contains(down, "connecti")) { // a resolver or server may be slower
				return fmt.Errorf("node %d says %q", i, down)
			}
		}
		return nil
	})
}

func TestNoReplyMakesAPanic(t *testing.T) { // garbage, wrong types and huge replies
	for name, reply := range map[string]string{
		"nil": "$-1\r\n", "another's type": "+OK\r\n", "wrong shape": "*3\r\n:1\r\n:2\r\n:3\r\n", "huge bulk": "$9999999999\r\n",
		"huge array": "*999999999\r\n", "deep": strings.Repeat("*1\r\n", 10_000), "noise": "\x00\xff\x17\r\n", "number": ":-77\r\n",
		"HTTP": "HTTP/1.1 400 Bad Request\r\n\r\n", "endless line": "+" + strings.Repeat("x", 1<<20), "error": "-\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, Timed)
			tapes, urls := behindTapes(t, r)
			p := r.WarmPoolOf(urls, redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard)) // garbage may look like a clock step

			// 1. A minority sends wrong replies: nothing happens.
			tapes[0].forge(reply)
			tapes[1].forge(reply)
			for range 3 {
				l := MustLock(t, p)
				require.NoError(t, l.Extend(bg))
				require.NoError(t, l.Unlock(bg))
			}

			// 2. A majority does so: there is no quorum, and the error names the reasons.
			tapes[2].forge(reply)
			Within(t, NodeTimeout, "TryLock", func() {
				require.GreaterOrEqual(t, len(scenario.NodeReasons(t, RequireNoQuorum(t, p, "a"))), 3)
			})

			// 3. The replies are right again.
			for _, tape := range tapes {
				tape.forge("")
			}
			Warm(t, p)
		})
	}
}

func TestLockWaitsForNodesToComeBack(t *testing.T) {
	r := NewRig(t, ContainersInCI)
	p := r.Guarded(r.URLs(), redlock.WithRetry(20*time.Millisecond, 200*time.Millisecond))
	r.Each(All, (*servers.Server).Kill)
	require.Len(t, scenario.NodeReasons(t, RequireNoQuorum(t, p, "a")), 5)
	w := StartWaiter(t, p)
	Until(t, "it has tried some times", func() bool { return p.Stats().NoQuorum > 3 })
	r.Each(All, (*servers.Server).Restart)
	w.Gets(time.Now(), NodeTimeout+Guard+Guard/100+200*time.Millisecond+Slack) // a probe, the guard with its drift, and a pause
}

// percentile returns the given percentile of ds; p is from 0 to 1. It sorts ds.
func percentile(ds []time.Duration, p float64) time.Duration {
	slices.Sort(ds)
	return ds[min(len(ds)-1, int(float64(len(ds))*p))]
}
