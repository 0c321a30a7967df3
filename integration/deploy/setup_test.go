//go:build linux

package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/relay"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/require"
)

const (
	files    = "../../docs/deploy/"
	password = "5f0c2e7a91d34b68"
)

// binary is the built command.
var binary string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "redlock-deploy")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	binary = filepath.Join(dir, "redlock")
	if out, err := exec.Command("go", "build", "-C", "../..", "-o", binary, "./cmd/redlock").CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%v: %s", err, out))
	}
	m.Run()
}

// scale is the settings of all clients, and the times that go with them.
type scale struct {
	ttl, wait time.Duration // wait: the restart guard and the failover time
	speedUp   time.Duration // divides downtimes and the period of probes
	options   []redlock.Option
	flags     string
}

const shortTTL = 3 * time.Second

// newScale returns the defaults, or short times with this guard.
func newScale(guard time.Duration) scale {
	if os.Getenv("REDLOCK_TEST_DEFAULTS") != "" {
		return scale{ttl: 30 * time.Second, wait: 45 * time.Second, speedUp: 1}
	}
	const ttl, failover = shortTTL, 100 * time.Millisecond
	return scale{ttl: ttl, wait: guard + failover, speedUp: 10, flags: fmt.Sprintf("--guard=%v --failover=%v", guard, failover),
		options: []redlock.Option{redlock.WithTTL(ttl), redlock.WithRestartGuard(guard), redlock.WithFailover(failover)}}
}

// fleet is new servers with a password.
type fleet struct {
	*servers.Set
	scale
	t           *testing.T
	addrs, urls []string
}

func newFleet(t *testing.T, n int, args ...string) *fleet {
	f := &fleet{t: t, scale: newScale(shortTTL)}
	f.Set = servers.Start(t, n, servers.WithProvider(servers.NeedsProcesses(t)), servers.WithPassword(password), servers.WithArgs(args...))
	roundTrip, err := time.ParseDuration(cmp.Or(os.Getenv("REDLOCK_TEST_RTT"), "0"))
	require.NoError(t, err, "REDLOCK_TEST_RTT")
	for _, s := range f.All() {
		addr := s.Addr()
		if roundTrip > 0 {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			t.Cleanup(relay.Serve(l, relay.To(s.Addr), relay.Fixed(roundTrip/2)))
			addr = l.Addr().String()
		}
		f.addrs, f.urls = append(f.addrs, addr), append(f.urls, urlOf(addr))
	}
	return f
}

// found gives the new servers their votes without a wait.
func (f *fleet) found() {
	mustRun(f.t, nodesEnv(f.urls), binary, "init", "--yes")
	mustRun(f.t, nodesEnv(f.urls), append([]string{binary, "ready", "--wait=30s"}, strings.Fields(f.flags)...)...)
}

func (f *fleet) pool() *redlock.Pool {
	pool, err := redlock.Open(f.urls, append([]redlock.Option{redlock.WithLogger(nil)}, f.options...)...)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// requireVote checks that server i votes, and that it has waited for that since it was started.
func (f *fleet) requireVote(i int, started time.Time) {
	f.t.Helper()
	require.Regexp(f.t, " votes$", f.Server(i).Client().HGet(f.t.Context(), "lock:redlock:node", "marker").Val(), "ready without a vote")
	require.Greater(f.t, time.Since(started), f.wait, "ready too early")
}

func urlOf(addr string) string { return "redis://:" + password + "@" + addr }

func nodesEnv(urls []string) []string { return []string{"REDLOCK_NODES=" + strings.Join(urls, ",")} }

// run returns the output of a command that has env in addition to our environment.
func run(limit time.Duration, env []string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit) // not the test's: cleanups run commands, too
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustRun(t *testing.T, env []string, argv ...string) string {
	t.Helper()
	out, err := run(4*time.Minute, env, argv...)
	require.NoError(t, err, "%v: %s", argv, out)
	return out
}

// poll calls try until it succeeds.
func poll(t *testing.T, limit, period time.Duration, try func() error) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(period) {
		if err := try(); err == nil {
			return
		} else if time.Now().After(end) {
			timing.Sensitive(t).Fatalf("after %v: %v", limit, err)
		}
	}
}

// skipWithout skips a test for lack of a tool. With CI=true the test fails.
func skipWithout(t *testing.T, what string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal("needs " + what)
	}
	t.Skip("needs " + what)
}

func read(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}
