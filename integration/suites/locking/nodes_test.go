package locking

import (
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
	// Each new connection has some goroutines in its proxy.
	require.LessOrEqual(t, busy, calm+30, "a slow node holds no goroutines")
	assert.LessOrEqual(timing.Sensitive(t), ratio, 3.0, "the callers are slowed")
}

// load makes callers lock and unlock ten times a second, each on its own resource. It returns the
// 99th percentile of Lock + Unlock and the largest number of goroutines.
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

func TestEachNodeSaysWhyItFailed(t *testing.T) {
	r := NewRig(t)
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

	// One URL uses TLS, but its server does not. One pool needs every node, so that its error names
	// each of them.
	urls = append(urls, "rediss://"+r.Server(3).Addr())
	urls = slices.Delete(urls, 3, 4)
	// The pool has a keyspace of its own.
	p := r.PoolOf(urls, redlock.WithQuorum(redlock.All), redlock.WithKeyPrefix(""))
	want := map[int]string{3: "connection refused", 4: "WRONGPASS", 5: "no-such-host..invalid", 6: "tls"}
	require.NotContains(t, RequireNoQuorum(t, p, "a").Error(), secret)
	Eventually(t, "each node has its reason", func() error {
		for i, word := range want {
			down := p.Stats().Nodes[i].Down
			require.NotContains(t, down, secret)
			// A resolver or server may be slower.
			if !strings.Contains(down, word) && !(i >= 5 && strings.Contains(down, "connecti")) {
				return fmt.Errorf("node %d says %q", i, down)
			}
		}
		return nil
	})
}

func TestLockWaitsForNodesToComeBack(t *testing.T) {
	r := NewRig(t, ContainersInCI)
	p := r.Guarded(r.URLs(), redlock.WithRetry(20*time.Millisecond, 200*time.Millisecond))
	r.Each(All, (*servers.Server).Kill)
	require.Len(t, scenario.NodeReasons(t, RequireNoQuorum(t, p, "a")), 5)
	w := StartWaiter(t, p)
	Until(t, "it has tried some times", func() bool { return p.Stats().NoQuorum > 3 })
	r.Each(All, (*servers.Server).Restart)
	// The time is for a probe, the guard with its drift, and a pause.
	w.Gets(time.Now(), NodeTimeout+Guard+Guard/100+200*time.Millisecond+Slack)
}

// percentile returns the given percentile of ds; p is from 0 to 1. It sorts ds.
func percentile(ds []time.Duration, p float64) time.Duration {
	slices.Sort(ds)
	return ds[min(len(ds)-1, int(float64(len(ds))*p))]
}
