package redlocktest

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// startProxy starts a node and a proxy in front of it. The node stands for a real server.
func startProxy(t *testing.T) (*Proxy, *Node) {
	n := Start(t, 1).Node(0)
	p, err := NewProxy(n.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p, n
}

func TestTheProxyPassesEverythingOn(t *testing.T) {
	ctx := testContext(t)
	p, n := startProxy(t)
	c := bare(t, p.Addr())
	big := string(make([]byte, 3<<20))
	require.NoError(t, c.Set(ctx, "big", big, 0).Err())
	require.Equal(t, big, c.Get(ctx, "big").Val())
	require.Equal(t, []string{"big"}, n.Keys())
}

func TestTheProxyFreezes(t *testing.T) {
	ctx := testContext(t)
	p, n := startProxy(t)
	p.Freeze()
	c := dial(t, p.Addr())
	c.send("SET k v", "SET l v")
	eventually(t, func() bool { return p.pending() > 0 }, "bytes arrive")
	require.NoError(t, c.Close())
	open := dial(t, p.Addr())
	open.send("PING")
	open.requireSilence()
	p.Thaw()
	require.Equal(t, "+PONG", open.line())
	require.NoError(t, n.WaitRequests(ctx, "SET", 2))
	require.Equal(t, []string{"k", "l"}, n.Keys())
}

func TestTheProxyDropsReplies(t *testing.T) {
	ctx := testContext(t)
	p, n := startProxy(t)
	p.DropReplies(1)
	c := dial(t, p.Addr())
	c.send("SET a 1")
	c.requireCut()
	require.NoError(t, n.WaitRequests(ctx, "SET", 1))
	require.NoError(t, bare(t, p.Addr()).Ping(ctx).Err())
}

func TestTheProxyDelaysHolesAndCuts(t *testing.T) {
	p, n := startProxy(t)
	c := dial(t, p.Addr())
	p.Delay(30 * time.Millisecond)
	start := time.Now()
	c.ping()
	require.GreaterOrEqual(t, time.Since(start), 30*time.Millisecond)
	p.Delay(0)
	p.BlackHole(true)
	c.send("SET k v")
	c.requireSilence()
	p.BlackHole(false)
	c.requireCut()
	require.Empty(t, n.Keys())
	c = connected(t, p.Addr())
	p.Cut()
	c.requireCut()
}

func TestTheProxyRefuses(t *testing.T) {
	p, _ := startProxy(t)
	require.NoError(t, p.Refuse(true))
	_, err := net.Dial("tcp", p.Addr())
	require.ErrorIs(t, err, connectionRefused())
	require.NoError(t, p.Refuse(false))
	require.NoError(t, p.Refuse(false), "twice")
	require.NoError(t, bare(t, p.Addr()).Ping(testContext(t)).Err())
}

func TestADeadTargetBreaksTheConnection(t *testing.T) {
	p, n := startProxy(t)
	used := connected(t, p.Addr())
	n.Stop()
	used.requireCut()
	fresh := dial(t, p.Addr())
	fresh.send("PING")
	fresh.requireCut()
	require.NoError(t, n.Restart())
	require.NoError(t, bare(t, p.Addr(), func(o *redis.Options) { o.MaxRetries = 3 }).Ping(testContext(t)).Err())
}

func TestAClosedProxyLeavesNoGoroutine(t *testing.T) {
	p, n := startProxy(t)
	n.Freeze()
	c := dial(t, p.Addr())
	c.send("PING")
	eventually(t, func() bool { return n.Pending() > 0 }, "the target has it and is silent")
	p.Freeze()
	dial(t, p.Addr()).send("PING")
	eventually(t, func() bool { return p.pending() > 0 }, "the proxy has it")
	require.NoError(t, p.Close())
	c.requireCut()
	require.NoError(t, p.Close(), "twice")
	require.Error(t, p.Refuse(false))
	n.Stop()
	require.NoError(t, n.proxy.Close())
	requireNoGoroutines(t)
}

func TestAnInterceptedConnectionHasTheProxysFaults(t *testing.T) {
	ctx := testContext(t)
	n := Start(t, 1).Node(0)
	p, err := NewProxy("")
	require.NoError(t, err)
	defer p.Close()
	server, err := net.Dial("tcp", n.Addr())
	require.NoError(t, err)
	c, err := p.Intercept(server)
	require.NoError(t, err)

	p.Freeze()
	_, err = io.WriteString(c, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n")
	require.NoError(t, err)
	eventually(t, func() bool { return p.pending() > 0 }, "bytes arrive")
	require.Empty(t, n.Keys())
	p.DropReplies(1)
	p.Thaw()
	reply, err := io.ReadAll(c)
	require.NoError(t, err)
	require.Empty(t, reply)
	require.NoError(t, n.WaitRequests(ctx, "SET", 1))
}

func TestTheProxyClosesTheServersThatItIntercepts(t *testing.T) {
	p, err := NewProxy("")
	require.NoError(t, err)
	unused, unusedEnd := net.Pipe()
	_, err = p.Intercept(unused)
	require.NoError(t, err)
	require.NoError(t, p.Close())
	refused, refusedEnd := net.Pipe()
	_, err = p.Intercept(refused)
	require.ErrorContains(t, err, "refuses")
	for _, end := range []net.Conn{unusedEnd, refusedEnd} {
		require.ErrorIs(t, end.SetDeadline(time.Now()), io.ErrClosedPipe)
	}
}
