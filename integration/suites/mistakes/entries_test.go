package mistakes

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// setup is what a user gives to each entry point.
type setup struct {
	urls []string
	tls  cli.TLSFiles
	tag  string // a hash tag that begins each key prefix
}

// outcome is whether an entry point has succeeded, and all that it has printed, logged or returned.
type outcome struct {
	ok   bool
	said string
}

// entry is an entry point in one mode.
type entry struct {
	name  string
	enter func(*testing.T, setup) outcome
}

// Each mode has its own key prefix, because the two refuse each other's keys.
const (
	guardedPrefix    = "lock:"
	bestEffortPrefix = "cache:"
	testPrefix       = "test:"
)

// entries are in the order of a first day: init precedes the guarded ones.
var entries = []entry{
	{"init", command(guardedPrefix, "init --yes")},
	{"doctor", command(guardedPrefix, "doctor")},
	{"ready", command(guardedPrefix, "ready")},
	{"run", command(guardedPrefix, "run -n k -- true")},
	{"list", command(guardedPrefix, "list")},
	{"TryLock", tryLock(guardedPrefix)},
	{"best-effort doctor", command(bestEffortPrefix, "doctor --best-effort")},
	{"best-effort ready", command(bestEffortPrefix, "ready --best-effort")},
	{"best-effort run", command(bestEffortPrefix, "run --best-effort -n k -- true")},
	{"best-effort list", command(bestEffortPrefix, "list --best-effort")},
	{"best-effort TryLock", tryLock(bestEffortPrefix, redlock.WithBestEffort())},
	{"redlocktest.Init", testInit},
	{"drill", drillCommand},
}

func command(prefix, line string) func(*testing.T, setup) outcome {
	return func(t *testing.T, s setup) outcome {
		args := slices.Insert(strings.Fields(line), 1, "--prefix", s.tag+prefix)
		p := clitest.Launch(t, nil, args, clitest.Env(cli.EnvNodes+"="+strings.Join(s.urls, ","),
			"REDLOCK_TLS_CACERT="+s.tls.CACert, "REDLOCK_TLS_CERT="+s.tls.Cert, "REDLOCK_TLS_KEY="+s.tls.Key))
		code := p.Code()
		said := p.Stdout.String() + p.Stderr.String()
		require.NotRegexp(t, `TLSConfig|With[A-Z]\w+|client's options`, said, "the command has no Go options")
		return outcome{code == cli.ExitOK, said}
	}
}

func tryLock(prefix string, opts ...redlock.Option) func(*testing.T, setup) outcome {
	return func(t *testing.T, s setup) outcome {
		var log transcript
		observer := redlock.Observer{Warning: func(e redlock.Event) {
			if !errors.As(e.Err, new(reason.Advice)) { // such as that one node is no majority
				log.Logf("warning: %v", e.Err)
			}
		}}
		opts := append([]redlock.Option{redlock.WithKeyPrefix(s.tag + prefix), redlock.WithLogger(nil), redlock.WithObserver(observer)}, opts...)
		pool, err := redlock.NewUniversal(s.clients(t), opts...)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		lock, err := pool.TryLock(ctx, "k")
		if err == nil {
			err = lock.Unlock(ctx)
		}
		_ = pool.Close() // it delivers the events
		return outcome{err == nil, fmt.Sprint(log.String(), err)}
	}
}

func testInit(t *testing.T, s setup) outcome {
	log, clients, ok := &transcript{TB: t}, s.clients(t), false
	var test sync.WaitGroup
	test.Go(func() {
		redlocktest.InitUniversal(log, s.tag+testPrefix, 1, clients...)
		ok = true
	})
	test.Wait()
	return outcome{ok, log.String()}
}

// clients returns the go-redis clients that a program would make for s.
func (s setup) clients(t *testing.T) (all []redis.UniversalClient) {
	nodes, err := cli.NodeList{URLs: s.urls, TLS: s.tls}.Parse()
	require.NoError(t, err)
	for _, n := range nodes {
		var client redis.UniversalClient
		switch {
		case n.Cluster != nil:
			client = redis.NewClusterClient(n.Cluster)
		case n.Sentinel != nil:
			client = redlock.NewFailoverClient(n.Sentinel)
		default:
			n.Server.MaxRetries, n.Server.DialerRetries = -1, 1
			client = redis.NewClient(n.Server)
		}
		t.Cleanup(func() { _ = client.Close() })
		all = append(all, client)
	}
	return all
}

// transcript is a test that keeps its messages, and ends its goroutine instead of failing.
type transcript struct {
	testing.TB
	mu   sync.Mutex
	text string
}

func (l *transcript) Logf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += fmt.Sprintf(format, args...) + "\n"
}

func (l *transcript) Fatal(args ...any) {
	l.Logf("%s", fmt.Sprint(args...))
	runtime.Goexit()
}

func (l *transcript) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

// drillCommand gives the drill a file, because it never takes its nodes from the environment.
func drillCommand(t *testing.T, s setup) outcome {
	return command(guardedPrefix, "drill frozen-majority --ttl 1s --nodes-file "+clitest.TempFile(t, s.urls...))(t, s)
}
