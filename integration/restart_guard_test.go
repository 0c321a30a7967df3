package integration_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A holds the lock on servers 1, 2 and 3, and 3 forgets it. The rival asks 3, 4 and 5, so everything depends on 3.
func TestAServerThatForgotLetsNoRivalIn(t *testing.T) {
	offContainers(t, func(t *testing.T, r *rig) {
		for name, forget := range map[string]func(s *servers.Server){
			"restart": (*servers.Server).Restart,
			"flush":   func(s *servers.Server) { require.NoError(t, s.Client().FlushAll(bg).Err()) },
		} {
			ps := r.ready(2)
			for _, i := range minority {
				require.NoError(t, r.Server(i).Client().Set(bg, "lock:a", "another's", 0).Err())
			}
			// A lease is topped up once and never again, so the lock stays on the same servers.
			l := mustLock(t, ps[0], redlock.WithLease(guard))
			eventually(t, patience, "it is topped up, in vain", func() error { return is(ps[0].Stats().Nodes[4].Requests > 0 && l.Margin() == 0) })
			r.owned(l, 3, slack)
			r.del("lock:a", minority...)
			r.freeze(0, 1)
			began := time.Now()
			forget(r.Server(2))

			awaitGuard(t, ps[1], r.Server(2))
			next, err := ps[1].Lock(bg, "a")
			got := time.Now()
			require.NoError(t, err)
			require.False(t, l.Valid(), name)
			require.GreaterOrEqual(t, got.Sub(began), guard, "%s: server 2 voted too soon", name)
			require.Greater(t, next.Fence(), l.Fence())
			r.thaw(0, 1)
			succeeds(t, next.Unlock(bg))
		}
	})
}

func TestARollingRestartSlowerThanTheGuardLosesNothing(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		ps := r.ready(2)
		l := mustLock(t, ps[0])
		for i := range r.Len() {
			eventually(t, patience, "the lock is on all", func() error { return is(l.Margin() == 2) })
			r.forgets(i, (*servers.Server).Restart, func() {
				_, err := ps[1].TryLock(bg, "a")
				require.ErrorIs(ifSlow(t, err), err, redlock.ErrHeld)
				succeeds(t, l.Err())
			})
		}
		eventually(t, patience, "the lock is on all", func() error { return is(l.Margin() == 2) })
		succeeds(t, l.Unlock(bg))
		next := mustLock(t, ps[1])
		require.Greater(t, next.Fence(), l.Fence())
		succeeds(t, next.Unlock(bg))
	})
}

// After a kill the server has all data that it answered for. Only its run id shows that it was away. There are two
// batches: the second is sent on a connection that go-redis would take for the same one.
func TestTheFirstBatchAfterARestartFromAnAOFHasNoVote(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		own := rigOn(t, servers.Start(t, 5, servers.WithProvider(r.Provider()), servers.WithAOF(),
			servers.WithArgs("--appendfsync", "everysec")))
		ps := own.ready(1)
		p := ps[0]
		own.votesWithout(p)
		own.freeze(minority...)
		own.votesWithout(p, minority...)
		eventually(t, patience, "the last release is in the AOF", func() error { return none(own.keysOn(0)) })

		began := time.Now()
		own.Server(0).RestartKeeping()
		awaitGuard(t, p, own.Server(0))
		require.Empty(t, own.keysOn(0), "nothing is written")
		own.heals(0, began, func() {
			if l, err := p.TryLock(bg, "a"); err == nil {
				require.GreaterOrEqual(t, time.Since(began), guard)
				succeeds(t, l.Unlock(bg))
			}
		})
		own.votesWithout(p, minority...)
	})
}

// The snapshot is old. It has a lock that was released since, it lacks one that is held, and its counters are low.
func TestAnOldSnapshotIsSeenByItsMarker(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		own := rigOn(t, servers.Start(t, 5, servers.WithProvider(r.Provider()), servers.WithRDB()))
		p := own.ready(1)[0]
		s := own.Server(0)
		fields := func() map[string]string { return s.Client().HGetAll(bg, "lock:"+stateKey).Val() }
		old := mustLock(t, p)
		own.owned(old, 5, slack)
		require.NoError(t, s.Client().Save(bg).Err())
		snapshot := fields()
		succeeds(t, old.Unlock(bg))
		held := mustAcquire(t, p, "b")
		var last uint64
		for range 10 {
			l := mustLock(t, p)
			require.Greater(t, l.Fence(), last)
			last = l.Fence()
			succeeds(t, l.Unlock(bg))
		}
		var high map[string]string
		eventually(t, patience, "it has stored later fences", func() error { // a busy server may miss locks that are given back at once
			succeeds(t, mustLock(t, p).Unlock(bg))
			high = fields()
			return is(high["marker"] == snapshot["marker"] && !maps.Equal(high, snapshot))
		})

		began := time.Now()
		s.RestartKeeping()
		assert.Equal(timing.Sensitive(t), old.Token(), s.Client().Get(bg, "lock:a").Val(), "it is back")
		require.NotEqual(t, high, snapshot)
		next := mustLock(t, p)
		require.Greater(t, next.Fence(), last, "four others know better")
		succeeds(t, next.Unlock(bg))
		own.heals(0, began, func() { require.NoError(t, held.Err()) })
		require.Zero(t, s.Client().Exists(bg, "lock:a").Val(), "the revived key died by its TTL")
		for stripe, counter := range high {
			if stripe != "marker" {
				require.GreaterOrEqual(t, fields()[stripe], counter, "healed with the others' counters")
			}
		}
		own.owned(held, 5, nodeTimeout+guardTTL/3+slack)
		succeeds(t, held.Unlock(bg))
	})
}

// Scripts survive FLUSHALL. That distinguishes it from a start of new servers.
func TestAFlushIsNotAFirstUse(t *testing.T) {
	offContainers(t, func(t *testing.T, r *rig) {
		for _, flushed := range [][]int{majority, all} {
			ps := r.ready(2)
			l := mustLock(t, ps[0], redlock.WithLease(guard)) // a lock that is renewed would outlast the wait
			r.owned(l, 5, slack)
			began := time.Now()
			r.each(flushed, func(s *servers.Server) { require.NoError(t, s.Client().FlushAll(bg).Err()) })
			require.ErrorContains(t, refused(t, ps[1]), "no vote for ")
			require.Error(t, refused(t, r.guarded()), "a pool that has not been there before")
			next := mustLock(t, r.guarded())
			require.GreaterOrEqual(t, time.Since(began), guard, "%v", flushed)
			require.False(t, l.Valid(), "%v", flushed)
			succeeds(t, next.Unlock(bg))
		}
	})
}

// A holds the lock on all servers. Then 4 and 5 fall silent and 3 forgets. A gives the key back to 3, but that is no
// vote. The rival tries all the time.
func TestARefilledServerKeepsNoLockAlive(t *testing.T) {
	offContainers(t, func(t *testing.T, r *rig) {
		ps := r.ready(2)
		l := mustLock(t, ps[0])
		r.owned(l, 5, slack)
		r.Server(2).Kill()
		time.Sleep(guardTTL) // past its last confirmation
		r.freeze(minority...)
		began := time.Now()
		r.Server(2).Restart()
		eventually(t, guardTTL, "it is refilled", func() error {
			return is(r.Server(2).Client().Get(bg, "lock:a").Val() == l.Token())
		})
		r.freeze(0)
		for asked := time.Now(); l.Valid(); asked = time.Now() {
			_, err := ps[1].TryLock(bg, "a")
			require.Error(t, err)
			require.Less(t, asked.Sub(began), guardTTL+slack, "only two servers that remember it ever confirmed it")
		}
		<-l.Lost()
		scenario.RequireLost(t, l.Err(), redlock.LossSilence)
		require.ErrorContains(t, l.Err(), "no vote for ")
		r.thaw(0, 3, 4)
	})
}

// The server is killed just when its guard is over. Its marker may be written or not. It makes no difference: a marker
// in its AOF belongs to another run.
func TestAServerKilledWhileItIsHealedWaitsAgain(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		own := rigOn(t, servers.Start(t, 5, servers.WithProvider(r.Provider()), servers.WithAOF()))
		p := own.ready(1)[0]
		killed := []int{0, 1, 2, 3}
		own.do(t, killed, "FLUSHALL")
		began := time.Now()
		refused(t, p)
		eventually(t, healing, "the first is about to be healed", func() error { return is(time.Since(began) >= guardOver) })
		for _, i := range killed {
			own.Server(i).Kill()
		}
		began = time.Now()
		own.each(killed, (*servers.Server).RestartKeeping)
		for _, i := range killed {
			require.False(t, own.steady(i))
		}
		for _, i := range killed {
			own.heals(i, began, nil)
		}
	})
}

// Nobody tells the watching clients of the second flush. They notice it when the guard is over: the nonce that they
// expect is gone.
func TestAnotherFlushBeginsTheGuardAnew(t *testing.T) {
	offContainers(t, func(t *testing.T, r *rig) {
		r.ready(1)
		flush := func(s *servers.Server) { require.NoError(t, s.Client().FlushAll(bg).Err()) }
		flush(r.Server(0))
		eventually(t, patience, "it is asked for", func() error {
			_, _ = r.pools[0].TryLock(bg, "b", redlock.WithLease(guard/10))
			return is(strings.Contains(r.marker(0), " new="))
		})
		throughout(t, guard*3/4, func() error { return is(!r.steady(0)) })
		r.forgets(0, flush, nil)
	})
}

func TestScriptFlushDoesNotDisturbAWatch(t *testing.T) {
	offContainers(t, func(t *testing.T, r *rig) {
		p := r.ready(1)[0]
		r.forgets(0, func(s *servers.Server) {
			require.NoError(t, s.Client().FlushAll(bg).Err())
			eventually(t, patience, "it is watched", func() error { return is(r.marker(0) != "" || r.granted(p, "a")[0]) })
		}, func() {
			require.NoError(t, r.Server(0).Client().ScriptFlush(bg).Err())
			if l, err := p.TryLock(bg, "b"); err == nil {
				succeeds(t, l.Unlock(bg))
			}
		})
		r.votesWithout(p)
	})
}

func TestFreshServersWaitAGuardAndSayHowLong(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		began := time.Now()
		own := rigOn(t, servers.Start(t, 5, servers.WithProvider(r.Provider())))
		up := time.Now()
		p := own.guarded()
		err := refused(t, p)
		require.ErrorContains(t, err, "new keyspace: first lock in ")
		require.ErrorContains(t, err, "redlock init")
		l := mustLock(t, p)
		require.GreaterOrEqual(t, time.Since(began), guard)
		assert.Less(timing.Sensitive(t), time.Since(up), healing)
		succeeds(t, l.Unlock(bg))
	})
}

// Several pools and another process all meet the servers of a new keyspace at once.
func TestAClearedKeyspaceWaitsForNothing(t *testing.T) {
	offContainers(t, func(t *testing.T, r *rig) {
		r.unused()
		t.Setenv(holderGuardEnv, guard.String())
		errs := make(chan error)
		for i := range 4 {
			p := r.guarded()
			go func() { errs <- unlocked(p.TryLock(bg, fmt.Sprint("first", i))) }()
		}
		h := r.holder(r.URLs(), guardTTL)
		for range 4 {
			require.NoError(t, <-errs)
		}
		require.True(t, h.ask("try").Held)
		for i := range r.Len() {
			require.True(t, r.steady(i))
		}
	})
}

// An operator may declare a keyspace clear, because no client can know that. But it must be refused if a lock is, was
// or may be there.
func TestAKeyspaceIsClearedOnlyWhereNothingSpeaksAgainstIt(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		refuses := func(why string) {
			t.Helper()
			require.ErrorContains(t, voters.Init(bg, r.Clients(), "lock:"), why)
		}
		c := r.Server(3).Client()
		require.NoError(t, c.Set(bg, "lock:a*b", "another library's", time.Minute).Err())
		refuses(`"lock:a*b"`)
		require.NoError(t, c.Del(bg, "lock:a*b").Err())
		require.NoError(t, c.Set(bg, "another", "application's", 0).Err())
		require.NoError(t, c.HSet(bg, "lock:other:redlock:node", "marker", "x").Err()) // another keyspace, whose prefix begins with ours
		require.NoError(t, voters.Init(bg, r.Clients(), "lock:"))
		require.NoError(t, voters.Init(bg, r.Clients(), "lock:"), "again, as nobody has used it")
		r.Server(4).Kill()
		refuses(r.Server(4).Addr())
		r.Server(4).Restart()
		succeeds(t, mustLock(t, r.guarded()).Unlock(bg))
		refuses("used before")
		require.NoError(t, c.Del(bg, "another", "lock:other:redlock:node").Err())
	})
}
