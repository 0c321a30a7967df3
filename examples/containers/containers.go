// Package containers runs Redis servers in Docker for a test, and makes them fail. Copy it into
// your module. The servers have no password. Unless testcontainers finds the engine on localhost,
// their ports are published on all interfaces of the engine's host.
//
// REDLOCK_TEST_IMAGE names another image than the official one. Without Docker or the image, a test
// is skipped, unless REDLOCK_TEST_NO_SKIP is set. With TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX, the
// image has to be in your mirror.
package containers

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
)

const patience = 2 * time.Minute // longer than the default restart delay

// Servers are containers, numbered from 0. Each keeps its address through all faults.
type Servers struct {
	t         testing.TB
	ctx       context.Context // not t.Context, which ends before the test's cleanups
	docker    client.APIClient
	ids, urls []string
	clients   []*redis.Client
}

// Start starts n servers that grant locks at once, under the default key prefix and the given ones.
// It removes them when the test ends.
func Start(t testing.TB, n int, prefixes ...string) *Servers {
	provider, err := testcontainers.NewDockerProvider()
	need(t, "Docker", err)
	t.Cleanup(func() { _ = provider.Close() })
	host, err := provider.DaemonHost(t.Context())
	need(t, "Docker", err)
	s, nodes := &Servers{t: t, ctx: context.Background(), docker: provider.Client()}, make([]redis.UniversalClient, n)
	for i := range n {
		nodes[i] = s.add(host)
		s.awaitPing(i, "no answer on "+host+": set TESTCONTAINERS_HOST_OVERRIDE to the engine's address")
	}
	for _, prefix := range append([]string{"lock:"}, prefixes...) {
		redlocktest.InitUniversal(t, prefix, 1, nodes...)
	}
	return s
}

// Clients returns a client of each server, for redlock.New.
func (s *Servers) Clients() []*redis.Client { return s.clients }

// URLs returns the URL of each server, for redlock.Open.
func (s *Servers) URLs() []string { return s.urls }

// Kill crashes server i. Its address still accepts connections and hangs up, as a proxy would,
// because a parallel test could take a closed port. So ignore the log's advice on TLS and proxies.
func (s *Servers) Kill(i int) {
	_, err := s.docker.ContainerKill(s.ctx, s.ids[i], client.ContainerKillOptions{})
	require.NoError(s.t, err)
}

// Restart starts server i again without its data, so it has no vote for the restart delay.
func (s *Servers) Restart(i int) {
	_, err := s.docker.ContainerRestart(s.ctx, s.ids[i], client.ContainerRestartOptions{Timeout: new(int)})
	require.NoError(s.t, err)
	s.awaitPing(i, "no answer after the restart")
}

// Pause freezes server i: its connections stay open, and get no answer.
func (s *Servers) Pause(i int) {
	_, err := s.docker.ContainerPause(s.ctx, s.ids[i], client.ContainerPauseOptions{})
	require.NoError(s.t, err)
}

// Resume ends the Pause of server i.
func (s *Servers) Resume(i int) {
	_, err := s.docker.ContainerUnpause(s.ctx, s.ids[i], client.ContainerUnpauseOptions{})
	require.NoError(s.t, err)
}

// AwaitVotes waits until all of the pool's nodes vote. Pool.Ready waits only for a quorum.
func (s *Servers) AwaitVotes(pool *redlock.Pool) {
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		ctx, cancel := context.WithTimeout(s.ctx, patience/4)
		defer cancel()
		require.NoError(t, pool.Ready(ctx)) // begins the restart delay, also in an idle pool
		health, err := pool.Check(ctx)      // asks the servers, whereas Stats may miss a restart
		require.NoError(t, err)
		for i, node := range pool.Stats().Nodes {
			assert.Empty(t, cmp.Or(health.Nodes[i].Problem, node.NoVote), node.Node)
		}
	}, patience, 250*time.Millisecond)
}

// need skips the test, or fails it, if err says that something is missing.
func need(t testing.TB, what string, err error) {
	if err != nil && os.Getenv("REDLOCK_TEST_NO_SKIP") == "" {
		t.Skipf("this test needs %s: %v", what, err)
	}
	require.NoError(t, err, "this test needs %s", what)
}

// add starts a container, whose port the engine publishes on host.
func (s *Servers) add(host string) *redis.Client {
	ctx, cancel := context.WithTimeout(s.ctx, patience/2)
	defer cancel()
	c, err := testcontainers.Run(ctx, cmp.Or(os.Getenv("REDLOCK_TEST_IMAGE"), "redis:7.4-alpine"),
		testcontainers.WithCmd("redis-server", "--save", "", "--protected-mode", "no", "--appendonly", "yes", "--dir", "/aof"),
		testcontainers.WithTmpfs(map[string]string{"/aof": "mode=1777"}), // WithOnce needs the AOF, and Restart loses it
		testcontainers.WithExposedPorts("6379/tcp"),
		testcontainers.WithHostConfigModifier(func(config *container.HostConfig) {
			if host == "localhost" || host == "127.0.0.1" {
				loopback := network.PortBinding{HostIP: netip.MustParseAddr("127.0.0.1")}
				config.PortBindings = network.PortMap{network.MustParsePort("6379/tcp"): {loopback}}
			}
		}))
	testcontainers.CleanupContainer(s.t, c, testcontainers.StopTimeout(0))
	if c == nil && s.ids == nil {
		need(s.t, "Docker and its image, or another in REDLOCK_TEST_IMAGE", err)
	}
	require.NoError(s.t, err, "if the reaper (Ryuk) fails, set TESTCONTAINERS_HOST_OVERRIDE or TESTCONTAINERS_RYUK_DISABLED=true")
	db := redis.NewClient(&redis.Options{Addr: forward(s.t, c)})
	s.t.Cleanup(func() { _ = db.Close() })
	s.ids, s.clients = append(s.ids, c.ID), append(s.clients, db)
	s.urls = append(s.urls, "redis://"+db.Options().Addr)
	return db
}

// forward returns an address that leads to c, although Docker chooses a new port at each restart.
func forward(t testing.TB, c testcontainers.Container) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() { // ends with the listener; a connection's goroutines end when either side closes
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			go func() {
				defer in.Close()
				// While c is down, the dial fails. t.Context would end before cleanups that unlock.
				addr, _ := c.PortEndpoint(context.Background(), "6379/tcp", "")
				if out, err := net.DialTimeout("tcp", addr, 5*time.Second); err == nil {
					go func() { _, _ = io.Copy(out, in); _ = out.Close() }()
					_, _ = io.Copy(in, out)
				}
			}()
		}
	}()
	return listener.Addr().String()
}

// awaitPing waits for a reply, because a published port accepts connections before its server does.
func (s *Servers) awaitPing(i int, otherwise string) {
	answers := func() bool { return s.clients[i].Ping(s.ctx).Err() == nil }
	require.Eventually(s.t, answers, 10*time.Second, 50*time.Millisecond, otherwise)
}
