//go:build linux || darwin

package drill

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// service is a user of the library beside a drill.
type service struct {
	t    *testing.T
	urls []string
	opts []redlock.Option
}

// newService returns a service with this restart guard that has had its first lock, and is idle.
func newService(t *testing.T, urls []string, guard time.Duration, more ...redlock.Option) *service {
	s := &service{t, urls, append([]redlock.Option{redlock.WithLogger(nil), redlock.WithRestartGuard(guard),
		redlock.WithTTL(max(guard, briefGuard)), redlock.WithFailover(2 * time.Second)}, more...)}
	pool := s.open()
	defer pool.Close()
	require.NoError(t, pay(pool, clitest.Patience))
	require.Eventually(t, func() bool { return cli.DescribeVotes(pool.Stats().Nodes) == "" }, clitest.Patience, 10*time.Millisecond)
	return s
}

const (
	briefGuard = 3 * time.Second
	// longGuard outlasts the drill's own restart delay, so a drill that went by that would fail the
	// service's calls.
	longGuard = 6 * time.Second
)

func (s *service) open() *redlock.Pool {
	pool, err := redlock.Open(s.urls, s.opts...)
	require.NoError(s.t, err)
	return pool
}

func pay(pool *redlock.Pool, maxWait time.Duration) error {
	return pool.Do(context.Background(), "account", func(context.Context) error { return nil }, redlock.WithMaxWait(maxWait))
}

// whileBusy requires that no call of the service fails while f runs.
func (s *service) whileBusy(f func()) {
	pool := s.open()
	defer pool.Close()
	ctx, stop := context.WithCancel(s.t.Context())
	var calling sync.WaitGroup
	var failed error
	calling.Go(func() {
		for ; ctx.Err() == nil && failed == nil; time.Sleep(50 * time.Millisecond) {
			failed = pay(pool, 2*time.Second)
		}
	})
	defer calling.Wait()
	defer stop()
	f()
	stop()
	calling.Wait()
	require.NoError(timing.IfSlow(s.t, fmt.Sprint(failed)), failed)
}

// requireVotes requires that all nodes vote without any help, and that the next call succeeds.
func (s *service) requireVotes() {
	pool := s.open()
	defer pool.Close()
	health, err := pool.Check(s.t.Context())
	require.NoError(s.t, err)
	for _, n := range health.Nodes {
		require.Empty(timing.IfSlow(s.t, n.Problem), n.Problem, n.Node)
	}
	err = pay(pool, 2*time.Second)
	require.NoError(timing.IfSlow(s.t, fmt.Sprint(err)), err)
}

func TestDrillsInARowFailNoCallOfABusyService(t *testing.T) {
	t.Parallel()
	for n, first := range map[int]string{3: "one-node", 5: "two-nodes"} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			g := newTeam(t, n)
			s := newService(t, g.urls(""), longGuard)
			s.whileBusy(func() {
				g.drill(first, "").RequireExit(cli.ExitOK)
				if n == 3 || !testing.Short() {
					g.drill("rolling", "").RequireExit(cli.ExitOK)
				}
				s.requireVotes()
			})
		})
	}
}

// The drill cannot see the votes of such a service, but it can read its restart delay.
func TestRollingFailsNoCallOfAServiceOnSomeOfTheNodes(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 4)
	s := newService(t, g.urls("")[:3], longGuard)
	s.whileBusy(func() {
		r := g.drill("rolling", "")
		require.Eventually(t, func() bool { return len(g.stops()) == 3 }, 2*clitest.Patience, 50*time.Millisecond)
		r.RequireExit(cli.ExitOK)
	})
}

func TestADrillLeavesAnIdleServiceItsVotes(t *testing.T) {
	t.Parallel()
	for n, scenarios := range map[int]string{3: "one-node rolling", 5: "two-nodes one-node"} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			if n > 3 {
				skipIfShort(t)
			}
			t.Parallel()
			g := newTeam(t, n)
			s := newService(t, g.urls(""), briefGuard, redlock.WithKeyPrefix("lock:billing:"))
			files := newFiles(t)
			r := g.drill(scenarios+" --prefix lock:billing:"+files.flags(), "")
			r.RequireExit(cli.ExitOK)
			s.requireVotes()
			files.requireBesideTheVerdict(r, "lock:billing:", "services with other key prefixes")
		})
	}
}

// underSentinel starts a master, a replica with this priority, and a Sentinel. It returns their URL,
// and the manual's command for their failover.
func underSentinel(t *testing.T, priority int) (pair *servers.Set, url, command string) {
	processes := servers.WithProvider(servers.NeedsProcesses(t))
	pair = servers.Start(t, 2, processes, servers.WithArgs("--repl-diskless-sync-delay", "0", "--replica-priority", strconv.Itoa(priority)))
	host, port, _ := net.SplitHostPort(pair.Server(0).Addr())
	require.NoError(t, pair.Server(1).Client().Do(t.Context(), "replicaof", host, port).Err())
	require.Eventually(t, func() bool {
		fields, _ := pair.Server(0).Replication()
		return strings.Contains(fields["slave0"], "online")
	}, clitest.Patience, 10*time.Millisecond)
	sentinel := servers.Start(t, 1, processes, servers.WithSentinel()).Server(0).Addr()
	watcher := redis.NewSentinelClient(&redis.Options{Addr: sentinel})
	defer watcher.Close()
	require.NoError(t, watcher.Monitor(t.Context(), "group-1", host, port, "1").Err())
	recipe := regexp.MustCompile(`--failover-cmd '(.* sentinel failover .*)'`).FindStringSubmatch(clitest.ReadFile(t, "../../../docs/drills.md"))
	require.NotNil(t, recipe, "the manual has no drill under Sentinel")
	require.Contains(t, recipe[1], "-p 26379")
	_, port, _ = net.SplitHostPort(sentinel)
	return pair, "redis+sentinel://" + sentinel + "?master_name=group-1", strings.Replace(recipe[1], "26379", port, 1)
}

func TestAFailoverThatSentinelRefusesFailsAtOnce(t *testing.T) {
	t.Parallel()
	const neverPromote = 0
	_, url, command := underSentinel(t, neverPromote)
	launch(t, "failover --settle 0 --failover 2s --cmd-timeout 10s"+roomy, "--nodes", url, "--failover-cmd", command).
		RequireExit(cli.ExitIncomplete, "--failover-cmd for node 1: exit status 1", "NOGOODSLAVE")
}

// The master has no AOF, so its failover passes, and yet it is not fit for every job.
func TestAFailoverUnderSentinelEndsWithTheServicesVoteAndDoctorsWarning(t *testing.T) {
	t.Parallel()
	pair, url, command := underSentinel(t, 100)
	s := newService(t, []string{url}, briefGuard)

	files := newFiles(t)
	r := launch(t, "failover --settle 0 --failover 2s"+roomy+files.flags(), "--nodes", url, "--failover-cmd", command)
	r.RequireExit(cli.ExitOK)
	s.requireVotes()
	files.requireBesideTheVerdict(r, "it has no AOF", "your services need every node", pair.Server(0).Addr())
	require.Equal(t, masters{OldMaster: pair.Server(0).Addr(), NewMaster: pair.Server(1).Addr(), OldMasterState: "running"},
		files.accounts()[0].Faults[0].masters)
	require.NotContains(t, clitest.ReadFile(t, files.page), "five")
}

func TestADrillStopsNothingWithoutTheServicesVotes(t *testing.T) {
	t.Parallel()
	for flag, c := range map[string]struct{ code, stops int }{
		"--allow-outage=false": {code: cli.ExitIncomplete},
		"--allow-outage":       {code: cli.ExitOK, stops: 1},
	} {
		t.Run(flag, func(t *testing.T) {
			if c.stops > 0 {
				skipIfShort(t)
			}
			t.Parallel()
			g := newTeam(t, 3)
			newService(t, g.urls(""), briefGuard)
			first := g.client(0)
			defer first.Close()
			require.NoError(t, first.HSet(t.Context(), "lock:redlock:node", "marker", "damaged").Err())
			files := newFiles(t)
			r := g.drill("one-node "+flag+files.flags(), "")
			r.RequireExit(c.code)
			require.Len(t, g.stops(), c.stops)
			files.requireBesideTheVerdict(r, "not all nodes vote for your services", "its marker is damaged")
		})
	}
}

func TestADrillStopsNoNodeThatTheServicesQuorumNeeds(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 5)
	newService(t, g.urls(""), briefGuard, redlock.WithQuorum(redlock.AtLeast(4)))
	g.drill("one-node two-nodes", "").RequireExit(cli.ExitUsage, "two-nodes: your services need 4 of 5 nodes", "--allow-outage")
	require.Empty(t, g.stops())
}

func TestAnInterruptedDrillNamesACommandThatRestoresTheVotes(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 5)
	s := newService(t, g.urls(""), briefGuard, redlock.WithKeyPrefix("lock:it's:"), redlock.WithQuorum(redlock.AtLeast(4)))
	r := g.drill("one-node --prefix lock:it's:", "")
	g.awaitStop()
	r.Signal(syscall.SIGINT)
	r.RequireExit(cli.ExitInterrupted, "it has started all nodes that it stopped")
	_, arguments, found := strings.Cut(r.Stderr.String(), "run redlock ")
	require.True(t, found, r.Stderr.String())
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `"$0" `+arguments, os.Args[0]).CombinedOutput()
	require.NoError(t, err, string(out))
	s.requireVotes()
}
