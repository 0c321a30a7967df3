package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// sentinelQuorum is how many of the three Sentinels must find a master dead.
const sentinelQuorum = "2"

// watch is three Sentinels that watch some groups.
type watch struct {
	set     *servers.Set
	clients []*redis.SentinelClient
	outside map[string]string // by the address that servers know each other by: the one for clients
}

func startWatch(t testing.TB, data *servers.Set, opts ...servers.Option) *watch {
	t.Helper()
	w := &watch{set: servers.Start(t, 3, append(opts, servers.WithSentinel())...), outside: map[string]string{}}
	for _, s := range append(data.All(), w.set.All()...) {
		w.outside[s.PeerAddr()] = s.Addr()
	}
	for i := range w.set.Len() {
		c := redis.NewSentinelClient(&redis.Options{Addr: w.set.Server(i).Addr()})
		t.Cleanup(func() { _ = c.Close() })
		w.clients = append(w.clients, c)
	}
	return w
}

// add makes all Sentinels watch a group.
func (w *watch) add(t testing.TB, g *Group, s Settings) {
	t.Helper()
	ctx := context.Background()
	host, port, err := net.SplitHostPort(g.Master().PeerAddr())
	require.NoError(t, err)
	for _, c := range w.clients {
		require.NoError(t, c.Monitor(ctx, g.Name, host, port, sentinelQuorum).Err())
		require.NoError(t, c.Set(ctx, g.Name, "down-after-milliseconds", millis(s.DownAfter)).Err())
		require.NoError(t, c.Set(ctx, g.Name, "failover-timeout", millis(s.FailoverTimeout)).Err())
	}
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// awaitAgreement returns once every Sentinel knows the others, and all replicas of the groups.
func (w *watch) awaitAgreement(t testing.TB, groups []*Group, s Settings) {
	t.Helper()
	for _, g := range groups {
		for _, c := range w.clients {
			await(t, time.Minute, "the Sentinels know "+g.Name, func() error {
				master, err := c.Master(context.Background(), g.Name).Result()
				if err != nil {
					return err
				}
				replicas, others := master["num-slaves"], master["num-other-sentinels"]
				if replicas != strconv.Itoa(s.Replicas) || others != "2" || master["flags"] != "master" {
					return fmt.Errorf("one knows %s replicas and %s other Sentinels, master: %s", replicas, others, master["flags"])
				}
				return nil
			})
		}
	}
}

// client returns a client that asks the Sentinels for the group's master whenever it connects.
func (w *watch) client(g *Group) *redis.Client {
	var addrs []string
	for i := range w.set.Len() {
		addrs = append(addrs, w.set.Server(i).Addr())
	}
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    g.Name,
		SentinelAddrs: addrs,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if outside, ok := w.outside[addr]; ok {
				addr = outside
			}
			var d net.Dialer
			return d.DialContext(ctx, network, addr)
		},
	})
}

// master returns the group's master. All Sentinels must name the same one.
func (w *watch) master(g *Group) (*servers.Server, error) {
	var found *servers.Server
	for _, c := range w.clients {
		addr, err := c.GetMasterAddrByName(context.Background(), g.Name).Result()
		if err != nil {
			return nil, err
		}
		for _, m := range g.members {
			if m.PeerAddr() != net.JoinHostPort(addr[0], addr[1]) {
				continue
			}
			if found != nil && found != m {
				return nil, errors.New("the Sentinels do not agree yet")
			}
			found = m
		}
	}
	if found == nil {
		return nil, errors.New("the Sentinels name a stranger")
	}
	return found, nil
}

// lead makes the groups' endpoints follow the Sentinels until ctx ends.
func (w *watch) lead(ctx context.Context, groups []*Group) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, g := range groups {
			if now, err := w.master(g); err == nil && now != g.Master() {
				g.endpoint.lead(now)
			}
		}
	}
}

// failOver asks for a planned failover.
func (w *watch) failOver(t testing.TB, g *Group) {
	t.Helper()
	require.NoError(t, w.clients[0].Failover(context.Background(), g.Name).Err())
}
