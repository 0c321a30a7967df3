//go:build linux

package presets

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// generation is a stage of a service's move from redsync.
type generation string

const (
	onRedsync  generation = "redsync"
	onPolling  generation = "polling"
	onQueueing generation = "queueing"
)

const (
	hotKeyEnv      = "REDLOCK_TEST_HOT_KEY" // makes the test binary a hotKeyProcess
	hotKeyCallers  = 2                      // in each process
	hotKeyWork     = 5 * time.Millisecond
	hotKeyPatience = 31 * 150 * time.Millisecond // redsync's 32 tries, on average
)

// hotKeyProcess is a process whose callers all want one key.
type hotKeyProcess struct {
	Generation generation
	Addrs      []string
	Pause      time.Duration // between the calls of a caller, on average
	From, To   time.Time
	Output     string // a file for its calls
}

// hotKeyCall has its times from a clock that all processes share.
type hotKeyCall struct {
	Generation generation
	GaveUp     bool
	Got, Gave  time.Duration
}

func TestSwitchingFleetsShareAHotKey(t *testing.T) {
	if text := os.Getenv(hotKeyEnv); text != "" {
		var p hotKeyProcess
		require.NoError(t, json.Unmarshal([]byte(text), &p))
		p.play(t)
		return
	}
	long(t)
	// Among callers that poll, one keeps the key for many locks in a row. So their shares take long
	// to even out.
	for other, lasts := range map[generation]time.Duration{onRedsync: time.Minute, onQueueing: 10 * time.Second} {
		for _, nodes := range []int{1, 3} {
			for _, roundTrip := range []time.Duration{0, 10 * time.Millisecond} {
				for _, pause := range []time.Duration{0, 20 * time.Millisecond} {
					t.Run(fmt.Sprintf("%s,nodes=%d,rtt=%v,pause=%v", other, nodes, roundTrip, pause), func(t *testing.T) {
						t.Parallel()
						p := hotKeyProcess{Addrs: serversAt(t, nodes, roundTrip), Pause: pause, From: time.Now().Add(2 * time.Second)}
						p.To = p.From.Add(lasts)
						judgeHotKey(t, other, p.runAs(t, other, other, onPolling, onPolling))
					})
				}
			}
		}
	}
}

// serversAt starts servers at a distance. Several are initialized for the empty prefix; a single
// one is meant for best effort.
func serversAt(t *testing.T, n int, roundTrip time.Duration) (addrs []string) {
	set := servers.Start(t, n, servers.WithProvider(servers.Processes))
	if n > 1 {
		require.NoError(t, manage.Init(t.Context(), set.Clients(), ""))
	}
	for _, s := range set.All() {
		addr := s.Addr()
		if roundTrip > 0 {
			proxy := servers.Proxy(t, addr)
			proxy.Delay(roundTrip)
			addr = proxy.Addr()
		}
		addrs = append(addrs, addr)
	}
	return addrs
}

// open returns a pool for the servers of serversAt.
func (g generation) open(t *testing.T, addrs []string) *redlock.Pool {
	opts := []redlock.Option{redlock.WithKeyPrefix(""), redlock.WithLogger(nil)}
	if len(addrs) == 1 {
		opts = append(opts, redlock.WithBestEffort())
	}
	if g == onPolling {
		opts = append(opts, redlock.WithPolling(50*time.Millisecond, 250*time.Millisecond))
	}
	pool, err := redlock.Open(addrs, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// locker returns a function that runs work under the lock of a key, unless it gives up.
func (g generation) locker(t *testing.T, addrs []string) func(key string, work func()) {
	if g != onRedsync {
		pool := g.open(t, addrs)
		return func(key string, work func()) {
			_ = pool.Do(t.Context(), key, func(context.Context) error { work(); return nil }, redlock.WithMaxWait(hotKeyPatience))
		}
	}
	var pools []redsyncredis.Pool
	for _, addr := range addrs {
		c := redis.NewClient(&redis.Options{Addr: addr})
		t.Cleanup(func() { _ = c.Close() })
		pools = append(pools, goredis.NewPool(c))
	}
	return func(key string, work func()) {
		if m := redsync.New(pools...).NewMutex(key); m.Lock() == nil {
			work()
			_, _ = m.Unlock()
		}
	}
}

// runAs runs a process of each generation, and returns the calls of all.
func (p hotKeyProcess) runAs(t *testing.T, generations ...generation) (all []hotKeyCall) {
	var running sync.WaitGroup
	var outputs []string
	for _, g := range generations {
		p.Generation, p.Output = g, filepath.Join(t.TempDir(), "calls")
		text, err := json.Marshal(p)
		require.NoError(t, err)
		outputs = append(outputs, p.Output)
		running.Go(func() {
			out, err := run(time.Until(p.To)+time.Minute, []string{hotKeyEnv + "=" + string(text)}, os.Args[0], "-test.run=^TestSwitchingFleetsShareAHotKey$")
			assert.NoError(t, err, out)
		})
	}
	running.Wait()
	for _, name := range outputs {
		var calls []hotKeyCall
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &calls))
		all = append(all, calls...)
	}
	return all
}

func (p hotKeyProcess) play(t *testing.T) {
	under, now := p.Generation.locker(t, p.Addrs), redlocktest.NewHistory().Now
	time.Sleep(time.Until(p.From))
	var callers sync.WaitGroup
	calls := make([][]hotKeyCall, hotKeyCallers)
	for i := range calls {
		callers.Go(func() {
			for time.Now().Before(p.To) {
				c := hotKeyCall{Generation: p.Generation, GaveUp: true}
				under("hot", func() {
					c.GaveUp, c.Got = false, now()
					time.Sleep(hotKeyWork)
					c.Gave = now()
				})
				calls[i] = append(calls[i], c)
				time.Sleep(rand.N(2*p.Pause + 1))
			}
		})
	}
	callers.Wait()
	text, err := json.Marshal(slices.Concat(calls...))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(p.Output, text, 0o600))
}

func judgeHotKey(t *testing.T, other generation, calls []hotKeyCall) {
	slices.SortFunc(calls, func(a, b hotKeyCall) int { return cmp.Compare(a.Got, b.Got) })
	locks, gaveUp := map[generation]int{}, map[generation]int{}
	var last hotKeyCall
	for _, c := range calls {
		if c.GaveUp {
			gaveUp[c.Generation]++
			continue
		}
		require.GreaterOrEqual(t, c.Got, last.Gave, "two owners: %+v and %+v", last, c)
		locks[c.Generation]++
		last = c
	}
	t.Logf("RESULT: %s: %s got %d locks and gave up %d times, polling %d and %d.", t.Name(), other, locks[other], gaveUp[other],
		locks[onPolling], gaveUp[onPolling])
	ratio := 2
	if other == onQueueing { // a call that meets another polling one still pauses first
		ratio = 5
	}
	for side, rival := range map[generation]generation{other: onPolling, onPolling: other} {
		assert.Less(timing.Sensitive(t), locks[rival], ratio*locks[side], "%s starves", side)
		assert.LessOrEqual(timing.Sensitive(t), 6*gaveUp[side], locks[side]+gaveUp[side], "%s gives up too often", side)
	}
}
