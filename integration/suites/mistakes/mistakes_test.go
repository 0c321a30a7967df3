package mistakes

import (
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// The passwords of the servers, and a wrong one.
const password, mistyped = "hunter2", "hunter3"

// mistake is a row of the table.
type mistake struct {
	name  string
	cause string // a pattern that the output of each entry point matches
	// These patterns match the names of entry points.
	warns      string // they name the cause, but succeed
	unaffected string // they succeed, and need not name it
	omits      string // the mistake is not to call them
	// make starts servers. It returns the user's wrong set-up, and a function that follows the advice.
	make func(t *testing.T) (wrong setup, correct func() setup)
}

const replica = "(slave|replica), not a master|read only replica|writable replica"

var mistakes = []mistake{
	{name: "a closed port", cause: "connection refused", make: func(t *testing.T) (setup, func() setup) {
		return nodes("127.0.0.1:" + strconv.Itoa(servers.ReservePort(t))), use(start(t).URL())
	}},
	{name: "an HTTP port", cause: "not a Redis reply", make: func(t *testing.T) (setup, func() setup) {
		web := httptest.NewServer(http.NotFoundHandler())
		t.Cleanup(web.Close)
		return nodes("redis://:" + password + "@" + web.Listener.Addr().String()), use(start(t).URL())
	}},
	{name: "protected mode behind a port forward", cause: "protected mode", make: protectedMode},
	{name: "no password", cause: "NOAUTH.*Put the password.* :password@", make: withLogin("")},
	{name: "a wrong password", cause: "WRONGPASS.*Check the user name and the password", make: withLogin(":" + mistyped + "@")},
	{name: "a password without its colon", cause: "NOAUTH.*needs its colon.* :password@", make: withLogin(password + "@")},
	{name: "a database that does not exist", cause: "DB index is out of range", make: func(t *testing.T) (setup, func() setup) {
		s := start(t)
		return nodes(s.URL() + "/99"), use(s.URL() + "/1")
	}},
	{name: "no permission for scripts", cause: `may not run SCRIPT|grant it .*\+script\|load`, make: func(t *testing.T) (setup, func() setup) {
		s := start(t, servers.WithUser("app", password, "~* +@all -@scripting"))
		url := "redis://app:" + password + "@" + s.Addr()
		return nodes(url), func() setup {
			do(t, s, "acl", "setuser", "app", "+@scripting", "allchannels")
			return nodes(url)
		}
	}},

	{name: "no TLS for a port with TLS", cause: "use rediss://", make: func(t *testing.T) (setup, func() setup) {
		right := startTLS(t)
		return nodes(strings.Replace(right.urls[0], "rediss", "redis", 1)), func() setup { return right }
	}},
	{name: "TLS for a plain port", cause: "no connection within 1s: if its port has no TLS, use redis://", make: func(t *testing.T) (setup, func() setup) {
		s := start(t)
		return nodes("rediss://" + s.Addr() + "?dial_timeout=1s"), use(s.URL())
	}},
	{name: "an unknown CA", cause: "give --cacert", make: func(t *testing.T) (setup, func() setup) {
		right := startTLS(t)
		return nodes(right.urls...), func() setup { return right }
	}},
	{name: "no client certificate", cause: "give --cert and --key", make: func(t *testing.T) (setup, func() setup) {
		right := startTLS(t, "--tls-auth-clients", "yes")
		return setup{urls: right.urls, tls: cli.TLSFiles{CACert: right.tls.CACert}}, func() setup { return right }
	}},

	{name: "a Sentinel as a server", cause: `it is a Sentinel.*redis\+sentinel://`, make: withSentinel("redis://SENTINEL")},
	{name: "a wrong master name", cause: "no master of that name", make: withSentinel("redis+sentinel://SENTINEL?master_name=other&password=" + password)},
	{name: "the master's password before the Sentinel", cause: `NOAUTH.*\?password=`,
		make: withSentinel("redis+sentinel://:" + password + "@SENTINEL?master_name=m")},
	{name: "a cluster's URL for a plain server", cause: "it is no cluster node", make: func(t *testing.T) (setup, func() setup) {
		s := start(t)
		return nodes("redis+cluster://" + s.Addr()), use(s.URL())
	}},
	{name: "one server of a cluster", cause: `by a redis\+cluster:// URL`, warns: "list", make: clusterServer("")},
	{name: "the same with a hash tag", cause: `by a redis\+cluster:// URL`, warns: "list", make: clusterServer("{lock}")},

	{name: "a replica", cause: replica, unaffected: "list", make: func(t *testing.T) (setup, func() setup) {
		return nodes(startReplica(t, start(t), "yes").URL()), use(start(t).URL())
	}},
	{name: "a master and its writable replicas", cause: replica, unaffected: "list",
		make: func(t *testing.T) (setup, func() setup) {
			master := start(t)
			return nodes(master.URL(), startReplica(t, master, "no").URL(), startReplica(t, master, "no").URL()),
				use(start(t).URL(), start(t).URL(), start(t).URL())
		}},
	{name: "one server under several names", cause: "the same server", make: func(t *testing.T) (setup, func() setup) {
		s := start(t)
		return nodes(s.URL(), servers.Proxy(t, s.Addr()).Addr(), servers.Proxy(t, s.Addr()).Addr()),
			use(s.URL(), start(t).URL(), start(t).URL())
	}},
	{name: "a server that evicts", cause: "evicts? locks", warns: "(?i)init|best-effort doctor", unaffected: "list|best-effort (ready|run|TryLock)",
		make: func(t *testing.T) (setup, func() setup) {
			s := start(t, servers.WithArgs("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"))
			return nodes(s.URL()), func() setup {
				do(t, s, "config", "set", "maxmemory-policy", "noeviction")
				return nodes(s.URL())
			}
		}},
	{name: "no init", cause: "redlock init", omits: "(?i)init|drill", unaffected: "list|best-effort", make: func(t *testing.T) (setup, func() setup) {
		urls := []string{start(t).URL(), start(t).URL(), start(t).URL()}
		return nodes(urls...), use(urls...)
	}},
}

func nodes(urls ...string) setup { return setup{urls: urls} }

// use corrects a mistake by other URLs.
func use(urls ...string) func() setup { return func() setup { return nodes(urls...) } }

func start(t *testing.T, opts ...servers.Option) *servers.Server {
	return servers.Start(t, 1, append(opts, servers.WithProvider(servers.Processes), servers.WithAOF())...).Server(0)
}

func do(t *testing.T, s *servers.Server, command ...any) {
	require.NoError(t, s.Client().Do(t.Context(), command...).Err())
}

// startTLS returns the right set-up for a new server with TLS and a password.
func startTLS(t *testing.T, args ...string) setup {
	cert := servers.NewCertificate(t)
	_, addr := servers.StartTLS(t, cert, servers.WithAOF(), servers.WithPassword(password), servers.WithArgs(args...))
	return setup{urls: []string{"rediss://:" + password + "@" + addr}, tls: cli.TLSFiles{CACert: cert.File, Cert: cert.File, Key: cert.KeyFile}}
}

func startReplica(t *testing.T, master *servers.Server, readOnly string) *servers.Server {
	do(t, master, "config", "set", "repl-diskless-sync-delay", "0")
	host, port, _ := net.SplitHostPort(master.Addr())
	s := start(t, servers.WithArgs("--replicaof", host, port, "--replica-read-only", readOnly))
	require.Eventually(t, func() bool {
		fields, _ := s.Replication()
		return fields["master_link_status"] == "up"
	}, clitest.Patience, 10*time.Millisecond)
	return s
}

// withLogin gives a server a password, and its URL this login.
func withLogin(login string) func(*testing.T) (setup, func() setup) {
	return func(t *testing.T) (setup, func() setup) {
		s := start(t, servers.WithPassword(password))
		return nodes("redis://" + login + s.Addr()), use(s.URL())
	}
}

// withSentinel starts a master with a password and a Sentinel without one, whose address replaces
// SENTINEL in the wrong URL.
func withSentinel(url string) func(*testing.T) (setup, func() setup) {
	return func(t *testing.T) (setup, func() setup) {
		master, sentinel := start(t, servers.WithPassword(password)), start(t, servers.WithSentinel())
		host, port, _ := net.SplitHostPort(master.Addr())
		do(t, sentinel, "sentinel", "monitor", "m", host, port, 1)
		do(t, sentinel, "sentinel", "set", "m", "auth-pass", password)
		return nodes(strings.Replace(url, "SENTINEL", sentinel.Addr(), 1)),
			use("redis+sentinel://" + sentinel.Addr() + "?password=" + password + "&master_name=m")
	}
}

// clusterServer names a cluster by a server that does not have the slot of {lock}.
func clusterServer(tag string) func(*testing.T) (setup, func() setup) {
	return func(t *testing.T) (setup, func() setup) {
		c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3}, servers.WithAOF(), servers.WithArgs("--cluster-require-full-coverage", "no"))
		return setup{urls: c.Addrs()[:1], tag: tag}, use(c.URL(0))
	}
}

// protectedMode forwards a port from another address than 127.0.0.1, as Docker does.
func protectedMode(t *testing.T) (setup, func() setup) {
	s := start(t, servers.WithArgs("--protected-mode", "yes"))
	forward := func() (net.Conn, error) {
		return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", s.Addr())
	}
	if runtime.GOOS != "linux" || s.RedisVersion() != 700 {
		servers.Differs(t, "only Redis 7.0 on Linux protects itself from a loopback address")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(relay.Serve(l, forward, nil))
	return nodes(l.Addr().String()), func() setup {
		do(t, s, "config", "set", "requirepass", password)
		return nodes("redis://:" + password + "@" + l.Addr().String())
	}
}
