package redlocktest

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// locks returns whether a new pool with the default restart guard gets a lock at once.
func locks(t *testing.T, clients []*redis.Client, opts ...redlock.Option) bool {
	t.Helper()
	pool, err := redlock.New(clients, append(opts, roomy)...)
	require.NoError(t, err)
	defer func() { _ = pool.Close() }()
	lock, err := pool.TryLock(testContext(t), "k")
	if err != nil {
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		return false
	}
	require.NoError(t, lock.Unlock(testContext(t)))
	return true
}

func TestANewNodeVotesAtOnce(t *testing.T) {
	ns := Start(t, 3)
	require.True(t, locks(t, ns.Clients()))
	require.True(t, locks(t, ns.Clients()), "for the next pool, too")
	require.True(t, locks(t, ns.Clients(), redlock.WithKeyPrefix("mine:")))
	var elsewhere []*redis.Client
	for _, n := range ns.All() {
		elsewhere = append(elsewhere, bare(t, n.Addr(), func(o *redis.Options) { o.DB = 3 }))
	}
	require.True(t, locks(t, elsewhere), "in another database")
}

func TestANodeThatMayHaveForgottenLocksDoesNotVoteAtOnce(t *testing.T) {
	ctx := testContext(t)
	for name, forget := range map[string]func(*Node) error{
		"restart":    (*Node).Restart,
		"with data":  (*Node).RestartWithData,
		"failover":   func(n *Node) error { _, err := n.Failover(nil); return err },
		"flush":      func(n *Node) error { n.FlushAll(); return nil },
		"FLUSHALL":   func(n *Node) error { return n.Client().FlushAll(ctx).Err() },
		"DEL marker": func(n *Node) error { return n.Client().Del(ctx, "lock:redlock:node").Err() },
	} {
		t.Run(name, func(t *testing.T) {
			n := Start(t, 1).Node(0)
			require.True(t, locks(t, []*redis.Client{n.Client()}))
			require.NoError(t, forget(n))
			require.False(t, locks(t, []*redis.Client{bare(t, n.Addr())}))
			elsewhere := locks(t, []*redis.Client{bare(t, n.Addr())}, redlock.WithKeyPrefix("other:"))
			require.Equal(t, name == "DEL marker", elsewhere, "a keyspace that nobody had used")
		})
	}
}

func TestInitEndsTheWaitOfNewServers(t *testing.T) {
	n := Start(t, 1).Node(0)
	n.FlushAll() // now it looks like a new server
	c := bare(t, n.Addr())
	require.False(t, locks(t, []*redis.Client{c}))
	Init(t, c)
	require.True(t, locks(t, []*redis.Client{c}))
}

func TestInitLetsAGuardedPoolFollowABestEffortOne(t *testing.T) {
	for _, size := range []int{1, 3} {
		var clients []*redis.Client
		for _, n := range Start(t, size).All() {
			n.FlushAll()
			clients = append(clients, bare(t, n.Addr()))
		}
		p, err := redlock.New(clients[:1], redlock.WithBestEffort())
		require.NoError(t, err)
		require.NoError(t, p.Do(t.Context(), "a", func(context.Context) error { return nil }))
		require.NoError(t, p.Close())
		Init(t, clients...)
		require.True(t, locks(t, clients), "with %d nodes", size)
	}
}

// fatal is a testing.TB that keeps the message of Fatal.
type fatal struct {
	testing.TB
	said string
}

func (f *fatal) Fatal(args ...any) {
	f.said = fmt.Sprint(args...)
	runtime.Goexit()
}

// refusalOfInit returns the message with which Init ends a test.
func refusalOfInit(t *testing.T, clients ...*redis.Client) string {
	broken := &fatal{TB: t}
	var test sync.WaitGroup
	test.Go(func() { Init(broken, clients...) })
	test.Wait()
	return broken.said
}

func TestInitRefusesWhereALockMayBeHeld(t *testing.T) {
	n := Start(t, 1).Node(0)
	n.Set("lock:k", "token", time.Minute)
	require.Contains(t, refusalOfInit(t, n.Client()), "lock:k")
}

// newServers returns clients of nodes that look like new servers.
func newServers(t *testing.T, n int) (*Nodes, []*redis.Client) {
	ns := Start(t, n)
	for _, node := range ns.All() {
		node.FlushAll()
	}
	return ns, ns.Clients()
}

func TestInitMayBeRepeatedWhileALockIsHeld(t *testing.T) {
	ctx := testContext(t)
	ns, clients := newServers(t, 3)
	Init(t, clients...)
	Init(t, clients...)
	held, err := openPool(t, ns).TryLock(ctx, "held")
	require.NoError(t, err)
	eventually(t, func() bool { return held.Extend(ctx) == nil && held.Margin() == 1 }, "the lock is on all nodes")

	Init(t, clients...)
	ns.Node(0).FlushAll()
	Init(t, clients...)
	marker, _ := ns.Node(0).HGet("lock:redlock:node", protocol.MarkerField)
	require.False(t, protocol.Marker(marker).IsByInit() || protocol.Marker(marker).IsVote(), "a node that forgot the lock votes: %s", marker)
	require.NoError(t, held.Extend(ctx))

	ns.Node(1).FlushAll()
	require.Contains(t, refusalOfInit(t, clients...), "no node was changed", "a majority has forgotten the lock")
}

func TestInitRefusesServersThatVoteInAPoolOfAnotherSize(t *testing.T) {
	_, clients := newServers(t, 3)
	Init(t, clients...)
	require.True(t, locks(t, clients))
	require.Contains(t, refusalOfInit(t, clients[0]), "used before")
}

// A reused container that was stopped has restarted with its data. Its restart delay does not begin
// before a pool sees it, so waiting for Init to succeed does not help.
func TestInitSaysWhatToDoWithServersThatRestartedWithTheirData(t *testing.T) {
	ns, clients := newServers(t, 3)
	Init(t, clients...)
	require.True(t, locks(t, clients))
	for _, n := range ns.All() {
		require.NoError(t, n.RestartWithData())
	}
	said := refusalOfInit(t, clients...)
	require.NotContains(t, said, "by itself")
	require.Contains(t, said, "close all pools, flush the servers")

	for _, c := range clients {
		require.NoError(t, c.FlushAll(testContext(t)).Err())
	}
	Init(t, clients...)
	require.True(t, locks(t, clients))
}

func TestParallelTestsMayEachCallInit(t *testing.T) {
	ns, clients := newServers(t, 3)
	for i := range 8 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			Init(t, clients...)
			_, err := openPool(t, ns).TryLock(testContext(t), t.Name())
			require.NoError(t, err)
		})
	}
}

// meddler is a hook that calls a function once, before the first script is loaded.
type meddler struct{ once func() }

func (meddler) DialHook(next redis.DialHook) redis.DialHook { return next }

func (meddler) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (m meddler) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "script" {
			m.once()
		}
		return next(ctx, cmd)
	}
}

func TestInitOutlastsThatOfAnotherProcess(t *testing.T) {
	ns, clients := newServers(t, 1)
	halfDone := protocol.Clearing(protocol.NewRun(ns.Node(0).RunID(), noID))
	client := bare(t, ns.Node(0).Addr())
	client.AddHook(meddler{sync.OnceFunc(func() {
		require.NoError(t, clients[0].HSet(testContext(t), "lock:redlock:node", protocol.MarkerField, string(halfDone)).Err())
	})})
	Init(t, client)
	require.True(t, locks(t, clients))
}
