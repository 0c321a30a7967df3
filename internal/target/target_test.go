package target

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestAURLsPoolSizesAndDisabledDialTimeoutDoNoHarm(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer server.Close()
	for _, query := range []string{"dial_timeout=0", "dial_timeout=-1", "pool_size=-1", "max_active_conns=99999999999", "max_idle_conns=99999999999"} {
		n, err := ParseURL("redis://" + server.Addr().String() + "?" + query)
		require.NoError(t, err)
		nodes, err := FromURLs([]URL{n}, "", 0)
		require.NoError(t, err)
		o := nodes[0].Options
		conn, err := o.Dialer(t.Context(), o.Network, o.Addr)
		require.NoError(t, err, query)
		require.NoError(t, conn.Close())
	}
}

func TestAURLMayHaveTheTuningOfANewerGoRedis(t *testing.T) {
	for _, start := range []string{"redis://a:1?", "unix:///a?", "redis+cluster://a:1?", "redis+sentinel://a:1?master_name=m&"} {
		n, err := ParseURL(start + "pipeline_pool_size=-1&client_name=joe&route_by_latency_tolerance=5ms&disable_identity=true")
		require.NoError(t, err, start)
		nodes, err := FromURLs([]URL{n}, "", 0)
		require.NoError(t, err)
		require.Equal(t, "joe", nodes[0].Options.ClientName)
	}
}

func TestAClustersNewClientIsCalledOnceForAnAddress(t *testing.T) {
	var calls atomic.Int32
	each := &serverOptions{cluster: &redis.ClusterOptions{NewClient: func(o *redis.Options) *redis.Client {
		calls.Add(1)
		time.Sleep(10 * time.Millisecond) // the others come meanwhile
		return redis.NewClient(o)
	}}}
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() { each.get("127.0.0.1:1") })
	}
	callers.Wait()
	require.EqualValues(t, 1, calls.Load())
}
