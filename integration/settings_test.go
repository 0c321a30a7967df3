package integration_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/stretchr/testify/require"
)

// The first pool's settings are in the markers. Later pools with other settings get an error that names both.
func TestOtherSettingsAreRefusedAndBothNamed(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		first := r.ready(1)[0]
		for name, row := range map[string]struct {
			urls []string
			opts []redlock.Option
			want string
		}{
			"another N":     {r.URLs()[:3], nil, "n=3 k=2 guard=1000"},
			"another K":     {r.URLs(), []redlock.Option{redlock.WithQuorum(redlock.AtLeast(4))}, "n=5 k=4 guard=1000"},
			"another guard": {r.URLs(), []redlock.Option{redlock.WithTTL(time.Minute), redlock.WithRestartGuard(time.Minute)}, "n=5 k=3 guard=60000"},
		} {
			other := r.guardedOf(row.urls, row.opts...)
			err := refused(t, other)
			require.ErrorContains(t, err, "n=5 k=3 guard=1000", name)
			require.ErrorContains(t, err, row.want, name)
			require.ErrorContains(t, err, "for all clients", name)
			l := mustLock(t, first)
			require.NoError(t, l.Unlock(bg))
		}

		_, err := redlock.Open(r.URLs(), redlock.WithTTL(2*guard), redlock.WithRestartGuard(guard))
		require.ErrorContains(t, err, fmt.Sprintf("WithRestartGuard(%v)", 2*guard))
		_, err = first.TryLock(bg, "a", redlock.WithTTL(2*guard))
		require.ErrorContains(t, err, "more than the restart guard of "+guard.String())
		for i := range r.Len() {
			require.True(t, r.steady(i), "the refused have changed nothing")
		}
	})
}

// One server has three names here. With two other servers it would look like five nodes, and be a majority by itself.
func TestOneServerByThreeNamesHasOneVote(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		own := rigOn(t, servers.Start(t, 3, servers.WithProvider(servers.Processes), servers.WithUnixSocket()))
		at, err := url.Parse(own.Server(0).URL())
		require.NoError(t, err)
		socket, err := url.Parse(own.Server(0).SocketURL())
		require.NoError(t, err)
		names := []string{"localhost:" + at.Port(), "127.0.0.1:" + at.Port(), socket.Path}
		p := own.guardedOf([]string{"redis://" + names[0], "redis://" + names[1], "unix://" + socket.Path,
			own.Server(1).URL(), own.Server(2).URL()})

		eventually(t, guardOver+patience, "two names are refused, and three servers vote", func() error {
			if l, err := p.TryLock(t.Context(), "twins"); err != nil {
				return err
			} else if err := l.Unlock(t.Context()); err != nil {
				return err
			}
			twins := 0
			for _, n := range p.Stats().Nodes[:len(names)] {
				if strings.Contains(n.Down, "one server must not vote twice") {
					twins++
				}
			}
			if twins != 2 {
				return fmt.Errorf("%d names are refused", twins)
			}
			return nil
		})
		own.Server(2).Kill()
		refused(t, p)
	})
}

// Some servers must not be part of a pool from the start. This pool has one of each kind, and two good ones.
func TestServersThatMustNotVoteAreRefused(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		good := r.URLs()[:2]
		one := func(args ...string) *servers.Server {
			return servers.Start(t, 1, servers.WithProvider(r.Provider()), servers.WithArgs(args...)).Server(0)
		}
		bad := []*servers.Server{
			one("--maxmemory", "50mb", "--maxmemory-policy", "volatile-lru"),
			one("--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf"),
			one("--replicaof", "127.0.0.1", "1"),
		}
		p := r.guardedOf(append(good, bad[0].URL(), bad[1].URL(), bad[2].URL()))
		eventually(t, patience, "each is refused for its own reason", func() error {
			why := scenario.NodeReasons(t, refused(t, p))
			for i, want := range []string{"set noeviction", "redis+cluster://", "not a master"} {
				if got := why[bad[i].Addr()]; !strings.Contains(got, want) {
					return fmt.Errorf("%q does not contain %q", got, want)
				}
			}
			return nil
		})
		require.NoError(t, bad[0].Client().ConfigSet(bg, "maxmemory-policy", "noeviction").Err())
		eventually(t, healing+time.Second, "the repaired one has a vote", func() error { return is(p.Stats().Nodes[2].Votes) })
	})
}

// An operator makes one server evict and another a replica, while a lock is held: both are found, the lock is kept.
func TestServersThatMustNoLongerVoteAreFound(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		p := r.ready(1)[0]
		l := mustLock(t, p)
		r.owned(l, 5, slack)
		evicts, replica := r.Server(0).Client(), r.Server(1).Client()
		t.Cleanup(func() {
			_ = evicts.ConfigSet(bg, "maxmemory", "0").Err()
			_ = replica.ReplicaOf(bg, "no", "one").Err()
		})
		require.NoError(t, evicts.ConfigSet(bg, "maxmemory-policy", "volatile-lru").Err())
		require.NoError(t, evicts.ConfigSet(bg, "maxmemory", "50mb").Err())
		require.NoError(t, replica.ConfigSet(bg, "replica-read-only", "no").Err(), "so that it would vote")
		require.NoError(t, replica.ReplicaOf(bg, "127.0.0.1", "1").Err())
		// A check is due every ten seconds, and with each new connection.
		for _, s := range []*redis.Client{evicts, replica} {
			require.NoError(t, s.ClientKillByFilter(bg, "type", "normal").Err())
		}
		eventually(t, healing, "both are found", func() error {
			why := novote(p)
			return is(strings.Contains(why[0], "set noeviction") && strings.Contains(why[1], "not a master"))
		})
		r.votesWithout(p, 0, 1)
		require.NoError(t, l.Err())

		require.NoError(t, evicts.ConfigSet(bg, "maxmemory", "0").Err())
		require.NoError(t, replica.ReplicaOf(bg, "no", "one").Err())
		eventually(t, 3*time.Second, "both have a vote again", func() error { return allSteady(p) })
		require.NoError(t, l.Unlock(bg))
	})
}

func TestAUserWhoMayNotCallInfoIsToldWhatToGrant(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		r.unused()
		var urls []string
		for i := range r.Len() {
			c := r.Server(i).Client()
			require.NoError(t, c.Do(bg, "acl", "setuser", "locker", "on", ">secret", "~*", "+@all", "-info").Err())
			t.Cleanup(func() { _ = c.Do(bg, "acl", "deluser", "locker").Err() })
			urls = append(urls, strings.Replace(r.Server(i).URL(), "redis://", "redis://locker:secret@", 1))
		}
		p := r.guardedOf(urls)
		err := refused(t, p)
		require.ErrorContains(t, err, "+info")
		require.ErrorContains(t, err, "WithRestartGuard(0)")
		require.NotContains(t, err.Error(), "secret")
		l := mustLock(t, r.poolOf(urls, redlock.WithRestartGuard(0)), redlock.WithTTL(guardTTL))
		require.NoError(t, l.Unlock(bg), "without a guard it may")

		r.do(t, all, "acl", "setuser", "locker", "+info")
		eventually(t, healing+time.Second, "granted, it has its votes", func() error { return allSteady(p) })
	})
}
