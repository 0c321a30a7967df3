//go:build linux

package presets

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

// These tests are about the faults themselves: one without any effect would still be counted.

// bench is servers without a workload, and a plain client for each link of one machine.
type bench struct {
	*harness.World
	clients []*redis.Client
}

func newBench(t *testing.T, topology harness.Standalone) *bench {
	t.Parallel()
	long(t)
	topology.Fresh = true
	b := &bench{World: harness.NewWorld(t, topology)}
	for _, url := range b.Connect("c0") {
		c := redis.NewClient(&redis.Options{Addr: harness.Host(url), MaxRetries: -1, PoolSize: 1, ContextTimeoutEnabled: true})
		t.Cleanup(func() { _ = c.Close() })
		b.clients = append(b.clients, c)
	}
	return b
}

// step returns a fault with the targets that a plan gives it.
func (b *bench) step(name string) harness.Step {
	plan, err := harness.Random{Duration: 10 * time.Second, Pace: time.Second, Only: []string{name}}.Plan(b.World)
	require.NoError(b.T, err)
	return plan[0]
}

// during calls f while a fault lasts.
func (b *bench) during(s harness.Step, f func()) {
	heal, err := b.Begin(s)
	require.NoError(b.T, err, s.Name)
	f()
	require.NoError(b.T, heal(), s.Name)
}

// healthy returns nil if every node answers at once, takes a write and has the right time.
func (b *bench) healthy() error {
	const tolerance = 100 * time.Millisecond
	for i, c := range b.clients {
		ctx, cancel := context.WithTimeout(b.T.Context(), 150*time.Millisecond)
		before := time.Now()
		err := c.Set(ctx, "written", 1, time.Second).Err()
		now, timeErr := c.Time(ctx).Result()
		cancel()
		if err := errors.Join(err, timeErr); err != nil {
			return fmt.Errorf("node %d: %w", i, err)
		}
		if before.Sub(now) > tolerance || time.Until(now) > tolerance {
			return fmt.Errorf("node %d's clock is off by %v", i, time.Until(now))
		}
	}
	return nil
}

// checkFeltAndHealed checks that a fault which lasts is noticed meanwhile, and that each leaves no
// trace.
func (b *bench) checkFeltAndHealed(name string) {
	b.Await("all is healthy before "+name, b.healthy)
	s := b.step(name)
	s.Chance = 1 // a clock goes wrong by more than the tolerance
	b.during(s, func() {
		if s.Max > 0 && name != "old-snapshot" { // that one strikes at its end
			require.Eventually(b.T, func() bool { return b.healthy() != nil }, 10*time.Second, time.Millisecond, "%s is not felt", name)
		}
	})
	b.Await("all is healthy after "+name, b.healthy)
}

func TestEveryFaultIsFeltAndHealed(t *testing.T) {
	b := newBench(t, harness.Plain(harness.Timing{}))
	for _, f := range b.Catalogue() {
		if f.Name != "replay" { // it needs requests
			b.checkFeltAndHealed(f.Name)
		}
	}
}

// Faults of links and by commands are the same for all servers.
func TestEveryFaultOfContainersIsFeltAndHealed(t *testing.T) {
	needsContainers(t)
	b := newBench(t, harness.Containers(harness.Timing{}))
	for _, name := range []string{"freeze", "kill", "restart-empty", "restart-aof", "restart-rdb", "disconnect"} {
		b.checkFeltAndHealed(name)
	}
}

func TestWhatIsForgottenIsGone(t *testing.T) {
	b, ctx := newBench(t, harness.Plain(harness.Timing{})), t.Context()
	for name, gone := range map[string]bool{
		"restart-empty": true, "flushall": true, "restart-majority-empty": true, "flush-majority": true,
		"restart-aof": false, "restart-rdb": false, "old-snapshot": true, "script-flush": false, "client-kill": false,
	} {
		s := b.step(name)
		write := func() {
			for _, i := range s.Nodes {
				c := b.Nodes[i].Server().Client()
				require.NoError(t, c.Set(ctx, name, 1, 0).Err())
				// A write is answered before it is in the file, while the previous one is being
				// synced.
				require.Eventually(t, func() bool {
					info := c.Info(ctx, "persistence").Val()
					return strings.Contains(info, "aof_enabled:0") || strings.Contains(info, "aof_pending_bio_fsync:0") && strings.Contains(info, "aof_buffer_length:0")
				}, time.Minute, time.Millisecond)
			}
		}
		if name == "old-snapshot" {
			b.during(s, write)
		} else {
			write()
			require.NoError(t, b.Inject(s))
		}
		for _, i := range s.Nodes {
			n, err := b.Nodes[i].Server().Client().Exists(ctx, name).Result()
			require.NoError(t, err)
			require.Equal(t, gone, n == 0, name)
		}
	}
}

// These faults last only a moment and delete no data: a connection, or the scripts, are gone.
func TestFaultsOfAMomentAreFelt(t *testing.T) {
	b, ctx := newBench(t, harness.Standalone{Nodes: 1}), t.Context()
	client, script := b.clients[0], redis.NewScript(`return 1`)
	for _, name := range []string{"half-open", "client-kill", "script-flush"} {
		require.NoError(t, script.Load(ctx, client).Err())
		require.NoError(t, script.EvalSha(ctx, client, nil).Err())
		before := client.ClientID(ctx).Val()
		require.NoError(t, b.Inject(b.step(name)))
		// After client-kill, the client sees the end of its connection before it sends, and makes
		// another.
		if name != "client-kill" {
			require.Error(t, script.EvalSha(ctx, client, nil).Err(), name)
		}
		if name != "script-flush" {
			b.Await("a new connection", func() error { return client.Ping(ctx).Err() })
			require.NotEqual(t, before, client.ClientID(ctx).Val(), name)
		}
	}
}

func TestRequestsComeTwice(t *testing.T) {
	const key = "a \"key\"\n\x00"
	b, ctx := newBench(t, harness.Standalone{Nodes: 1}), t.Context()
	require.ErrorContains(t, b.Inject(b.step("replay")), "nothing that could be repeated")

	client, add := b.clients[0], redis.NewScript(`return redis.call('INCRBY', KEYS[1], ARGV[1])`)
	require.NoError(t, add.Load(ctx, client).Err())
	replayed, sent := make(chan error, 1), int64(0)
	go func() { replayed <- b.Inject(b.step("replay")) }()
	for ; len(replayed) == 0; time.Sleep(time.Millisecond) {
		require.NoError(t, add.EvalSha(ctx, client, []string{key}, 1).Err())
		sent++
	}
	require.NoError(t, <-replayed)
	repeated := b.Notes().Repeated
	require.Positive(t, repeated)
	require.LessOrEqual(t, repeated, sent)
	require.Equal(t, fmt.Sprint(sent+repeated), client.Get(ctx, key).Val())
}

func TestAFailoverLosesTheLastWritesAndIsHealed(t *testing.T) {
	b, ctx := newBench(t, harness.Standalone{Nodes: 1, Replicated: 1, MaxLag: 30 * time.Second}), t.Context()
	for i, name := range []string{"failover-killed", "failover-frozen", "failover-cut-off"} {
		old := b.Nodes[0].Server()
		_, err := old.Client().Pipelined(ctx, func(p redis.Pipeliner) error {
			p.FlushAll(ctx)
			p.Set(ctx, "replicated", 1, 0)
			return p.Do(ctx, "WAIT", 2, 0).Err()
		})
		require.NoError(t, err)
		old.CutOff()
		require.NoError(t, old.Client().Set(ctx, "last", 1, 0).Err())
		b.during(b.step(name), func() {})

		require.EqualValues(t, i+1, b.Notes().Lossy, name)
		info, err := old.Replication()
		require.NoError(t, err)
		require.Equal(t, "slave", info["role"], name)
		b.Await("the endpoint leads to a master", b.healthy)
		require.ElementsMatch(t, []string{"replicated"}, b.clients[0].Keys(ctx, "[rl]*").Val(), name)
	}
}

func TestProcessesAreFrozenStarvedAndReplaced(t *testing.T) {
	b := newBench(t, harness.Standalone{Nodes: 1})
	p := b.Spawn("c0", func(int) *exec.Cmd { return exec.Command("sleep", "600") })
	stopped := func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
		require.NoError(t, err)
		return strings.Contains(string(stat), ") T ")
	}
	b.during(b.step("freeze-client"), func() { require.True(t, stopped()) })
	require.False(t, stopped())
	b.during(b.step("starve-client"), func() {
		for _, want := range []bool{true, false, true, false} {
			require.Eventually(t, func() bool { return stopped() == want }, time.Minute, time.Millisecond)
		}
	})
	require.False(t, stopped())
	killed := p.Pid()
	b.during(b.step("kill-client"), func() { require.NoDirExists(t, fmt.Sprint("/proc/", killed)) })
	require.NotEqual(t, killed, p.Pid())
	require.False(t, stopped())
}
