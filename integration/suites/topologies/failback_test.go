package topologies

import (
	"net"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Each call comes from a new pool, so only the servers can tell what has happened.
func TestAMasterThatReturnsWaitsButNotForOneResyncedReplica(t *testing.T) {
	t.Parallel()
	long(t)
	g := healthy(t, 2)
	master, first, second := g.Members[0], g.Members[1], g.Members[2]
	try := func() error { return tryOnce(t, master) }
	require.NoError(t, try())
	for _, replica := range g.Replicas() {
		require.NoError(t, replica.Promote())
		require.NoError(t, g.AwaitWhole())
		require.NoError(t, harness.Poll(10*time.Second, try), "one replica of two costs a wait")
	}

	require.NoError(t, first.Promote())
	require.NoError(t, second.Follow(first))
	l, err := openOn(t, first).Lock(t.Context(), "a")
	require.NoError(t, err)
	require.NoError(t, g.AwaitWhole())
	require.True(t, l.Valid())
	require.ErrorIs(t, try(), redlock.ErrNoQuorum, "two owners")
	require.NoError(t, harness.Poll(time.Minute, try))
	require.False(t, l.Valid(), "two owners")
}

// The replica's configuration does not name its master. So after a restart it gets REPLICAOF, and
// is denied like one that was promoted.
func TestBackupsAndRestartsOfTheOnlyReplicaCostARunningServiceNothing(t *testing.T) {
	t.Parallel()
	long(t)
	g := healthy(t, 1)
	master, replica := g.Members[0], g.Members[1]
	held, err := openOn(t, master).TryLock(t.Context(), "held")
	require.NoError(t, err)
	for name, event := range map[string]func(){"a backup": func() { backUp(t, master) }, "a restart": replica.Restart} {
		event()
		require.NoError(t, g.AwaitWhole())
		err := harness.Poll(10*time.Second, func() error { return tryOnce(t, master) })
		require.NoError(rig.IfSlow(t, err), err, "%s costs a wait", name)
	}
	require.NoError(t, held.Extend(t.Context()))
}

// No pool has seen the replica for F, so only the master's counts tell these events from a
// fail-back.
func TestBackupsAndRestartsOfTheOnlyReplicaAreNoFailBack(t *testing.T) {
	t.Parallel()
	long(t)
	const failover = 3 * time.Second
	provider := servers.WithProvider(servers.NeedsProcesses(t))
	master := servers.Start(t, 1, provider, servers.WithMinReplicas(1, time.Second)).All()[0]
	host, port, _ := net.SplitHostPort(master.Addr())
	startReplica := func() *servers.Server {
		return servers.Start(t, 1, provider, servers.WithRDB(), servers.WithArgs("--replicaof", host, port)).All()[0]
	}
	replica := startReplica()
	await(t, patience, func() error { return master.Client().Set(t.Context(), "written", "", 0).Err() })
	redlocktest.Init(t, master.Client())
	try := func() error { return tryOnce(t, master, redlock.WithFailover(failover)) }
	require.NoError(t, harness.Poll(patience, try))

	after := func(event func()) error {
		time.Sleep(failover)
		event()
		return harness.Poll(15*time.Second, try) // a wait takes 33 s
	}
	require.NoError(t, after(func() { backUp(t, master) }), "a backup")
	require.NoError(t, after(replica.Restart), "an empty restart")
	require.NoError(t, after(func() {
		require.NoError(t, replica.Client().Save(t.Context()).Err())
		replica.RestartKeeping()
	}), "a restart from a snapshot")
	require.NoError(t, after(func() {
		require.NoError(t, master.Client().ConfigResetStat(t.Context()).Err())
		backUp(t, master)
	}), "CONFIG RESETSTAT and a backup")
	require.NoError(t, after(func() {
		replica.Kill()
		replica = startReplica()
	}), "a new replica")

	require.ErrorContains(t, after(func() {
		require.NoError(t, replica.Promote())
		require.NoError(t, replica.Client().ReplicaOf(t.Context(), host, port).Err())
	}), "restarted or failed over", "a fail-back is missed")
}

// openOn returns a pool whose only node is this server. It is closed with the test.
func openOn(t *testing.T, s *servers.Server, opts ...redlock.Option) *redlock.Pool {
	p, err := redlock.Open([]string{"redis://" + s.Addr()}, append(opts, redlock.WithNodeTimeout(2*time.Second), redlock.WithLogger(nil))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// tryOnce is a short-lived client.
func tryOnce(t *testing.T, s *servers.Server, opts ...redlock.Option) error {
	p := openOn(t, s, opts...)
	defer p.Close()
	return rig.Unlocked(p.TryLock(t.Context(), "a"))
}

func backUp(t *testing.T, s *servers.Server) {
	if _, err := exec.LookPath("redis-cli"); err != nil {
		t.Skip("a backup needs redis-cli")
	}
	file := filepath.Join(t.TempDir(), "dump.rdb")
	out, err := exec.CommandContext(t.Context(), "redis-cli", "-u", "redis://"+s.Addr(), "--rdb", file).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
