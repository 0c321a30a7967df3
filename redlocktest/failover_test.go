package redlocktest

import (
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// kept returns a client with a single, open connection.
func kept(t *testing.T, n *Node) *redis.Client {
	t.Helper()
	c := bare(t, n.Addr(), func(o *redis.Options) { o.PoolSize = 1 })
	require.NoError(t, c.Ping(testContext(t)).Err())
	return c
}

// group returns what INFO says of a server and its replicas.
func group(t *testing.T, c *redis.Client) map[string]string {
	t.Helper()
	info := c.InfoMap(testContext(t), "server", "replication")
	require.NoError(t, info.Err())
	all := info.Val()["Replication"]
	all["run_id"] = info.Item("Server", "run_id")
	return all
}

func TestAFailoverLosesWhatTheReplicaHasNotReceived(t *testing.T) {
	ctx := testContext(t)
	n := Start(t, 1).Node(0)
	n.SetReplicas(2, 1)
	early := kept(t, n)
	require.NoError(t, early.Set(ctx, "known", "v", time.Hour).Err())
	behind, err := n.Snapshot()
	require.NoError(t, err)
	require.NoError(t, early.Set(ctx, "lost", "v", 0).Err())
	before := group(t, early)

	_, err = n.Failover(behind)
	require.NoError(t, err)
	late := kept(t, n)
	require.Equal(t, []string{"known"}, late.Keys(ctx, "*").Val())
	require.Equal(t, []string{"known"}, n.Keys())
	require.InDelta(t, time.Hour, n.TTL("known"), float64(time.Minute))

	// The old master still serves its open connection.
	require.NoError(t, early.Set(ctx, "later", "v", 0).Err())
	require.ElementsMatch(t, []string{"known", "lost", "later"}, early.Keys(ctx, "*").Val())
	require.Equal(t, before, group(t, early))
	require.Equal(t, []string{"known"}, late.Keys(ctx, "*").Val())
}

func TestAPromotedReplicaDoesNotGrantAHeldLock(t *testing.T) {
	nodes := Start(t, 1)
	open := func() *redlock.Pool {
		pool, err := redlock.Open(nodes.URLs(), redlock.WithLogger(nil))
		require.NoError(t, err)
		t.Cleanup(func() { _ = pool.Close() })
		return pool
	}
	pool, rival := open(), open()

	n := nodes.Node(0)
	n.SetReplicas(2, 1)          // INFO shows two replicas; writes need one (min-replicas-to-write)
	replica, err := n.Snapshot() // from now on the replica receives nothing
	require.NoError(t, err)
	_, err = pool.Lock(t.Context(), "import", redlock.WithMaxWait(time.Minute))
	require.NoError(t, err)

	old, err := n.Failover(replica) // new connections reach the replica, open ones the old master
	require.NoError(t, err)
	_, err = rival.TryLock(t.Context(), "import") // another pool
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.NoError(t, old.Demote()) // it answers READONLY; or old.Stop(), and connections break
}

func TestInfoShowsAPromotion(t *testing.T) {
	n := Start(t, 1).Node(0)
	require.NotContains(t, group(t, n.Client()), "min_slaves_good_slaves", "only where replicas are needed")
	n.SetReplicas(2, 1)
	early := kept(t, n)
	old := group(t, early)
	require.Equal(t, "master", old["role"])
	require.Equal(t, "2", old["connected_slaves"])
	require.Equal(t, "2", old["min_slaves_good_slaves"])
	require.Regexp(t, `^[0-9a-f]{40}$`, old["master_replid"])
	require.Equal(t, noID, old["master_replid2"])

	gone, err := n.Failover(nil)
	require.NoError(t, err)
	promoted := group(t, kept(t, n))
	require.Equal(t, n.RunID(), promoted["run_id"])
	require.NotEqual(t, old["run_id"], promoted["run_id"])
	require.NotEqual(t, old["master_replid"], promoted["master_replid"])
	require.Equal(t, old["master_replid"], promoted["master_replid2"])
	require.Equal(t, "master", promoted["role"])
	require.Equal(t, "1", promoted["connected_slaves"])

	require.NoError(t, gone.Demote())
	promoted["connected_slaves"], promoted["min_slaves_good_slaves"] = "2", "2"
	promoted["slave1"] = promoted["slave0"]
	require.Equal(t, promoted, group(t, kept(t, n)))
	demoted := group(t, early)
	require.Equal(t, old["run_id"], demoted["run_id"])
	require.Equal(t, "slave", demoted["role"])
	require.Equal(t, n.Addr(), net.JoinHostPort(demoted["master_host"], demoted["master_port"]))
	require.Equal(t, promoted["master_replid"], demoted["master_replid"])

	require.NoError(t, n.Restart())
	require.Equal(t, noID, group(t, kept(t, n))["master_replid2"], "a new process was never promoted")
}

// go-redis closes a connection that answers READONLY, so each command here has its own client.
func TestADemotedMasterRefusesWritesAndHasTheNewData(t *testing.T) {
	ctx := testContext(t)
	n := Start(t, 1).Node(0)
	early := connected(t, n.Addr())
	old, err := n.Failover(nil)
	require.NoError(t, err)
	early.send("SET lost v")
	early.expect("+OK")
	n.Set("new", "v", 0)
	require.NoError(t, old.Demote())

	early.send("EXISTS lost", "EXISTS new")
	early.expect(":0", ":1")
	early.send("SET k v", "EVAL return(redis.call('SET','k','v')) 0", "EVAL return(redis.call('EXISTS','new')) 0")
	early.expect("-" + READONLY)
	// Redis 7.0 uses the same words.
	early.expect("-" + READONLY + " script: " + redis.NewScript("return(redis.call('SET','k','v'))").Hash() + ", on @user_script:1.")
	early.expect(":1")
	early.send("MULTI", "SET k v", "EXEC")
	early.expect("+OK", "-"+READONLY, "-EXECABORT Transaction discarded because of previous errors.")
	require.NoError(t, kept(t, n).Set(ctx, "k", "v", 0).Err())
	for cmd := range writes {
		early.send(cmd + " k")
		require.Equal(t, "-"+READONLY, early.line(), cmd)
	}
}

func TestAMasterWithoutTheReplicasThatItNeedsRefusesWrites(t *testing.T) {
	ctx := testContext(t)
	n := Start(t, 1).Node(0)
	early := kept(t, n)
	n.SetReplicas(1, 1)
	require.NoError(t, early.Set(ctx, "k", "v", 0).Err())
	old, err := n.Failover(nil)
	require.NoError(t, err)
	late := kept(t, n)
	require.NoError(t, early.Set(ctx, "k", "v", 0).Err(), "it has not noticed yet")
	require.EqualError(t, late.Set(ctx, "k", "v", 0).Err(), NOREPLICAS)
	old.LoseReplicas()
	require.EqualError(t, early.Set(ctx, "k", "v", 0).Err(), NOREPLICAS)
	require.Equal(t, "0", group(t, early)["min_slaves_good_slaves"])
	require.NoError(t, early.Get(ctx, "k").Err())
	require.NoError(t, old.Demote())
	require.NoError(t, late.Set(ctx, "k", "v", 0).Err(), "the old master is its replica now")
}

func TestAnOldMasterCanDie(t *testing.T) {
	n := Start(t, 1).Node(0)
	end := map[string]func(*OldMaster) error{
		"stopped":          func(o *OldMaster) error { o.Stop(); return nil },
		"another failover": func(*OldMaster) error { _, err := n.Failover(nil); return err },
		"a restart":        func(*OldMaster) error { return n.Restart() },
	}
	for name, end := range end {
		c := connected(t, n.Addr())
		old, err := n.Failover(nil)
		require.NoError(t, err)
		c.ping()
		require.NoError(t, end(old), name)
		c.requireCut()
		require.ErrorIs(t, old.Demote(), errStopped, name)
		require.NoError(t, kept(t, n).Set(testContext(t), "k", "v", 0).Err())
	}
}

func TestAStoppedNodeFailsOverToWhatItsReplicaHad(t *testing.T) {
	n := Start(t, 1).Node(0)
	n.Set("known", "v", 0)
	id := group(t, n.Client())["master_replid"]
	behind, err := n.Snapshot()
	require.NoError(t, err)
	n.Stop()
	_, err = n.Failover(nil)
	require.ErrorContains(t, err, "take a Snapshot before Stop")
	old, err := n.Failover(behind)
	require.NoError(t, err)
	require.Equal(t, []string{"known"}, n.Keys())
	require.Equal(t, id, group(t, kept(t, n))["master_replid2"])
	old.LoseReplicas()
	old.Stop()
	require.ErrorIs(t, old.Demote(), errStopped)
}

func TestAFrozenMasterWakesUpAfterItsFailover(t *testing.T) {
	n := Start(t, 1).Node(0)
	early := connected(t, n.Addr())
	n.Freeze()
	early.send("SET k v")
	_, err := n.Failover(nil)
	require.NoError(t, err)
	late := kept(t, n)
	require.NoError(t, late.Set(testContext(t), "other", "v", 0).Err(), "the replica is awake")
	early.requireSilence()
	n.Thaw()
	early.expect("+OK")
	early.send("EXISTS k")
	early.expect(":1")
	require.Equal(t, []string{"other"}, n.Keys())
}

func TestAfterAFailoverEachServerHasItsClock(t *testing.T) {
	ctx := testContext(t)
	n := Start(t, 1).Node(0)
	n.StepClock(time.Hour)
	early := kept(t, n)
	_, err := n.Failover(nil)
	require.NoError(t, err)
	n.StepClock(time.Hour)
	for c, want := range map[*redis.Client]time.Duration{early: time.Hour, kept(t, n): 2 * time.Hour} {
		now, err := c.Time(ctx).Result()
		require.NoError(t, err)
		require.InDelta(t, want, time.Until(now), float64(time.Minute))
	}
}

func TestFailoversLeaveNothingRunning(t *testing.T) {
	ns, err := New(1)
	require.NoError(t, err)
	n := ns.Node(0)
	for range 5 {
		kept(t, n)
		_, err := n.Failover(nil)
		require.NoError(t, err)
	}
	require.NoError(t, ns.Close())
	_, err = n.Failover(nil)
	require.ErrorIs(t, err, errClosed)
	requireNoGoroutines(t)
}
