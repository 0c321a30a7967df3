//go:build linux || darwin

package run

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/internal/locktest"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// holdingLong returns how many nodes keep a key for most of a day.
func holdingLong(t *testing.T, ns *redlocktest.Nodes, key string) (count int) {
	for _, n := range ns.All() {
		left, err := n.Client().PTTL(t.Context(), "lock:"+key).Result()
		require.NoError(t, err)
		if left > 22*time.Hour {
			count++
		}
	}
	return count
}

func TestAMinimumHoldOutlivesRedlockHoweverTheJobEnds(t *testing.T) {
	t.Parallel()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	for key, code := range map[string]int{"done": 0, "failed": 3, "terminated": 0} {
		r := clitest.Launch(t, ns, underLock("--min-hold 23h "+key, "probe", "job"), withProbes(ws))
		job := ws.next()
		if key == "terminated" {
			r.Signal(syscall.SIGTERM)
			clitest.Await(t, "TERM", job.said)
		}
		job.exit(code)
		r.RequireExit(code)
		require.GreaterOrEqual(t, holdingLong(t, ns, key), 2, key)
	}
	clitest.Launch(t, ns, clitest.RunTrue("--min-hold 23h done")).RequireExit(cli.ExitHeld)
}

func TestAJobThatCannotStartLeavesNoLongHold(t *testing.T) {
	t.Parallel()
	ns, script := redlocktest.Start(t, 3), filepath.Join(t.TempDir(), "job")
	clitest.WriteScript(t, script, "#!/no/such/interpreter\n")
	require.NotZero(t, clitest.Launch(t, ns, []string{"run", "--min-hold", "23h", "k", "--", script}).Code())
	require.Zero(t, holdingLong(t, ns, "k"))
}

func TestAMinimumHoldSitsOutTheRestartGuard(t *testing.T) {
	t.Parallel()
	ns := clitest.EmptyNodes(t, 3)
	clitest.Launch(t, ns, clitest.RunTrue("-n --min-hold 1h --prefix other: k")).RequireExit(cli.ExitNoQuorum)
	const flags = " 12s --ttl 5s --guard 5s --failover 0 " // silent nodes would get 4 s
	for _, r := range []*clitest.Process{
		clitest.Launch(t, ns, clitest.RunTrue("--min-hold"+flags+"k")),
		clitest.Launch(t, ns, clitest.RunTrue("--once"+flags+"l")),
	} {
		require.Zero(timing.Sensitive(t), r.Code(), "%s", &r.Stderr)
	}
}

// The nodes restart between the starts of two hosts, and the second one's wait outlasts the hold.
func TestAHostDoesNotOutwaitAHoldOnRestartedNodes(t *testing.T) {
	for name, c := range map[string]struct {
		keeping int // nodes that keep their data
		want    error
	}{
		"a majority has the hold": {2, redlock.ErrHeld},
		"a leftover is no hold":   {1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				peers, r := locktest.NewPeers(t, 3), &runner{flags: flags{minHold: time.Minute, guard: cli.DefaultGuard, failover: cli.DefaultFailover}}
				opts := []redlock.Option{redlock.WithLogger(nil), redlock.WithMinHold(r.minHold)}
				runJob := func() error {
					pool := locktest.StartPool(t, redlock.New, locktest.ClientOptions(peers), new(locktest.Clock), opts...)
					defer pool.Close()
					_, err := r.tryUntilDecided(t.Context(), pool, []string{"k"}, r.minHold)
					return err
				}
				require.NoError(t, runJob())
				time.Sleep(20 * time.Second)
				for i, p := range peers {
					p.Reboot(i < c.keeping)
				}
				require.ErrorIs(t, runJob(), c.want)
			})
		})
	}
}

func TestAMinimumHoldWithAWaitWarns(t *testing.T) {
	t.Parallel()
	clitest.Launch(t, redlocktest.Start(t, 3), clitest.RunTrue("--min-hold 1m --wait 1m k")).RequireExit(0, "warning", "--min-hold", "--wait")
}

func TestAHostNeverOutwaitsAHoldThatAnotherMayHaveGot(t *testing.T) {
	type nodes = []redlock.NodeStats
	votes, waits, down := redlock.NodeStats{Votes: true}, redlock.NodeStats{VotesIn: time.Second}, redlock.NodeStats{}
	for name, c := range map[string]struct {
		nodes       nodes
		hold, gives int // up after so many seconds
	}{
		"no majority answers":            {nodes{waits, down, down}, 3600, 10},
		"the same, with a short hold":    {nodes{votes, down, down}, 9, 3},
		"voting nodes refuse":            {nodes{votes, votes, waits}, 3600, 10},
		"the guard stops every host":     {nodes{waits, waits, down}, 9, 100},
		"another host may reach a third": {nodes{votes, waits, down}, 60, 50},
	} {
		left, seconds := newPatience(time.Duration(c.hold)*time.Second, 45*time.Second), 1
		for left.spend(time.Second, c.nodes) {
			seconds++
		}
		require.Equal(t, c.gives, seconds, name)
	}
}
