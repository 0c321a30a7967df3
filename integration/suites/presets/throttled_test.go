//go:build linux

package presets

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const envThrottledNodes = "REDLOCK_TEST_THROTTLED_NODES"

// A process has 20 busy goroutines, and runs for 10 ms in every 100, as under a CPU limit. An
// answer then waits seconds for its reader.
func TestSwitchingAThrottledProcessGetsItsLocks(t *testing.T) {
	long(t)
	processes := servers.WithProvider(servers.NeedsProcesses(t))
	start := func(t *testing.T, n int) *servers.Set {
		set := servers.Start(t, n, processes)
		redlocktest.Init(t, set.Clients()...)
		return set
	}
	for name, c := range map[string]struct {
		setUp func(*testing.T) (urls, env []string)
		work  func(*testing.T, []string)
	}{
		"one_server": {func(t *testing.T) (_, _ []string) { return start(t, 1).URLs(), nil }, lockByURLs},
		"tunnel":     {func(t *testing.T) (_, _ []string) { return start(t, 1).URLs(), nil }, lockThroughTunnel},
		"one_of_three_frozen": {func(t *testing.T) (_, _ []string) {
			set := start(t, 3)
			set.Server(0).Freeze()
			t.Cleanup(set.Server(0).Thaw)
			return set.URLs(), nil
		}, lockByURLs},
		"cluster_with_TLS": {func(t *testing.T) (_, _ []string) {
			c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, TLS: true})
			redlocktest.InitUniversal(t, "lock:", 1, c.NewClient())
			// To parse the system's certificates would take the child longer than go-redis' dialer
			// waits.
			return []string{c.URL(1)}, []string{"SSL_CERT_FILE=" + c.CAFile(), "SSL_CERT_DIR=" + t.TempDir()}
		}, lockByURLs},
		"silent_server": {func(t *testing.T) (_, _ []string) { return start(t, 1).URLs(), nil }, timeOut},
	} {
		t.Run(name, func(t *testing.T) {
			if urls := os.Getenv(envThrottledNodes); urls != "" {
				keepBusy(t, 20)
				c.work(t, strings.Fields(urls))
				return
			}
			t.Parallel()
			urls, env := c.setUp(t)
			rerunThrottled(t, append(env, envThrottledNodes+"="+strings.Join(urls, " ")))
		})
	}
}

// rerunThrottled runs this test in a child process.
func rerunThrottled(t *testing.T, env []string) {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	var out bytes.Buffer
	child := exec.CommandContext(ctx, os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	child.Env = append(append(os.Environ(), env...), "GOMAXPROCS=2")
	child.Stdout, child.Stderr, child.SysProcAttr = &out, &out, &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	require.NoError(t, child.Start())
	go func() { // ends with the child
		for child.Process.Signal(syscall.SIGSTOP) == nil {
			time.Sleep(90 * time.Millisecond)
			_ = child.Process.Signal(syscall.SIGCONT)
			time.Sleep(10 * time.Millisecond)
		}
	}()
	require.NoError(t, child.Wait(), "%s", &out)
	_, result, found := strings.Cut(out.String(), "throttled: ")
	require.True(t, found, "%s", &out)
	result, _, _ = strings.Cut(result, "\n")
	t.Log(result)
}

func keepBusy(t *testing.T, goroutines int) {
	var done atomic.Bool
	t.Cleanup(func() { done.Store(true) })
	for range goroutines {
		go func() {
			for !done.Load() {
				continue
			}
		}()
	}
}

func lockByURLs(t *testing.T, urls []string) {
	pool, err := redlock.Open(urls)
	require.NoError(t, err)
	useEveryCall(t, pool)
}

// tunnel has no deadlines, so its bytes pass through further goroutines.
type tunnel struct{ net.Conn }

func (tunnel) SetReadDeadline(time.Time) error { return os.ErrNoDeadline }

func lockThroughTunnel(t *testing.T, urls []string) {
	opts, err := redis.ParseURL(urls[0])
	require.NoError(t, err)
	opts.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, network, addr)
		return tunnel{nc}, err
	}
	pool, err := redlock.New([]*redis.Client{redis.NewClient(opts)})
	require.NoError(t, err)
	useEveryCall(t, pool)
}

func useEveryCall(t *testing.T, pool *redlock.Pool) {
	defer pool.Close()
	const calls = 10
	began, locked := time.Now(), 0
	for i := range calls {
		name := fmt.Sprint("account:", i)
		l, err := pool.TryLock(t.Context(), name)
		if !assert.NoError(t, err, "call %d", i) {
			continue
		}
		if locked++; i == calls-1 {
			assert.NoError(t, l.Extend(t.Context()))
			_, err = pool.Inspect(t.Context(), name)
			assert.NoError(t, err)
		}
		assert.NoError(t, l.Unlock(t.Context()))
	}
	t.Logf("throttled: %d of %d calls got their lock, in %v", locked, calls, time.Since(began).Round(time.Second))
}

func timeOut(t *testing.T, urls []string) {
	pool, err := redlock.Open(urls)
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.Ready(t.Context()))
	opts, err := redis.ParseURL(urls[0])
	require.NoError(t, err)
	opts.ReadTimeout = time.Minute
	require.NoError(t, redis.NewClient(opts).ClientPause(t.Context(), time.Hour).Err())
	began := time.Now()
	_, err = pool.TryLock(t.Context(), "account:1")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NotZero(t, pool.Stats().Nodes[0].Timeouts, "%v", err)
	t.Logf("throttled: silence was noticed after %v", time.Since(began).Round(time.Second))
}
