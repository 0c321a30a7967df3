package servers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/resp"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// providers is Providers, but go test -short leaves out containers if there is another kind.
func providers(t *testing.T) []Provider {
	if testing.Short() && Preferred(t) != Containers {
		return slices.DeleteFunc(Providers(t), func(p Provider) bool { return p == Containers })
	}
	return Providers(t)
}

// needsContainers returns Containers, or skips the test if they are not among its providers.
func needsContainers(t *testing.T) Provider {
	if !slices.Contains(providers(t), Containers) {
		t.Skip("needs containers")
	}
	return Containers
}

// onEvery runs a claim about n servers on every available kind of server that supports the options.
func onEvery(t *testing.T, n int, claim func(t *testing.T, set *Set), opts ...Option) {
	t.Helper()
	var cfg config
	for _, opt := range opts {
		opt(&cfg)
	}
	for _, p := range providers(t) {
		if cfg.unmet(p) == nil {
			t.Run(string(p), func(t *testing.T) { claim(t, Start(t, n, append(opts, WithProvider(p))...)) })
		}
	}
}

func TestServersAreEmptyAndIndependent(t *testing.T) {
	onEvery(t, 3, func(t *testing.T, set *Set) {
		require.Equal(t, 3, set.Len())
		for i, c := range set.Clients() {
			require.Zero(t, c.DBSize(t.Context()).Val())
			require.NoError(t, c.Set(t.Context(), fmt.Sprint("key", i), "v", 0).Err())
		}
		for i, u := range set.URLs() {
			opts, err := redis.ParseURL(u)
			require.NoError(t, err)
			require.Equal(t, set.Server(i).Addr(), opts.Addr)
			c := redis.NewClient(opts)
			require.Equal(t, []string{fmt.Sprint("key", i)}, c.Keys(t.Context(), "*").Val())
			require.NoError(t, c.Close())
		}
	})
}

func TestFrozenServerIsSilentAndExecutesAfterTheThaw(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		conn := dial(t, s)
		require.Equal(t, "+PONG", conn.ask(t, "PING"))

		s.Freeze()
		s.Freeze() // once more changes nothing
		conn.send(t, "SET k v")
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
		_, err := conn.replies.ReadString('\n')
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)

		s.Thaw()
		require.Equal(t, "+OK", conn.reply(t))
		require.Equal(t, "v", s.Client().Get(t.Context(), "k").Val())
		s.Thaw()
	})
}

func TestFrozenServerThatDiesNeverExecutesWhatItWasSent(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		conn := dial(t, s)
		require.Equal(t, "+OK", conn.ask(t, "SET before 1"))
		s.Freeze()
		conn.send(t, "SET after 1")
		s.Kill()
		s.RestartKeeping()
		require.Equal(t, []string{"before"}, s.Client().Keys(t.Context(), "*").Val())
	}, WithAOF())
}

func TestKilledServerRefusesConnections(t *testing.T) {
	onEvery(t, 2, func(t *testing.T, set *Set) {
		set.Server(0).Kill()
		set.Server(0).Kill()
		conn, err := net.DialTimeout("tcp", set.Server(0).Addr(), time.Second)
		if err == nil {
			_ = conn.Close()
		}
		require.Error(t, err)
		require.NoError(t, set.Server(1).Client().Ping(t.Context()).Err(), "the other one lives")
	})
}

func TestRestartIsEmptyAtTheSameAddress(t *testing.T) {
	before := map[string]func(s *Server){
		"running": func(*Server) {},
		"frozen":  (*Server).Freeze,
		"dead":    (*Server).Kill,
	}
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		for state, bring := range before {
			require.NoError(t, s.Client().Set(t.Context(), "k", state, 0).Err())
			addr, run := s.Addr(), runID(t, s)
			bring(s)
			s.Restart()
			require.Equal(t, addr, s.Addr(), state)
			require.Zero(t, s.Client().DBSize(t.Context()).Val(), state)
			require.NotEqual(t, run, runID(t, s), state)
		}
	})
}

func TestRestartIsEmptyDespiteItsDisk(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		addr := s.Addr()
		require.NoError(t, s.Client().Set(t.Context(), "k", "v", 0).Err())
		s.Restart()
		require.Equal(t, addr, s.Addr())
		require.Zero(t, s.Client().DBSize(t.Context()).Val())
		s.RestartKeeping()
		require.Zero(t, s.Client().DBSize(t.Context()).Val())
	}, WithAOF())
}

func TestRestartKeepingHasAllThatWasAnswered(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		for i := range 100 {
			require.NoError(t, s.Client().Set(t.Context(), fmt.Sprint(i), "v", 0).Err())
		}
		run := runID(t, s)
		s.RestartKeeping()
		require.EqualValues(t, 100, s.Client().DBSize(t.Context()).Val())
		require.NotEqual(t, run, runID(t, s))
	}, WithAOF())
}

func TestRestartKeepingHasTheLastSnapshot(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		require.NoError(t, s.Client().Set(t.Context(), "saved", "v", 0).Err())
		require.NoError(t, s.Client().Save(t.Context()).Err())
		require.NoError(t, s.Client().Del(t.Context(), "saved").Err())
		require.NoError(t, s.Client().Set(t.Context(), "later", "v", 0).Err())
		s.RestartKeeping()
		require.Equal(t, []string{"saved"}, s.Client().Keys(t.Context(), "*").Val())
	}, WithRDB())
}

func TestOnlyContainersCanBeDisconnected(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		require.Equal(t, set.Provider() == Containers, s.CanDisconnect())
		if !s.CanDisconnect() {
			require.Contains(t, failure(s, (*Server).Disconnect), "only containers")
		}
	})
}

func TestDisconnectedServerRunsOnAndComesBackAtItsAddress(t *testing.T) {
	if !ShortInCI() {
		needsContainers(t)
	}
	s := Start(t, 1, WithProvider(Containers)).Server(0)
	require.NoError(t, s.Client().Set(t.Context(), "k", "v", 0).Err())
	addr, run := s.Addr(), runID(t, s)
	s.Disconnect()
	require.Error(t, s.probe().ping(t.Context()))
	s.Reconnect()
	require.Equal(t, addr, s.Addr())
	require.Equal(t, run, runID(t, s))
	require.Equal(t, "v", s.Client().Get(t.Context(), "k").Val())
}

func TestDisconnectedServerStaysSoWhenRestarted(t *testing.T) {
	for name, opts := range map[string][]Option{"in memory": nil, "on disk": {WithAOF()}} {
		t.Run(name, func(t *testing.T) {
			s := Start(t, 1, append(opts, WithProvider(needsContainers(t)))...).Server(0)
			require.NoError(t, s.Client().Set(t.Context(), "k", "v", 0).Err())
			run := runID(t, s)
			s.Disconnect()
			s.Restart()
			require.Error(t, s.probe().ping(t.Context()))
			s.Reconnect()
			require.NotEqual(t, run, runID(t, s))
			require.Zero(t, s.Client().DBSize(t.Context()).Val())
		})
	}
}

func TestPasswordIsAskedForAndInTheURL(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		require.Contains(t, dial(t, s).ask(t, "PING"), "NOAUTH")
		opts, err := redis.ParseURL(s.URL())
		require.NoError(t, err)
		require.Equal(t, "a:b/c@d", opts.Password)
		s.Restart()
		require.NoError(t, s.Client().Ping(t.Context()).Err())
	}, WithPassword("a:b/c@d"))
}

func TestArgumentsReachTheServerAndStay(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		s.Restart()
		got := s.Client().ConfigGet(t.Context(), "maxmemory*").Val()
		require.Equal(t, "2097152", got["maxmemory"])
		require.Equal(t, "volatile-lru", got["maxmemory-policy"])
	}, WithArgs("--maxmemory", "2mb"), WithArgs("--maxmemory-policy", "volatile-lru"))
}

func TestServerWithUnixSocketIsTheSameByBoth(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		s := set.Server(0)
		opts, err := redis.ParseURL(s.SocketURL())
		require.NoError(t, err)
		require.Equal(t, "unix", opts.Network)
		c := redis.NewClient(opts)
		defer c.Close()
		for range 2 {
			require.NoError(t, s.Client().Set(t.Context(), "k", "v", 0).Err())
			require.Equal(t, "v", c.Get(t.Context(), "k").Val())
			s.Restart()
		}
	}, WithUnixSocket(), WithPassword("secret"))
}

func TestServerThatKeepsNothingCannotBeAskedTo(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		require.Contains(t, failure(set.Server(0), (*Server).RestartKeeping), "WithAOF or WithRDB")
		require.NoError(t, set.Server(0).Client().Ping(t.Context()).Err())
	})
}

func TestDeadServerCannotBeFrozen(t *testing.T) {
	onEvery(t, 1, func(t *testing.T, set *Set) {
		set.Server(0).Kill()
		require.Contains(t, failure(set.Server(0), (*Server).Freeze), "dead")
	})
}

// brokenNode is a dead server that does not come up.
type brokenNode struct {
	node
	takes time.Duration
}

func (brokenNode) addr() string { return "broken" }

func (n brokenNode) up(ctx context.Context, _ bool) error {
	ctx, cancel := context.WithTimeout(ctx, n.takes)
	defer cancel()
	<-ctx.Done()
	return errors.New("no engine")
}

func TestOnlyAFaultThatTimesOutGetsASecondTry(t *testing.T) {
	for takes, wantsSecondTry := range map[time.Duration]bool{time.Second: false, time.Hour: true} {
		report := filepath.Join(t.TempDir(), "report")
		require.NoError(t, os.WriteFile(report, nil, 0o600))
		t.Setenv(timing.ReportEnv, report)
		synctest.Test(t, func(t *testing.T) {
			failed := failure(&Server{t: t, node: brokenNode{takes: takes}, dead: true}, (*Server).Restart)
			reported, err := os.ReadFile(report)
			require.NoError(t, err)
			require.Equal(t, wantsSecondTry, len(reported) > 0, takes)
			require.Equal(t, !wantsSecondTry, strings.Contains(failed, "cannot restart"), takes)
		})
	}
}

// failure returns the message with which a server's method fails its test.
func failure(s *Server, method func(*Server)) string {
	t := &recorder{TB: s.t}
	victim := &Server{t: t, node: s.node, cfg: s.cfg, dead: s.dead}
	done := make(chan struct{})
	go func() {
		defer close(done)
		method(victim)
	}()
	<-done
	return t.failure
}

// recorder is a test that records its failure message.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (r *recorder) SkipNow() { runtime.Goexit() }

func runID(t *testing.T, s *Server) string {
	t.Helper()
	id, err := s.probe().info(t.Context(), "run_id")
	require.NoError(t, err)
	return id
}

// rawConn is a bare connection: the test itself decides when each request is sent.
type rawConn struct {
	net.Conn
	replies *bufio.Reader
}

func dial(t *testing.T, s *Server) rawConn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", s.Addr(), 5*time.Second)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return rawConn{Conn: conn, replies: bufio.NewReader(conn)}
}

func (c rawConn) send(t *testing.T, command string) {
	t.Helper()
	_, err := c.Write(resp.AppendCommand(nil, strings.Fields(command)...))
	require.NoError(t, err)
}

func (c rawConn) reply(t *testing.T) string {
	t.Helper()
	require.NoError(t, c.SetReadDeadline(time.Now().Add(10*time.Second)))
	line, err := c.replies.ReadString('\n')
	require.NoError(t, err)
	return line[:len(line)-2]
}

func (c rawConn) ask(t *testing.T, command string) string {
	t.Helper()
	c.send(t, command)
	return c.reply(t)
}
