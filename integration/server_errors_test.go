package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// trouble is a state in which a server answers errors.
type trouble struct {
	word       string // a pattern that matches its error
	begin, end func(r *rig, s *servers.Server)
}

// setting returns a trouble that begins and ends with a change of a setting.
func setting(word, name, bad, good string) trouble {
	set := func(value string) func(*rig, *servers.Server) {
		return func(r *rig, s *servers.Server) { require.NoError(r.t, s.Client().ConfigSet(bg, name, value).Err()) }
	}
	return trouble{word, set(bad), set(good)}
}

// command returns a trouble that begins and ends with a command.
func command(word string, bad, good []any) trouble {
	do := func(args []any) func(*rig, *servers.Server) {
		return func(r *rig, s *servers.Server) { require.NoError(r.t, s.Client().Do(bg, args...).Err()) }
	}
	return trouble{word, do(bad), do(good)}
}

var (
	oom      = setting("OOM", "maxmemory", "1", "0")
	misconf  = trouble{"MISCONF", breakDisk, repairDisk}
	troubles = map[string]trouble{
		"OOM":            oom,
		"MISCONF":        misconf,
		"NOREPLICAS":     setting("NOREPLICAS", "min-replicas-to-write", "1", "0"),
		"READONLY":       command("READONLY", []any{"REPLICAOF", "127.0.0.1", "1"}, []any{"REPLICAOF", "NO", "ONE"}),
		"NOPERM":         command("NOPERM", []any{"ACL", "SETUSER", "default", "-evalsha"}, []any{"ACL", "SETUSER", "default", "+@all"}),
		"NOPERM of time": command("", []any{"ACL", "SETUSER", "default", "-time"}, []any{"ACL", "SETUSER", "default", "+@all"}),
		"NOPERM within":  command(deniedInAScript, []any{"ACL", "SETUSER", "default", "-set"}, []any{"ACL", "SETUSER", "default", "+@all"}),
		"NOPERM of key":  command("NOPERM", []any{"ACL", "SETUSER", "default", "resetkeys"}, []any{"ACL", "SETUSER", "default", "allkeys"}),
		"BUSY":           {"BUSY", makeBusy, endBusy},
	}
)

// breakDisk makes a snapshot fail. After that the server accepts no writes.
func breakDisk(r *rig, s *servers.Server) {
	c := s.Client()
	home := c.ConfigGet(bg, "dir").Val()["dir"]
	require.NoError(r.t, c.ConfigSet(bg, "dir", "/proc").Err())
	require.NoError(r.t, c.ConfigSet(bg, "save", "3600 1000000").Err())
	require.NoError(r.t, c.BgSave(bg).Err())
	eventually(r.t, patience, "the snapshot has failed", func() error {
		return is(strings.Contains(c.Info(bg, "persistence").Val(), "rdb_last_bgsave_status:err"))
	})
	require.NoError(r.t, c.ConfigSet(bg, "dir", home).Err())
}

// repairDisk makes a snapshot succeed.
func repairDisk(r *rig, s *servers.Server) {
	c := s.Client()
	require.NoError(r.t, c.BgSave(bg).Err())
	eventually(r.t, patience, "the snapshot has succeeded", func() error {
		return is(strings.Contains(c.Info(bg, "persistence").Val(), "rdb_last_bgsave_status:ok"))
	})
	require.NoError(r.t, c.ConfigSet(bg, "save", "").Err())
}

// makeBusy runs a script that does not end.
func makeBusy(r *rig, s *servers.Server) {
	require.NoError(r.t, s.Client().ConfigSet(bg, "lua-time-limit", "5").Err())
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), ReadTimeout: -1, MaxRetries: -1})
	ended := make(chan error, 1)
	go func() { ended <- c.Eval(bg, "while true do end", nil).Err() }()
	r.last(func() { // endBusy ends it
		<-ended
		_ = c.Close()
	})
	eventually(r.t, patience, "it is busy", func() error {
		return is(strings.Contains(fmt.Sprint(s.Client().Get(bg, "x").Err()), "BUSY"))
	})
}

func endBusy(r *rig, s *servers.Server) {
	eventually(r.t, patience, "it is not busy any more", func() error {
		if err := s.Client().ScriptKill(bg).Err(); err != nil && strings.Contains(err.Error(), "NOTBUSY") {
			return nil
		}
		return errNotYet
	})
}

// calm is how long the tests leave servers in trouble alone, to see that they get hardly any requests. It is longer
// than the pause between two readings of an idle node's clock.
const calm = 1500 * time.Millisecond

// Without a guard only the replies to requests tell. TestServerErrorsDoNoMoreWithAGuard has one.
func TestServerErrorsAreThatNodesReasonAndNoStorm(t *testing.T) {
	for name, trouble := range troubles {
		subtest(t, name, onReal, func(t *testing.T, r *rig) {
			if name == "NOREPLICAS" {
				r.Server(0).NeedsMinReplicas(t)
			}
			p := r.warmPool(redlock.WithRestartGuard(0))

			// 1. A minority has the trouble: locks work as before.
			for _, i := range minority {
				trouble.begin(r, r.Server(i))
				defer trouble.end(r, r.Server(i))
			}
			l := mustLock(t, p)
			succeeds(t, l.Extend(bg))
			succeeds(t, l.Unlock(bg))
			awaitReleases(t, p)

			// 2. A majority has it: there is no quorum, and the error names the reasons. No request is repeated all
			// the time.
			trouble.begin(r, r.Server(0))
			defer trouble.end(r, r.Server(0))
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.NotErrorIs(t, err, redlock.ErrHeld)
			why := scenario.NodeReasons(t, err)
			for _, i := range append(minority, 0) {
				require.Regexp(t, trouble.word, why[r.Server(i).Addr()])
			}
			before := p.Stats().Nodes[0]
			<-time.After(calm)
			after := p.Stats().Nodes[0]
			require.LessOrEqual(t, after.Pipelines-before.Pipelines, uint64(calm/(100*time.Millisecond)), "undo and probes only")
			require.LessOrEqual(t, after.Reconnects-before.Reconnects, uint64(calm/nodeTimeout))
		})
	}
}

// awaitReleases waits until the pool has sent all that it has queued. A script that has written once may write more on a full server, so that
// may grant an acquire that leaves in the same call as a release or a renewal.
func awaitReleases(t *testing.T, p *redlock.Pool) {
	t.Helper()
	eventually(t, patience, "the releases have left", func() error {
		return is(!slices.ContainsFunc(p.Stats().Nodes, func(n redlock.NodeStats) bool { return n.Queued > 0 }))
	})
}

func TestALockIsKeptAndReleasedByServersOutOfMemory(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		p, other := r.warmPool(redlock.WithTTL(time.Second)), r.warmPool(redlock.WithTTL(time.Second))
		l := mustLock(t, p)
		r.owned(l, 5, nodeTimeout)
		for _, i := range all {
			oom.begin(r, r.Server(i))
			defer oom.end(r, r.Server(i))
		}
		renewals(t, p, 4)
		require.True(t, l.Valid())
		_, err := other.TryLock(bg, "b") // not p, see awaitReleases
		require.ErrorContains(t, err, "OOM")
		succeeds(t, l.Unlock(bg))
		eventually(t, slack, "released", func() error { return none(r.keys()) })
	})
}

func TestALockRunsOutOnServersThatTakeNoWrites(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		p := r.pool(redlock.WithTTL(1500 * time.Millisecond))
		l := mustLock(t, p)
		r.owned(l, 5, nodeTimeout)
		for _, i := range majority {
			misconf.begin(r, r.Server(i))
			defer misconf.end(r, r.Server(i))
		}
		late := awaitLoss(t, l)
		assert.Less(timing.Sensitive(t), late, slack)
		scenario.RequireLost(t, l.Err(), redlock.LossSilence)
		for _, i := range majority {
			require.Contains(t, scenario.NodeReasons(t, l.Err())[r.Server(i).Addr()], "MISCONF")
		}
	})
}

// Without a guard only the replies to requests tell. TestALoadingServerSaysSoAndIsKeptOutForAGuard has one.
func TestALoadingServerSaysSo(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		s := r.slowLoader(1000)
		require.NoError(t, s.Client().Save(bg).Err())

		p := r.warmPoolOf(append(r.URLs()[:4:4], s.URL()), redlock.WithRestartGuard(0))
		alone := r.warmPoolOf([]string{s.URL()}, redlock.WithRestartGuard(0))
		restarted := make(chan struct{})
		go func() { // returns when all is loaded
			defer close(restarted)
			s.RestartKeeping()
		}()
		defer func() { <-restarted }()
		eventually(t, patience, "the reason is LOADING", func() error {
			_, err := alone.TryLock(bg, "a")
			return contains(fmt.Sprint(err), "LOADING")
		})
		l := mustLock(t, p)
		succeeds(t, l.Unlock(bg))
		<-restarted
		l = mustLock(t, alone)
		succeeds(t, l.Unlock(bg))
		warm(t, p)
	})
}

// Without a guard only the replies to requests tell. TestAClusterNodeAndOneThatAsksForAPasswordHaveNoVote has one.
func TestAClusterNodeSaysSo(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		own := servers.Start(t, 1, servers.WithProvider(r.Provider()), servers.WithArgs("--cluster-enabled", "yes"))
		p := r.poolOf([]string{r.Server(0).URL(), r.Server(1).URL(), own.Server(0).URL()}, redlock.WithQuorum(redlock.All), redlock.WithRestartGuard(0))
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Regexp(t, "CLUSTERDOWN|CROSSSLOT", scenario.NodeReasons(t, err)[own.Server(0).Addr()])
	})
}

func TestForeignDataUnderOurKeyStaysUntouched(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.warmPool()
		untouched := func(indices ...int) {
			for _, i := range indices {
				c := r.Server(i).Client()
				require.Equal(t, map[string]string{"field": "value"}, c.HGetAll(bg, "lock:a").Val())
				require.Equal(t, time.Duration(-1), c.PTTL(bg, "lock:a").Val())
			}
		}
		r.do(t, minority, "HSET", "lock:a", "field", "value")
		l := mustLock(t, p)
		succeeds(t, l.Extend(bg))
		succeeds(t, l.Unlock(bg))
		untouched(minority...)

		r.del("lock:a", minority...)
		r.do(t, majority, "HSET", "lock:a", "field", "value")
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		for _, i := range majority {
			require.Contains(t, scenario.NodeReasons(t, err)[r.Server(i).Addr()], "WRONGTYPE")
		}
		warm(t, p) // the undo has been there
		untouched(majority...)
		r.del("lock:a", majority...)
	})
}

func TestForgottenScriptsAreLoadedAgain(t *testing.T) { // NOSCRIPT
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.warmPool(redlock.WithTTL(time.Second))
		r.do(t, all, "SCRIPT", "FLUSH")
		l, err := p.TryLock(bg, "a")
		succeeds(t, err)
		r.owned(l, 5, nodeTimeout+slack)
		r.do(t, all, "SCRIPT", "FLUSH")
		renewals(t, p, 1)
		r.do(t, all, "SCRIPT", "FLUSH")
		succeeds(t, l.Extend(bg))
		assert.Equal(timing.Sensitive(t), 2, l.Margin())
		r.do(t, all, "SCRIPT", "FLUSH")
		succeeds(t, l.Unlock(bg))
		eventually(t, nodeTimeout+slack, "released", func() error { return none(r.keys()) })
		require.Zero(t, p.Stats().RenewalsFailed)
	})
}

func TestKilledConnectionsRefuseNobody(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		p := r.warmPool(redlock.WithTTL(2 * time.Second))
		held := mustAcquire(t, p, "held")
		for range 50 {
			r.each(all, func(s *servers.Server) { s.Client().Do(bg, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes") })
			succeeds(t, unlocked(p.TryLock(bg, "a")))
		}
		succeeds(t, held.Extend(bg))
		succeeds(t, held.Unlock(bg))
	})
}
