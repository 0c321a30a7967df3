package operations

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// Advice depends on a server's exact error, and on what go-redis leaves of it. No fake shows that.
// The commonest mistakes are in ../mistakes, which tries each at every entry point.

func TestARealServersRefusalGetsItsAdvice(t *testing.T) {
	const (
		plain     = "redis://%s"
		cluster   = "redis+cluster://%s"
		sentinels = "redis+sentinel://%s?master_name=m"
		password  = "--requirepass right-password"
		inCluster = "--cluster-enabled yes"
		user      = " --user u on >right-password ~* +@all "
	)
	as := func(login, url string) string { return strings.Replace(url, "//", "//"+login+"@", 1) }
	for name, c := range map[string]struct{ args, url, says string }{
		"an unknown user":            {"", as("nobody:mistyped", plain), "WRONGPASS.*Check the user name"},
		"no password for a cluster":  {password, cluster, "NOAUTH.*Put the password"},
		"a wrong one for a cluster":  {password, as(":mistyped", cluster), "WRONGPASS.*Check the user name"},
		"no SCRIPT":                  {"--rename-command script other", plain, "it has no SCRIPT LOAD"},
		"SELECT is denied":           {user + "-select", as("u:right-password", plain) + "/1", `may not run SELECT|grant it \+select`},
		"INFO is denied":             {user + "-info", as("u:right-password", plain), `grant (it|its user) \+info`},
		"CLUSTER is denied":          {inCluster + user + "-cluster", as("u:right-password", cluster), `grant its user \+cluster\|slots`},
		"no CLUSTER":                 {"--rename-command cluster other", cluster, "it is no cluster node"},
		"a cluster without slots":    {inCluster, cluster, "create the cluster first"},
		"a server as a Sentinel":     {"", sentinels, "it is not a Sentinel"},
		"a Sentinel as a cluster":    {"--sentinel", cluster, "it is a Sentinel|it is no cluster node"},
		"no password for a Sentinel": {"--sentinel " + password, sentinels, "it refuses the login"},
		"a wrong one for a Sentinel": {"--sentinel " + password, as(":mistyped", sentinels), "it refuses the login"},
	} {
		t.Run(name, func(t *testing.T) {
			s := oneProcess(t, serverOptions(c.args)...)
			requireAdvice(t, guarded(t, fmt.Sprintf(c.url, s.Addr())), c.says)
		})
	}
}

// A reset during the login is what a TLS port does, too.
func TestAResetOfANewPoolsFirstConnectionFailsNoCall(t *testing.T) {
	s, resets := servers.StartTLS(t, servers.NewCertificate(t))
	MarkCleared(t, []*redis.Client{s.Client()})
	var dialled atomic.Bool
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !dialled.Swap(true) {
			addr = resets
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}})
	defer c.Close()
	p, err := redlock.New([]*redis.Client{c}, redlock.WithLogger(nil))
	require.NoError(t, err)
	defer p.Close()
	Succeeds(t, Unlocked(p.TryLock(bg, "a")))
}

func TestAServerWithTooManyClientsIsNotTakenForAProxy(t *testing.T) {
	s := oneProcess(t)
	require.NoError(t, s.Client().ConfigSet(bg, "maxclients", "1").Err())
	for _, url := range []string{"redis://%s", "redis+cluster://%s"} {
		requireAdvice(t, guarded(t, fmt.Sprintf(url, s.Addr())), "max number of clients")
	}
}

func TestWhoeverSearchesForLocksIsToldToGrantScan(t *testing.T) {
	s := oneProcess(t)
	require.NoError(t, s.Client().ACLSetUser(bg, "default", "-scan").Err())
	require.ErrorContains(t, manage.Init(bg, []*redis.Client{s.Client()}, "lock:"), "grant its user +scan")
	var last error
	for _, err := range guarded(t, s.URL()).Holdings(bg, "*") {
		last = err
	}
	require.ErrorContains(IfSlow(t, last), last, "grant its user +scan")
}

func TestCheckNamesACommandThatWasRenamed(t *testing.T) {
	s := oneProcess(t, servers.WithArgs("--rename-command", "pexpire", "other"))
	requireProblem(t, bestEffort(t, s.URL()), "it has no command PEXPIRE")
}

func TestCheckBlamesRefusedWritesOnNothingElse(t *testing.T) {
	opts := breakable(t)
	for _, code := range []string{"MISCONF", "OOM", "NOREPLICAS", "READONLY"} {
		t.Run(code, func(t *testing.T) {
			s := oneProcess(t, opts...)
			troubles[code].begin(t, s)
			n := requireProblem(t, bestEffort(t, s.URL()), code)
			require.NotContains(t, fmt.Sprint(n.Advice), "undeclared")
		})
	}
}

// serverOptions returns the options for arguments of redis-server. Two have options of their own.
func serverOptions(args string) (opts []servers.Option) {
	args, isSentinel := strings.CutPrefix(args, "--sentinel")
	if isSentinel {
		opts = append(opts, servers.WithSentinel())
	}
	args, password, _ := strings.Cut(args, "--requirepass ")
	return append(opts, servers.WithPassword(password), servers.WithArgs(strings.Fields(args)...))
}

// guarded returns a pool of one node. Unlike best effort, it does not wait for an outage to end.
func guarded(t *testing.T, url string) *redlock.Pool {
	p, err := redlock.Open([]string{url}, redlock.WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// requireAdvice requires that both a call's error and Check match a pattern.
func requireAdvice(t *testing.T, p *redlock.Pool, pattern string) {
	t.Helper()
	err := RequireNoQuorum(t, p, "a")
	require.Regexp(IfSlow(t, err), pattern, err.Error())
	requireProblem(t, p, pattern)
}

func requireProblem(t *testing.T, p *redlock.Pool, pattern string) *redlock.NodeHealth {
	t.Helper()
	h, err := p.Check(bg)
	require.NoError(t, err)
	n := h.Nodes[0]
	require.Regexp(timing.IfSlow(t, n.Problem), pattern, n.Problem)
	return n
}
