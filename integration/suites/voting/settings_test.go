package voting

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// One server has three names here. With two other servers it would look like five nodes, and be a
// majority by itself.
func TestOneServerByThreeNamesHasOneVote(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithUnixSocket()}, Processes)
	at, err := url.Parse(r.Server(0).URL())
	require.NoError(t, err)
	socket, err := url.Parse(r.Server(0).SocketURL())
	require.NoError(t, err)
	names := []string{"localhost:" + at.Port(), "127.0.0.1:" + at.Port(), socket.Path}
	p := r.Guarded([]string{"redis://" + names[0], "redis://" + names[1], "unix://" + socket.Path,
		r.Server(1).URL(), r.Server(2).URL()})

	Eventually(t, "two names are refused, and three servers vote", func() error {
		if err := Unlocked(p.TryLock(bg, "twins")); err != nil {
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
	r.Server(2).Kill()
	RequireNoQuorum(t, p, "a")
}

// Some servers must not be part of a pool from the start. This pool has one of each kind, and two
// good ones.
func TestServersThatMustNotVoteAreRefused(t *testing.T) {
	r := NewRig(t, Processes)
	good := r.URLs()[:2]
	one := func(args ...string) *servers.Server { return r.Another(servers.WithArgs(args...)) }
	bad := []*servers.Server{
		one("--maxmemory", "50mb", "--maxmemory-policy", "volatile-lru"),
		one("--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf"),
		one("--replicaof", "127.0.0.1", "1"),
	}
	p := r.Guarded(append(good, bad[0].URL(), bad[1].URL(), bad[2].URL()))
	Eventually(t, "each is refused for its own reason", func() error {
		why := scenario.NodeReasons(t, RequireNoQuorum(t, p, "a"))
		for i, want := range []string{"noeviction", "redis+cluster://", "not a master"} {
			if got := why[bad[i].Addr()]; !strings.Contains(got, want) {
				return fmt.Errorf("%q does not contain %q", got, want)
			}
		}
		return nil
	})
	require.NoError(t, bad[0].Client().ConfigSet(bg, "maxmemory-policy", "noeviction").Err())
	Until(t, "the repaired one has a vote", func() bool { return p.Stats().Nodes[2].Votes })
}

// An operator makes one server evict and another a replica, while a lock is held: both are found,
// the lock is kept.
func TestServersThatMustNoLongerVoteAreFound(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	p := r.SteadyPool()
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	evicts, replica := r.Server(0).Client(), r.Server(1).Client()
	require.NoError(t, evicts.ConfigSet(bg, "maxmemory-policy", "volatile-lru").Err())
	require.NoError(t, evicts.ConfigSet(bg, "maxmemory", "50mb").Err())
	require.NoError(t, replica.ConfigSet(bg, "replica-read-only", "no").Err(), "so that it would vote")
	require.NoError(t, replica.ReplicaOf(bg, "127.0.0.1", "1").Err())
	// A check is due every ten seconds, and with each new connection.
	for _, s := range []*redis.Client{evicts, replica} {
		require.NoError(t, s.ClientKillByFilter(bg, "type", "normal").Err())
	}
	Soon(t, healing, "both are found", func() error {
		why := novote(p)
		return Is(strings.Contains(why[0], "noeviction") && strings.Contains(why[1], "not a master"))
	})
	votesWithout(t, r, p, 0, 1)
	require.NoError(t, l.Err())

	require.NoError(t, evicts.ConfigSet(bg, "maxmemory", "0").Err())
	require.NoError(t, replica.ReplicaOf(bg, "no", "one").Err())
	Within(t, healing, "their votes' return", func() { AwaitVotes(t, p, All...) })
	require.NoError(t, l.Unlock(bg))
}

func TestAUserWhoMayNotCallInfoIsToldWhatToGrant(t *testing.T) {
	r := NewRig(t, Processes)
	r.Init()
	urls := r.LeastUser("+@all -info")
	p := r.Guarded(urls)
	err := RequireNoQuorum(t, p, "a")
	require.ErrorContains(IfSlow(t, err), err, "+info")
	require.ErrorContains(t, err, "WithBestEffort")
	require.NotContains(t, err.Error(), LeastPassword)
	l := MustLock(t, r.PoolOf(urls, redlock.WithRestartGuard(0)), redlock.WithTTL(Guard))
	require.NoError(t, l.Unlock(bg), "without a guard it may")

	r.Do(All, "ACL", "SETUSER", "redlock", "+info")
	AwaitVotes(t, p, All...)
}

// This is the procedure of docs/operations.md#changes.
func TestSettingsAreChangedByDeletingTheMarkers(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	old := r.SteadyPool()
	l := MustLock(t, old)
	before := l.Fence()
	require.NoError(t, l.Unlock(bg))
	require.NoError(t, old.Close())

	// 1. A pool with another guard is refused. The error names both guards.
	const longer = 2 * Guard
	p := r.Pool(redlock.WithTTL(longer), redlock.WithRestartGuard(longer), redlock.WithQuorum(redlock.AtLeast(4)))
	_, err := p.TryLock(bg, "a")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "have WithQuorum(3) and WithRestartGuard(2s), this pool WithQuorum(4) and WithRestartGuard(4s)")

	// 2. All clients are stopped and the markers deleted. No server has a vote for the length of
	// the new guard, and the fences continue.
	began := time.Now() // p is connected, and may begin a wait as soon as a marker is gone
	var counters int64
	for i := range r.Len() {
		c := r.Server(i).Client()
		require.EqualValues(t, 1, c.HDel(bg, StateKey, "marker").Val())
		counters += c.HLen(bg, StateKey).Val()
	}
	require.NotZero(t, counters)
	l = MustLock(t, p)
	require.GreaterOrEqual(t, time.Since(began), longer)
	require.Greater(t, l.Fence(), before)
	require.NoError(t, l.Unlock(bg))
	AwaitVotes(t, p, All...)
	_, err = r.Pool(redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard)).TryLock(bg, "a")
	require.ErrorContains(t, err, "have WithQuorum(4) and WithRestartGuard(4s)", "the old settings are refused now")
}
