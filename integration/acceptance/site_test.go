//go:build linux

package acceptance

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/require"
)

const (
	roundTrip  = 70 * time.Millisecond
	replicated = 4 // the node that is a master with two replicas
)

// site is five distant nodes, the built command, and the settings of their clients.
type site struct {
	t       *testing.T
	masters [5]atomic.Pointer[servers.Server] // where each node's address leads
	group   *servers.Set                      // the servers of the replicated node
	urls    []string
	binary  string

	ttl, wait time.Duration // wait: the restart guard and the failover time
	options   []redlock.Option
	flags     []string
}

func newSite(t *testing.T) *site {
	if servers.Providers(t)[0] != servers.Processes {
		t.Skip("needs redis-server processes, for their clocks")
	}
	s := &site{t: t, binary: filepath.Join(t.TempDir(), "redlock"), ttl: 30 * time.Second, wait: 45 * time.Second}
	maxLag := 10 * time.Second
	if os.Getenv("REDLOCK_TEST_DEFAULTS") == "" {
		s.ttl, s.wait, maxLag = 2*time.Second, 5*time.Second, time.Second
		s.options = []redlock.Option{redlock.WithTTL(s.ttl), redlock.WithRestartGuard(s.ttl), redlock.WithFailover(s.wait - s.ttl)}
		s.flags = []string{"--ttl=2s", "--guard=2s", "--failover=3s", "--grace=300ms"}
	}
	build := exec.Command("go", "build", "-o", s.binary, "./cmd/redlock")
	build.Dir = "../.."
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	s.group = servers.Start(t, 3, servers.WithPeers(&servers.PeerNetwork{}), servers.WithMinReplicas(1, maxLag))
	s.group.Server(0).NeedsMinReplicas(t)
	s.promote(0)
	plain := servers.Start(t, replicated, servers.WithClock())
	for i := range s.masters {
		if i != replicated {
			s.masters[i].Store(plain.Server(i))
		}
		proxy := servers.Proxy(t, servers.Endpoint(t, s.masters[i].Load))
		proxy.Delay(roundTrip)
		s.urls = append(s.urls, "redis://"+proxy.Addr())
	}
	out, err = s.command("init", "--yes").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return s
}

func (s *site) master(node int) *servers.Server { return s.masters[node].Load() }

// promote makes a server of the group its master, and those behind it its replicas.
func (s *site) promote(member int) {
	ctx, master := s.t.Context(), s.group.Server(member)
	require.NoError(s.t, master.Promote())
	for _, replica := range s.group.All()[member+1:] {
		require.NoError(s.t, replica.Follow(master))
	}
	s.await("the replicas are online", func() bool {
		return strings.Count(master.Client().Info(ctx, "replication").Val(), "state=online") == s.group.Len()-member-1
	})
	s.masters[replicated].Store(master)
}

func (s *site) pool(urls []string, opts ...redlock.Option) *redlock.Pool {
	pool, err := redlock.Open(urls, append(append([]redlock.Option{redlock.WithLogger(nil)}, s.options...), opts...)...)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = pool.Close() })
	return pool
}

func (s *site) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), s.binary, args...)
	cmd.Env = append(os.Environ(), "REDLOCK_NODES="+strings.Join(s.urls, ","))
	return cmd
}

// run returns redlock run with the site's flags.
func (s *site) run(args ...string) *exec.Cmd {
	return s.command(append(append([]string{"run"}, s.flags...), args...)...)
}

// requireRefused checks that redlock run exits with 125 if it has these flags.
func (s *site) requireRefused(flags ...string) {
	s.t.Helper()
	var said bytes.Buffer
	cmd := s.run(append(flags, "--wait=20s", jobKey, "--", "echo", "ran")...)
	cmd.Stderr = &said
	out, _ := cmd.Output()
	require.Empty(s.t, string(out), "two owners, with %v", flags)
	require.Equal(s.t, 125, cmd.ProcessState.ExitCode(), "%v: %s", flags, &said)
}

func (s *site) marker(node int) string {
	return s.master(node).Client().HGet(s.t.Context(), "lock:redlock:node", "marker").Val()
}

func (s *site) await(what string, done func() bool) {
	s.t.Helper()
	bound := 2*s.wait + 10*time.Second
	for end := time.Now().Add(bound); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			timing.Sensitive(s.t).Fatalf("not within %v: %s", bound, what)
		}
	}
}
