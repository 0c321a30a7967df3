//go:build linux

package presets

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSwitchingBestEffortOnOneServer(t *testing.T) {
	t.Parallel()
	for name, roundTrip := range map[string]time.Duration{"near": 0, "20 ms away": 20 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var dialPause time.Duration
			if roundTrip > 0 { // a proxy adds it
				rig.SkipIfShort(t)
				dialPause = longestDialPause
			}
			managed := servers.WithArgs("--maxmemory", "64mb", "--maxmemory-policy", "volatile-lru")
			site := harness.Standalone{Nodes: 1, Fresh: true, RoundTrip: roundTrip, Provider: servers.NeedsProcesses(t), Options: []servers.Option{managed}}.Start(t)
			s := site.Nodes[0].Server()
			client := func() redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: harness.Host(site.URLs[0])}) }
			c := newComparison(t, client, client)
			c.through("first start", func() {})
			c.through("restart", s.Restart)
			c.through("flush", func() { require.NoError(t, s.Client().FlushAll(t.Context()).Err()) })
			if testing.Short() {
				return
			}
			c.throughOutage("restart of 3 s", dialPause, func() { s.Kill(); time.Sleep(3 * time.Second); s.Restart() })
			c.through("INFO and CONFIG denied", func() {
				require.NoError(t, s.Client().Do(t.Context(), "acl", "setuser", "default", "-info", "-config").Err())
				require.NoError(t, s.Client().Do(t.Context(), "client", "kill", "type", "normal").Err())
			})
		})
	}
}

func oneMasterUnderSentinels(d harness.Timing) harness.Sentinel {
	return harness.Sentinel{Timing: d, Nodes: 1, MaxLag: 10 * time.Second, DownAfter: 2 * time.Second}
}

func TestSwitchingBestEffortUnderSentinels(t *testing.T) {
	rig.SkipIfShort(t)
	t.Parallel()
	for name, ours := range map[string]func(*redis.FailoverOptions) *redis.Client{"our client": redlock.NewFailoverClient, "go-redis": redis.NewFailoverClient} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := oneMasterUnderSentinels(harness.Defaults).Start(t).Nodes[0].(*harness.Group)
			for _, s := range g.Members {
				require.NoError(t, s.Client().ConfigSet(t.Context(), "min-replicas-to-write", "0").Err())
			}
			c := newComparison(t, func() redis.UniversalClient { return ours(g.FailoverOptions()) },
				func() redis.UniversalClient { return redis.NewFailoverClient(g.FailoverOptions()) })
			c.through("first start", func() {})
			c.through("planned failover", func() {
				old := g.Server()
				rig.Eventually(t, "a failover begins", func() error { return g.Sentinels().Commands[0].Failover(t.Context(), g.Name).Err() })
				require.NoError(t, g.Replace(old))
				time.Sleep(2 * time.Second)
				l := rig.MustAcquire(t, c.busy.ours, "moved")
				assert.Equal(timing.Sensitive(t), l.Token(), g.Server().Client().Get(t.Context(), "lock:moved").Val(), "still on the old master")
				require.NoError(t, l.Unlock(t.Context()))
			})
			c.throughOutage("crash", longestDialPause, func() { old := g.Server(); old.Kill(); require.NoError(t, g.Replace(old)) })
		})
	}
}

func TestSwitchingBestEffortOnACluster(t *testing.T) {
	rig.SkipIfShort(t)
	t.Parallel()
	cluster := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: 2 * time.Second})
	client := func() redis.UniversalClient { return redis.NewClusterClient(cluster.Options()) }
	c, slot := newComparison(t, client, client), comparedSlot.Number
	c.through("first start", func() {})
	c.through("flush", cluster.Master(slot).Flush)
	held := rig.MustAcquire(t, c.busy.ours, "held")
	c.through("planned failover", func() {
		old := cluster.Master(slot)
		old.Replicas()[0].Failover(servers.Orderly)
		cluster.AwaitMaster(slot, old)
		cluster.AwaitWhole()
	})
	c.through("resharding", func() { cluster.Reshard(slot, cluster.Master((slot+protocol.Slots/2)%protocol.Slots)) })
	require.NoError(t, held.Extend(t.Context()))
	require.NoError(t, held.Unlock(t.Context()))
	c.through("crash", func() { old := cluster.Master(slot); old.Kill(); cluster.AwaitMaster(slot, old) })
}

func TestSwitchingBestEffortKeepsTheBooksRight(t *testing.T) {
	rig.SkipIfShort(t)
	t.Parallel()
	unguarded := harness.Timing{TTL: 10 * time.Second, Failover: harness.Defaults.Failover}
	restart, flush, evict := harness.Find("restart-empty"), harness.Find("flushall"), &harness.Fault{Name: "eviction", Inject: evictAll}
	behind := &harness.Fault{Name: "flush-and-clock-behind", Inject: func(w *harness.World, s harness.Step) (func() error, error) {
		s.Servers[0].StepClock(-time.Hour)
		return flush.Inject(w, s)
	}}
	for name, run := range map[string]struct {
		harness.Topology
		faults []*harness.Fault
	}{
		"one server": {harness.Standalone{Timing: unguarded, Nodes: 1, Fresh: true, Clocks: true, Provider: servers.NeedsProcesses(t)},
			[]*harness.Fault{restart, flush, evict, behind}},
		"Sentinel": {oneMasterUnderSentinels(unguarded), []*harness.Fault{flush, harness.Find("failover-killed")}},
	} {
		t.Run(name, func(t *testing.T) {
			service := lightPayments(t, buildPayments)
			summary := harness.Run(t, run.Topology, service.UnderOwners(run.faults...), service, service.Checks())
			if !t.Failed() {
				t.Logf("RESULT: With best effort (%s) the books are right after %d transfers and %d faults.", name, service.Transfers(), summary.Faults)
			}
		})
	}
}

// The owners keep running, so the promoted replica lacks their locks and counters. A master that is
// cut off goes on granting locks. The service uses the group's endpoint: at the address that
// Sentinels name, it would be cut off together with the replicas.
func TestSwitchingBestEffortKeepsTheBooksRightIfAFailoverLosesWrites(t *testing.T) {
	rig.SkipIfShort(t)
	t.Parallel()
	service := lightPayments(t, buildPayments)
	service.Proxied = true // so that half of its processes move to the new master at once
	failovers := func(_ context.Context, w *harness.World) {
		progress := func() {
			goal := service.Transfers() + 100
			w.Await("more transfers are settled", func() error { return rig.Is(service.Transfers() >= goal) })
		}
		for _, name := range []string{"failover-cut-off", "failover-killed"} {
			progress()
			require.NoError(w.T, w.Inject(harness.Step{Fault: harness.Find(name), For: 3 * time.Second}))
			w.AwaitCalm()
		}
		progress()
	}
	site := harness.Standalone{Timing: harness.Timing{TTL: 10 * time.Second, Failover: harness.Defaults.Failover},
		Nodes: 1, Replicated: 1, MaxLag: 10 * time.Second}
	summary := harness.Run(t, site, harness.Script(failovers), service, service.Checks())
	require.Positive(t, summary.Lossy, "no failover has lost a write")
	t.Logf("RESULT: With best effort the books are right after %d transfers and %d failovers that lost writes.", service.Transfers(), summary.Lossy)
}

// evictAll makes a server evict its locks and fence counters.
func evictAll(w *harness.World, s harness.Step) (func() error, error) {
	ctx, c := w.T.Context(), s.Servers[0].Client()
	before := rig.Info(c, "stats", "evicted_keys")
	require.NoError(w.T, c.ConfigSet(ctx, "maxmemory-policy", "allkeys-lru").Err())
	require.NoError(w.T, c.ConfigSet(ctx, "maxmemory", "1").Err())
	w.Await("all keys are evicted", func() error {
		return rig.Is(c.DBSize(ctx).Val() == 0 && rig.Info(c, "stats", "evicted_keys") != before)
	})
	return nil, c.ConfigSet(ctx, "maxmemory", "0").Err()
}

// comparedSlot has the keys of both libraries, so that a cluster's faults hit them alike.
var comparedSlot = protocol.SlotOf("lock:", 0, 1)

// comparison makes the same calls at the same times with a best-effort pool and with redsync. Each
// call has a resource of its own.
type comparison struct {
	t          *testing.T
	busy, idle bothLibraries // the second makes one call after each event
	resources  atomic.Int64
}

// bothLibraries have their default settings.
type bothLibraries struct {
	ours   *redlock.Pool
	theirs *redsync.Redsync
}

// comparedCall is a kind of call, and how often it has failed to lock or to unlock.
type comparedCall struct {
	name                string
	waits               bool
	every, limit        time.Duration
	calls, ours, theirs atomic.Int64
}

func newComparison(t *testing.T, ours, theirs func() redis.UniversalClient) *comparison {
	open := func() bothLibraries {
		a, b := ours(), theirs()
		p, err := redlock.NewUniversal([]redis.UniversalClient{a}, redlock.WithBestEffort(), redlock.WithLogger(nil))
		require.NoError(t, err)
		t.Cleanup(func() { _, _, _ = p.Close(), a.Close(), b.Close() })
		return bothLibraries{p, redsync.New(goredis.NewPool(b))}
	}
	return &comparison{t: t, busy: open(), idle: open()}
}

// through makes calls from before an event until after it, and compares their failures.
func (c *comparison) through(name string, event func()) { c.throughOutage(name, 0, event) }

// longestDialPause is how much later a pool may find a server that is back, if its dials reach a
// proxy or Sentinels meanwhile. Quick ones from a whole fleet would overload those.
const longestDialPause = 2 * time.Second

// throughOutage is through for an event after which our calls may fail for so much longer.
func (c *comparison) throughOutage(name string, longer time.Duration, event func()) {
	const margin = 400 * time.Millisecond
	kinds := []*comparedCall{
		{name: "TryLock", every: 25 * time.Millisecond, limit: time.Minute},
		{name: "Lock", waits: true, every: 100 * time.Millisecond, limit: time.Minute},
		{name: "Lock within 1 s", waits: true, every: 200 * time.Millisecond, limit: time.Second},
	}
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	var calls sync.WaitGroup
	for _, k := range kinds {
		calls.Go(func() {
			for harness.Sleep(ctx, k.every) {
				c.begin(&calls, c.busy, k)
			}
		})
	}
	time.Sleep(margin)
	event()
	time.Sleep(longer)
	first := &comparedCall{name: "TryLock of an idle pool", limit: time.Minute}
	c.begin(&calls, c.idle, first)
	time.Sleep(margin)
	stop()
	calls.Wait()

	var results []string
	for _, k := range append(kinds, first) {
		results = append(results, fmt.Sprintf("%s %d : %d of %d", k.name, k.ours.Load(), k.theirs.Load(), k.calls.Load()))
		allowed := k.theirs.Load() + 1
		if k.every > 0 && k.theirs.Load() > 0 {
			allowed += int64(longer / k.every)
		}
		assert.LessOrEqual(timing.Sensitive(c.t), k.ours.Load(), allowed, "%s: %s", name, k.name)
	}
	assert.LessOrEqual(timing.Sensitive(c.t), first.ours.Load(), first.theirs.Load(), "%s: %s", name, first.name)
	c.t.Logf("RESULT: %s, failed calls (ours : redsync): %s.", name, strings.Join(results, "; "))
}

// begin starts one call of each library.
func (c *comparison) begin(calls *sync.WaitGroup, both bothLibraries, k *comparedCall) {
	resource := fmt.Sprint(comparedSlot.Tag, c.resources.Add(1))
	m := both.theirs.NewMutex(resource)
	ours, theirs := both.ours.TryLock, m.TryLockContext
	if k.calls.Add(1); k.waits {
		ours, theirs = both.ours.Lock, m.LockContext
	}
	count := func(failures *atomic.Int64, call func(context.Context) error) {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(c.t.Context(), k.limit)
			defer cancel()
			if call(ctx) != nil {
				failures.Add(1)
			}
		})
	}
	count(&k.ours, func(ctx context.Context) error { return rig.Unlocked(ours(ctx, resource)) })
	count(&k.theirs, func(ctx context.Context) (err error) {
		if err = theirs(ctx); err == nil {
			_, err = m.Unlock()
		}
		return err
	})
}
