//go:build linux || darwin

package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/minitest"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/redlocktest"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestRunHasAFlagForEachSettingOfAKeyspace(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes", clitest.List(ns))
	for _, n := range ns.All() {
		n.SetInfo("maxmemory_policy", "volatile-lru")
		n.SetInfo("maxmemory", "1000000000")
	}
	clitest.Launch(t, ns, clitest.RunTrue("k -n --quorum 3")).RequireExit(cli.ExitNoQuorum, "it would evict locks")
	clitest.Launch(t, ns, clitest.RunTrue("k -w 30 --quorum 3 --eviction-allowed")).RequireExit(0)
	clitest.Launch(t, ns, clitest.RunTrue("k -w 30 --eviction-allowed")).RequireExit(cli.ExitUsage, "--quorum")
}

func TestTheNodeTimeoutIsThatOfTheFlag(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Delay(300 * time.Millisecond)
	nodes := strings.Join(ns.URLs(), "?dial_timeout=30s,")
	clitest.Launch(t, nil, strings.Fields("ready --node-timeout 7s --nodes "+nodes)).RequireExit(0)

	ns.Node(1).Delay(300 * time.Millisecond)
	clitest.Launch(t, ns, clitest.RunTrue("--node-timeout 7s k")).RequireExit(0)
	for _, verb := range []string{"run", "lead"} {
		log, toLog := toLogFile(t)
		clitest.Launch(t, ns, shellJob(verb+" --node-timeout 20ms "+verb, "true"), toLog)
		log.await("no answer within 20ms")
	}
}

// With TLS, a connection takes as long at half this round-trip time.
func TestDoctorAndRunAgreeOnADistantServer(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	ns.Node(0).Delay(600 * time.Millisecond)
	doctor := clitest.Launch(t, ns, []string{"doctor", "--best-effort"})
	clitest.Launch(t, ns, clitest.RunTrue("--best-effort k")).RequireExit(0)
	doctor.RequireExit(0)
}

func TestRunGivesNoAdviceThatCronWouldMail(t *testing.T) {
	r := clitest.Launch(t, redlocktest.Start(t, 1), clitest.RunTrue("k"))
	r.RequireExit(0)
	require.NotContains(t, r.Stderr.String(), "a pool of one node")
}

func TestQuietLeavesOnlyErrors(t *testing.T) {
	ns := redlocktest.Start(t, 1)
	clitest.Launch(t, ns, shellJob("lead k", "true")).RequireExit(0, "warning: a pool of one node")
	r := clitest.Launch(t, ns, shellJob("lead k --quiet", "true"))
	r.RequireExit(0)
	require.Empty(t, r.Stderr.String())

	ns.Node(0).Stop()
	r = clitest.Launch(t, ns, clitest.RunTrue("k -q -w 0.2"))
	r.RequireExit(cli.ExitNoQuorum, "not acquired")
	require.Equal(t, 1, strings.Count(r.Stderr.String(), "\n"))
}

// openAsRun makes a pool from flags as run and lead do. The channel gets its warnings.
func openAsRun(t *testing.T, args ...string) (*redlock.Pool, <-chan error) {
	t.Helper()
	var flags cli.NodeFlags
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Register(set)
	require.NoError(t, set.Parse(args))
	list, err := flags.Read()
	require.NoError(t, err)
	warnings := make(chan error, 100)
	pool, err := list.OpenRotating(func(err error) { warnings <- err }, redlock.WithLogger(nil), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool, warnings
}

func requireLocks(t *testing.T, pool *redlock.Pool, key string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), clitest.Patience)
	defer cancel()
	require.NoError(t, pool.Do(ctx, key, func(context.Context) error { return nil }))
}

func TestANewPasswordIsReadFromTheFile(t *testing.T) {
	ns, file := redlocktest.Start(t, 3), clitest.TempFile(t)
	cut := func() {
		for _, n := range ns.All() {
			n.Cut()
		}
	}
	rotate := func(password string, order func([]string)) {
		for i, n := range ns.All() {
			n.RequirePassword(password + strings.Repeat("x", i))
		}
		urls := ns.URLs()
		order(urls)
		require.NoError(t, os.WriteFile(file, []byte(strings.Join(urls, "\n")), 0o600))
	}
	rotate("old", func([]string) {})
	pool, warnings := openAsRun(t, "--nodes-file", file)
	requireLocks(t, pool, "a")
	rotate("new", func(urls []string) { urls[0], urls[1] = urls[1], urls[0] })
	cut()
	requireLocks(t, pool, "b")

	// A file that is broken takes no password away.
	require.NoError(t, os.WriteFile(file, []byte("redis://:hunter2@a:b"), 0o600))
	cut()
	requireLocks(t, pool, "c")
	require.ErrorContains(t, clitest.Await(t, "a warning", warnings), "going on with what was read before")
}

func TestAPasswordForTLSIsNotSentWithout(t *testing.T) {
	n, file := redlocktest.Start(t, 1).Node(0), clitest.TempFile(t)
	n.RequirePassword("old")
	require.NoError(t, os.WriteFile(file, []byte("redis://:old@"+n.Addr()), 0o600))
	pool, warnings := openAsRun(t, "--nodes-file", file)
	requireLocks(t, pool, "a")
	require.NoError(t, os.WriteFile(file, []byte("rediss://:new@"+n.Addr()), 0o600))
	n.Cut()
	requireLocks(t, pool, "b")
	require.ErrorContains(t, clitest.Await(t, "a warning", warnings), "only a restart")
}

func TestNewCertificatesAreReadFromTheirFiles(t *testing.T) {
	n, hour := redlocktest.Start(t, 1).Node(0), time.Now().Add(time.Hour)
	files := clitest.IssueCertificate(t, hour)
	var server atomic.Pointer[tls.Config]
	rotate := func() { // the authority, too
		next := clitest.IssueCertificate(t, hour)
		pair, err := tls.LoadX509KeyPair(next.Cert, next.Key)
		require.NoError(t, err)
		trusted := x509.NewCertPool()
		trusted.AddCert(pair.Leaf)
		server.Store(&tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: trusted})
		for from, to := range map[string]string{next.CACert: files.CACert, next.Cert: files.Cert, next.Key: files.Key} {
			require.NoError(t, os.Rename(from, to))
		}
	}
	rotate()
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return server.Load(), nil }})
	require.NoError(t, err)
	t.Cleanup(relay.Serve(l, relay.To(n.Addr), nil))
	pool, _ := openAsRun(t, "--nodes", "rediss://"+l.Addr().String(), "--cacert", files.CACert, "--cert", files.Cert, "--key", files.Key)
	requireLocks(t, pool, "a")
	rotate()
	n.Cut()
	requireLocks(t, pool, "b")

	// A key that is half written takes no certificate away.
	require.NoError(t, os.Truncate(files.Key, 10))
	n.Cut()
	requireLocks(t, pool, "c")
}

func TestBothPasswordsOfASentinelURLAreReadAgain(t *testing.T) {
	n, file := redlocktest.Start(t, 1).Node(0), clitest.TempFile(t)
	sentinel := minitest.Run(t)
	require.NoError(t, sentinel.Server().Register("SENTINEL", func(c *server.Peer, _ string, _ []string) {
		c.WriteStrings(strings.Split(n.Addr(), ":"))
	}))
	rotate := func(password string) {
		sentinel.RequireAuth("s" + password)
		n.RequirePassword(password)
		require.NoError(t, os.WriteFile(file, []byte("redis+sentinel://:s"+password+"@"+sentinel.Addr()+"?master_name=m&password="+password), 0o600))
		n.Cut()
	}
	rotate("old")
	pool, _ := openAsRun(t, "--nodes-file", file)
	requireLocks(t, pool, "a")
	rotate("new")
	requireLocks(t, pool, "b")
}

// behindTLS puts a TLS server in front of each node. It wants clients to have the given
// certificate, and returns the URLs.
func behindTLS(t *testing.T, ns *redlocktest.Nodes, own, client cli.TLSFiles) string {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(own.Cert, own.Key)
	require.NoError(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	require.True(t, config.ClientCAs.AppendCertsFromPEM([]byte(clitest.ReadFile(t, client.CACert))))
	var urls []string
	for _, n := range ns.All() {
		l, err := tls.Listen("tcp", "127.0.0.1:0", config)
		require.NoError(t, err)
		t.Cleanup(relay.Serve(l, relay.To(n.Addr), nil))
		urls = append(urls, "rediss://"+l.Addr().String())
	}
	return strings.Join(urls, ",")
}

func TestNodesWithTLSGetOurCertificateAndShowTheirs(t *testing.T) {
	hour := time.Now().Add(time.Hour)
	theirs, ours, other := clitest.IssueCertificate(t, hour), clitest.IssueCertificate(t, hour), clitest.IssueCertificate(t, hour)
	ns := clitest.EmptyNodes(t, 3)
	urls := behindTLS(t, ns, theirs, ours)
	files := []string{"--cacert", theirs.CACert, "--cert", ours.Cert, "--key", ours.Key}

	clitest.Execute(t, cli.ExitOK, append([]string{"init", "--yes", "--nodes", urls}, files...)...)
	r := clitest.Launch(t, nil, append(append([]string{"run", "-n", "--nodes", urls}, files...), "k", "--", "true"))
	r.RequireExit(0)

	// From the environment, which the command has, too: these are names of files, and no secrets.
	const envCACert, envCert, envKey = "REDLOCK_TLS_CACERT", "REDLOCK_TLS_CERT", "REDLOCK_TLS_KEY"
	r = clitest.Launch(t, nil, strings.Fields("run k -n -- env"),
		clitest.Env(cli.EnvNodes+"="+urls, envCACert+"="+theirs.CACert, envCert+"="+ours.Cert, envKey+"="+ours.Key))
	r.RequireExit(0)
	for _, name := range []string{envCACert, envCert, envKey} {
		require.Contains(t, r.Stdout.String(), name)
	}

	// What does not fit is named by each node.
	for flags, want := range map[string]string{
		"":                           "give --cacert",
		" --cacert " + other.CACert:  "unknown authority",
		" --cacert " + theirs.CACert: "give --cert and --key",
		" --cacert " + theirs.CACert + " --cert " + other.Cert + " --key " + other.Key: "certificate",
	} {
		r = clitest.Launch(t, nil, clitest.RunTrue("k -n --nodes "+urls+flags))
		r.RequireExit(cli.ExitNoQuorum, want)
	}
}

func TestAPasswordInAnArgumentIsRefused(t *testing.T) {
	ns := redlocktest.Start(t, 1)
	for _, nodes := range []string{"redis://u:hunter2@127.0.0.1:1", "127.0.0.1:1?password=hunter2"} {
		for _, args := range [][]string{clitest.RunTrue("k --nodes " + nodes), {"drill", "--nodes=" + nodes}} {
			r := clitest.Launch(t, ns, args)
			r.RequireExit(cli.ExitUsage, "--nodes-file")
			require.NotContains(t, r.Stderr.String()+r.Stdout.String(), "hunter2")
		}
	}
}

func TestAPasswordInTheEnvironmentOrAFileWorks(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.RequirePassword("hunter2")
	}
	file := clitest.TempFile(t, ns.URLs()...)
	r := clitest.Launch(t, ns, clitest.RunTrue("k"))
	r.RequireExit(0)
	r = clitest.Launch(t, nil, clitest.RunTrue("k --nodes-file "+file))
	r.RequireExit(0)

	// Without the password, the message has the nodes' error.
	var bare []string
	for _, n := range ns.All() {
		bare = append(bare, n.Addr())
	}
	r = clitest.Launch(t, nil, clitest.RunTrue("k --wait 0 --nodes "+strings.Join(bare, ",")))
	r.RequireExit(cli.ExitNoQuorum, "NOAUTH")
}
