package redlocktest

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// onAll waits until all nodes have the key, or none has it. Lock and Unlock return once a majority
// has answered.
func onAll(t *testing.T, nodes *Nodes, key string, there bool) {
	t.Helper()
	for _, n := range nodes.All() {
		eventually(t, func() bool { _, ok := n.Get(key); return ok == there }, key+" on all nodes alike")
	}
}

func TestFindLeftovers(t *testing.T) {
	ctx := testContext(t)
	nodes := Start(t, 3)
	pool := openPool(t, nodes)
	h := NewHistory()
	r := h.Client("a")
	l, err := r.Lock(ctx, pool, "given back")
	require.NoError(t, err)
	require.NoError(t, l.Unlock(ctx))
	onAll(t, nodes, "lock:given back", false)
	clients := nodes.Clients()
	require.NoError(t, clients[0].ZAdd(ctx, "lock:redlock:queue:lock:given back", redis.Z{Score: 1, Member: "@gone"}).Err())
	n, err := h.FindLeftovers(ctx, "lock:", clients...)
	require.NoError(t, err)
	require.Zero(t, n, "the library's own notes are no locks")
	require.NoError(t, h.Check())

	l, err = r.Lock(ctx, pool, "held")
	require.NoError(t, err)
	onAll(t, nodes, "lock:held", true)
	nodes.Node(0).Set("other:key", "v", 0)
	require.NoError(t, nodes.Node(1).Client().HSet(ctx, "lock:hash", "f", "v").Err())
	n, err = h.FindLeftovers(ctx, "lock:", clients...)
	require.NoError(t, err)
	require.Equal(t, 4, n)
	left := only(h.Records(), Leftover)
	for i, node := range []int{0, 1, 1, 2} {
		require.Equal(t, nodes.Node(node).Addr(), left[i].Node)
		if left[i].Resources[0] == "hash" {
			require.Contains(t, left[i].Text, "WRONGTYPE")
			continue
		}
		require.Equal(t, []string{"held"}, left[i].Resources)
		require.Equal(t, l.Token(), left[i].Hold)
	}
	require.ErrorContains(t, h.CheckClean(), "is left on "+nodes.Node(0).Addr())
}

func TestThePrefixIsNoPattern(t *testing.T) {
	ctx := testContext(t)
	n := Start(t, 1).Node(0)
	n.Set("a*[b]?:key", "v", time.Hour)
	n.Set("axx[b]x:key", "v", time.Hour)
	h := NewHistory()
	count, err := h.FindLeftovers(ctx, "a*[b]?:", n.Client())
	require.NoError(t, err)
	require.Equal(t, 1, count)
}

func TestAServerThatDoesNotAnswerIsAnError(t *testing.T) {
	ctx := testContext(t)
	nodes := Start(t, 2)
	nodes.Node(0).Set("lock:x", "token", 0)
	nodes.Node(1).Stop()
	h := NewHistory()
	count, err := h.FindLeftovers(ctx, "lock:", nodes.Clients()...)
	require.ErrorContains(t, err, nodes.Node(1).Addr())
	require.Equal(t, 1, count, "the others are asked all the same")
}
