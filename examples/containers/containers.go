// Package containers runs Redis servers in Docker for a test, and makes them fail. Copy it into
// your module. It needs a Docker engine that publishes ports on 127.0.0.1 of the test's machine.
//
// REDLOCK_TEST_IMAGE names another image than the official one. Without Docker or the image, a test
// is skipped, unless REDLOCK_TEST_NO_SKIP is set.
package containers

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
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

// patience limits each wait. It is longer than the default restart delay.
const patience = 2 * time.Minute

// Servers are containers, numbered from 0. Each keeps its address through all faults.
type Servers struct {
	t       testing.TB
	docker  client.APIClient
	ids     []string
	clients []*redis.Client
}

// Start starts n servers that grant locks at once, and removes them when the test ends.
func Start(t testing.TB, n int) *Servers {
	image := cmp.Or(os.Getenv("REDLOCK_TEST_IMAGE"), "redis:7.4-alpine")
	docker, err := dockerWith(t, image)
	if err != nil && os.Getenv("REDLOCK_TEST_NO_SKIP") == "" {
		t.Skip(err)
	}
	require.NoError(t, err)

	s := &Servers{t: t, docker: docker}
	for i := range n {
		s.add(image)
		s.awaitPing(i)
	}
	redlocktest.Init(t, s.clients...)
	return s
}

// Clients returns a client of each server, for redlock.New. Its Options have the address.
func (s *Servers) Clients() []*redis.Client { return s.clients }

// Kill crashes server i.
func (s *Servers) Kill(i int) {
	_, err := s.docker.ContainerKill(s.t.Context(), s.ids[i], client.ContainerKillOptions{})
	require.NoError(s.t, err)
}

// Restart starts server i again without its data, so it has no vote for the restart delay.
func (s *Servers) Restart(i int) {
	_, err := s.docker.ContainerRestart(s.t.Context(), s.ids[i], client.ContainerRestartOptions{Timeout: new(int)})
	require.NoError(s.t, err)
	s.awaitPing(i)
}

// Pause freezes server i: its connections stay open, and get no answer.
func (s *Servers) Pause(i int) {
	_, err := s.docker.ContainerPause(s.t.Context(), s.ids[i], client.ContainerPauseOptions{})
	require.NoError(s.t, err)
}

// Resume ends the Pause of server i.
func (s *Servers) Resume(i int) {
	_, err := s.docker.ContainerUnpause(s.t.Context(), s.ids[i], client.ContainerUnpauseOptions{})
	require.NoError(s.t, err)
}

// AwaitVotes waits until all of the pool's nodes vote. Pool.Ready waits only for a quorum.
func (s *Servers) AwaitVotes(pool *redlock.Pool) {
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience/4)
		defer cancel()
		require.NoError(t, pool.Ready(ctx)) // begins the restart delay, also in an idle pool
		health, err := pool.Check(ctx)      // asks the servers, whereas Stats may miss a restart
		require.NoError(t, err)
		for i, node := range pool.Stats().Nodes {
			assert.Empty(t, cmp.Or(health.Nodes[i].Problem, node.NoVote), node.Node)
		}
	}, patience, 250*time.Millisecond)
}

// dockerWith returns a client of the Docker engine, once that has the image.
func dockerWith(t testing.TB, image string) (client.APIClient, error) {
	ctx, cancel := context.WithTimeout(t.Context(), patience/2)
	defer cancel()
	provider, err := testcontainers.NewDockerProvider()
	if err == nil {
		t.Cleanup(func() { _ = provider.Close() })
		err = provider.Health(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("this test needs Docker: %w", err)
	}
	if _, err = provider.Client().ImageInspect(ctx, image); err != nil {
		err = provider.PullImage(ctx, image)
	}
	if err != nil {
		return nil, fmt.Errorf("this test needs the image %s, or another in REDLOCK_TEST_IMAGE: %w", image, err)
	}
	return provider.Client(), nil
}

// add starts a container on a fixed host port. Docker would choose a new port at each restart.
func (s *Servers) add(image string) {
	addr, inside := reserveAddr(s.t), network.MustParsePort("6379/tcp")
	c, err := testcontainers.Run(s.t.Context(), image,
		testcontainers.WithCmd("redis-server", "--save", "", "--protected-mode", "no"),
		testcontainers.WithExposedPorts(inside.String()),
		testcontainers.WithHostConfigModifier(func(host *container.HostConfig) {
			host.PortBindings = network.PortMap{inside: {{HostIP: addr.Addr(), HostPort: fmt.Sprint(addr.Port())}}}
		}))
	testcontainers.CleanupContainer(s.t, c, testcontainers.StopTimeout(0))
	require.NoError(s.t, err)
	db := redis.NewClient(&redis.Options{Addr: addr.String()})
	s.t.Cleanup(func() { _ = db.Close() })
	s.ids, s.clients = append(s.ids, c.GetContainerID()), append(s.clients, db)
}

// awaitPing waits for a reply, because a published port accepts connections before its server does.
func (s *Servers) awaitPing(i int) {
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		assert.NoError(t, s.clients[i].Ping(s.t.Context()).Err())
	}, patience, 50*time.Millisecond)
}

// reserveAddr returns a TCP address that stays free while its container is down. The port is below
// the ephemeral range, so no outgoing connection gets it. Parallel tests, also in other processes,
// pass it over because this test holds the UDP port of the same number.
func reserveAddr(t testing.TB) netip.AddrPort {
	for range 100 {
		addr := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), 20000+rand.N[uint16](10000))
		claim, err := net.ListenPacket("udp", addr.String())
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = claim.Close() })
		if probe, err := net.Listen("tcp", addr.String()); err == nil {
			require.NoError(t, probe.Close())
			return addr
		}
	}
	t.Fatal("found no free port from 20000 to 29999")
	return netip.AddrPort{}
}
