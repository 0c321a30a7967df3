//go:build linux || darwin

package command

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// tryOnce starts a command under a lock, without waiting for the lock.
func tryOnce(t *testing.T, ns *redlocktest.Nodes, flags string) *clitest.Process {
	t.Helper()
	return clitest.Launch(t, ns, clitest.RunTrue("k --wait 0 "+flags))
}

func TestAfterInitTheFirstLockTakesNoWait(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	tryOnce(t, ns, "").RequireExit(cli.ExitNoQuorum, "redlock init")

	out, _ := clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes", clitest.List(ns))
	require.Equal(t, 3, strings.Count(out, "grants locks as soon as the first client connects\n"))
	require.Contains(t, out, "node 3 ("+ns.Node(2).Addr()+")")
	tryOnce(t, ns, "").RequireExit(cli.ExitOK)
	tryOnce(t, ns, "--prefix mine:").RequireExit(cli.ExitNoQuorum) // another keyspace
	clitest.Execute(t, cli.ExitOK, "init", "--yes", "--prefix", "mine:", "--nodes", clitest.List(ns))
	tryOnce(t, ns, "--prefix mine:").RequireExit(cli.ExitOK)
}

func TestNodesThatInitHasMarkedAreNotDoubted(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	look(t, ns, nil, cli.ExitOK, "init", "--yes")
	for _, args := range [][]string{{"list"}, {"inspect", "k"}} {
		_, errs := look(t, ns, nil, cli.ExitOK, args...)
		require.Empty(t, errs)
		_, errs = look(t, ns, nil, cli.ExitOK, append(args, "--prefix", "other:")...)
		require.Contains(t, errs, "are they the right ones?")
	}
}

func TestInitThatRefusesChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*redlocktest.Node)
		args  []string
		code  int
		want  string
	}{
		"a lock is there":  {func(n *redlocktest.Node) { n.Set("lock:held", "token", time.Minute) }, []string{"--yes"}, cli.ExitIncomplete, "lock:held"},
		"a node is away":   {(*redlocktest.Node).Stop, []string{"--yes"}, cli.ExitIncomplete, "connection refused"},
		"nobody to ask":    {func(*redlocktest.Node) {}, nil, cli.ExitUsage, "give --yes"},
		"a wrong password": {func(n *redlocktest.Node) { n.RequirePassword("other") }, []string{"--yes"}, cli.ExitIncomplete, "NOAUTH"},
	} {
		t.Run(name, func(t *testing.T) {
			ns := clitest.EmptyNodes(t, 3)
			urls := clitest.List(ns)
			c.spoil(ns.Node(2))
			out, errs := clitest.Execute(t, c.code, append([]string{"init", "--nodes", urls}, c.args...)...)
			require.Contains(t, errs, c.want)
			require.Empty(t, out)
			for _, n := range ns.All() {
				require.NotContains(t, n.Keys(), "lock:redlock:node")
			}
		})
	}
	t.Setenv(cli.EnvNodes, "")
	_, errs := clitest.Execute(t, cli.ExitUsage, "init", "--yes")
	require.Contains(t, errs, cli.EnvNodes)
}

// Node 3 has lost its data, and its clients use three nodes. If init marked it alone, it would vote
// although it has forgotten their locks.
func TestInitRefusesASingleNodeOfAKeyspaceInUse(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	tryOnce(t, ns, "").RequireExit(cli.ExitOK)
	ns.Node(2).FlushAll()
	tryOnce(t, ns, "").RequireExit(cli.ExitOK) // its client writes a nonce there
	require.Eventually(t, func() bool {
		tryOnce(t, ns, "").Code()
		return len(ns.Node(2).Keys()) > 0
	}, 10*time.Second, 10*time.Millisecond)
	clitest.Execute(t, cli.ExitIncomplete, "init", "--yes", "--nodes", ns.URLs()[2])
}

func TestAfterInitAPartOfTheListRunsNothing(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes", clitest.List(ns))
	before := markerOf(t, ns.Node(0))
	r := tryOnce(t, ns, "--nodes "+ns.Node(0).Addr())
	require.NotEqual(t, cli.ExitOK, r.Code(), r.Stderr.String())
	require.Contains(t, r.Stderr.String(), "redlock init was given 3 nodes, this pool has 1")
	require.Equal(t, before, markerOf(t, ns.Node(0)))
}

// votingState returns what init could change.
func votingState(t *testing.T, ns *redlocktest.Nodes) (all [][]any) {
	for _, n := range ns.All() {
		fields, err := n.Client().HMGet(t.Context(), stateKey, "marker", "roster").Result()
		require.NoError(t, err)
		all = append(all, fields)
	}
	return all
}

// holdEverywhere takes a lock on all nodes.
func holdEverywhere(t *testing.T, ns *redlocktest.Nodes, opts ...redlock.Option) *redlock.Lock {
	pool, err := redlock.Open(ns.URLs(), append(opts, redlock.WithLogger(nil), redlock.WithQuorum(redlock.All), redlock.WithMaxWait(clitest.Patience))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	l, err := pool.Lock(t.Context(), "held")
	require.NoError(t, err)
	return l
}

func TestARepeatedInitChangesNothingWhileALockIsHeld(t *testing.T) {
	for _, guard := range []time.Duration{cli.DefaultGuard, 0} {
		ns := clitest.EmptyNodes(t, 3)
		look(t, ns, nil, cli.ExitOK, "init", "--yes")
		l := holdEverywhere(t, ns, redlock.WithRestartGuard(guard))
		before := votingState(t, ns)
		out, errs := look(t, ns, l, cli.ExitOK, "init", "--yes")
		require.NotContains(t, out, "restarted")
		require.Equal(t, guard == 0, strings.Contains(errs, "best-effort clients"), errs)
		require.Equal(t, before, votingState(t, ns))
		require.NoError(t, l.Extend(t.Context()))
	}
}

func TestARepeatedInitEndsNoWait(t *testing.T) {
	restart := func(n *redlocktest.Node) { n.SetInfo("run_id", "after"+n.RunID()) }
	for name, c := range map[string]struct {
		fault func(*redlocktest.Node)
		nodes int
	}{
		"two lose their data":         {(*redlocktest.Node).FlushAll, 2},
		"all restart with their data": {restart, 3},
	} {
		t.Run(name, func(t *testing.T) {
			ns := clitest.EmptyNodes(t, 3)
			look(t, ns, nil, cli.ExitOK, "init", "--yes")
			look(t, ns, nil, cli.ExitOK, "ready", "--wait", "20s")
			for _, n := range ns.All()[:c.nodes] {
				c.fault(n)
			}
			before := votingState(t, ns)
			out, _ := look(t, ns, nil, cli.ExitOK, "init", "--yes")
			require.Equal(t, c.nodes, strings.Count(out, "restarted"), out)
			require.Equal(t, before, votingState(t, ns))
			tryOnce(t, ns, "").RequireExit(cli.ExitNoQuorum)
		})
	}
}

func TestInitCorrectsAListThatNobodyHasUsed(t *testing.T) {
	ns := clitest.EmptyNodes(t, 4)
	right, wrong := strings.Join(ns.URLs()[:3], ","), strings.Join(ns.URLs()[1:], ",")
	for _, list := range []string{right, wrong, right} {
		clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes", list)
	}
	clitest.Execute(t, cli.ExitOK, "ready", "--wait", "20s", "--nodes", right)
}

func TestWithoutAPrefixOtherDataIsNoLock(t *testing.T) {
	ns := clitest.EmptyNodes(t, 1)
	ns.Node(0).Set("session:1", "a secret", time.Minute)
	require.NoError(t, ns.Node(0).Client().HSet(t.Context(), "user:1", "name", "x").Err())
	l := holdEverywhere(t, ns, redlock.WithKeyPrefix(""), redlock.WithRestartGuard(0), redlock.WithTTL(time.Hour))
	out, _ := look(t, ns, l, cli.ExitOK, "list", "--prefix=")
	require.Contains(t, out, "held")
	require.NotRegexp(t, "session|user:", out)

	// Only the lock itself is left to keep init out, and no trace of its best-effort client.
	require.NoError(t, ns.Node(0).Client().Del(t.Context(), "redlock:node").Err())
	_, errs := look(t, ns, l, cli.ExitIncomplete, "init", "--yes", "--prefix=")
	require.Contains(t, errs, `the key "held"`)

	require.NoError(t, l.Unlock(t.Context()))
	look(t, ns, nil, cli.ExitOK, "init", "--yes", "--prefix=")
	look(t, ns, nil, cli.ExitOK, "doctor", "--prefix=")
}

func TestCommandsNameTheirPrefix(t *testing.T) {
	ns := clitest.EmptyNodes(t, 1)
	out, _ := look(t, ns, nil, cli.ExitOK, "init", "--yes")
	require.Contains(t, out, `key prefix "lock:"`)
	out, _ = look(t, ns, nil, cli.ExitIncomplete, "doctor", "--prefix=")
	require.Contains(t, out, `key prefix ""`)
	_, errs := look(t, ns, nil, cli.ExitOK, "list", "--prefix=other:")
	require.Contains(t, errs, `key prefix "other:"`)
}
