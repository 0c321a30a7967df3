package voting

import (
	"maps"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A holds the lock on servers 1, 2 and 3, and 3 forgets it. The rival asks 3, 4 and 5, so
// everything depends on 3.
func TestAServerThatForgotLetsNoRivalIn(t *testing.T) {
	for name, forget := range map[string]func(s *servers.Server){
		"restart": (*servers.Server).Restart,
		"flush":   flush(t),
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, Processes) // a restarted container resets connections for a while
			p, rival := r.SteadyPool(), r.SteadyPool()
			r.Do(Minority, "SET", "lock:a", "another's")
			// A lease is topped up once and never again, so the lock stays on the same servers.
			Warm(t, p)
			before := p.Stats().Nodes[4].Requests
			l := MustLock(t, p, redlock.WithLease(Guard))
			Until(t, "it is topped up, in vain", func() bool { return p.Stats().Nodes[4].Requests >= before+2 })
			r.AwaitOwners(l, 3)
			r.Do(Minority, "DEL", "lock:a")
			r.Freeze(0, 1)
			began := time.Now()
			forget(r.Server(2))

			awaitGuard(t, rival, r.Server(2))
			next := MustLock(t, rival)
			require.GreaterOrEqual(t, time.Since(began), Guard, "server 2 voted too soon")
			require.False(t, l.Valid())
			require.Greater(t, next.Fence(), l.Fence())
			r.Thaw(0, 1)
			Succeeds(t, next.Unlock(bg))
		})
	}
}

// After a kill the server has all data that it answered for. Only its run id shows that it was
// away. There are two batches: the second is sent on a connection that go-redis would take for the
// same one.
func TestTheFirstBatchAfterARestartFromAnAOFHasNoVote(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Processes)
	p := r.SteadyPool()
	votesWithout(t, r, p)
	r.Freeze(Minority...)
	votesWithout(t, r, p, Minority...)
	empty := func() bool { keys, err := r.KeysOn(0); return err == nil && len(keys) == 0 }
	Until(t, "the last release is in the AOF", empty)

	began := time.Now()
	r.Server(0).RestartKeeping()
	awaitGuard(t, p, r.Server(0))
	require.True(t, empty(), "nothing is written")
	heals(t, r, 0, began, func() {
		if l, err := p.TryLock(bg, "a"); err == nil {
			require.GreaterOrEqual(t, time.Since(began), Guard)
			Succeeds(t, l.Unlock(bg))
		}
	})
	votesWithout(t, r, p, Minority...)
}

// The snapshot is old. It has a lock that was released since, it lacks one that is held, and its
// counters are low.
func TestAnOldSnapshotIsSeenByItsMarker(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithRDB()}, Processes, Slow)
	p := r.SteadyPool()
	s := r.Server(0)
	fields := func() map[string]string { return s.Client().HGetAll(bg, StateKey).Val() }
	old := MustLock(t, p)
	r.AwaitOwners(old, 5)
	require.NoError(t, s.Client().Save(bg).Err())
	snapshot := fields()
	Succeeds(t, old.Unlock(bg))
	held := MustAcquire(t, p, "b")
	var last uint64
	for range 10 {
		l := MustLock(t, p)
		require.Greater(t, l.Fence(), last)
		last = l.Fence()
		Succeeds(t, l.Unlock(bg))
	}
	var high map[string]string
	Eventually(t, "it has stored later fences", func() error {
		// A busy server may miss locks that are given back at once.
		Succeeds(t, MustLock(t, p).Unlock(bg))
		high = fields()
		return Is(high["marker"] == snapshot["marker"] && !maps.Equal(high, snapshot))
	})

	began := time.Now()
	s.RestartKeeping()
	assert.Equal(timing.Sensitive(t), old.Token(), s.Client().Get(bg, "lock:a").Val(), "it is back")
	require.NotEqual(t, high, snapshot)
	next := MustLock(t, p)
	require.Greater(t, next.Fence(), last, "four others know better")
	Succeeds(t, next.Unlock(bg))
	heals(t, r, 0, began, func() { require.NoError(t, held.Err()) })
	require.Zero(t, s.Client().Exists(bg, "lock:a").Val(), "the revived key died by its TTL")
	for stripe, counter := range high {
		if stripe != "marker" {
			require.GreaterOrEqual(t, fields()[stripe], counter, "healed with the others' counters")
		}
	}
	r.AwaitOwners(held, 5)
	Succeeds(t, held.Unlock(bg))
}

// The server is killed just when its guard is over. Its marker may be written or not. It makes no
// difference: a marker in its AOF belongs to another run.
func TestAServerKilledWhileItIsHealedWaitsAgain(t *testing.T) {
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Processes)
	p := r.SteadyPool()
	killed := []int{0, 1, 2, 3}
	r.Do(killed, "FLUSHALL")
	began := time.Now()
	RequireNoQuorum(t, p, "a")
	time.Sleep(time.Until(began.Add(guardOver))) // the first is about to be healed
	for _, i := range killed {
		r.Server(i).Kill()
	}
	began = time.Now()
	r.Each(killed, (*servers.Server).RestartKeeping)
	for _, i := range killed {
		require.False(t, steady(r.Server(i)))
	}
	for _, i := range killed {
		heals(t, r, i, began, nil)
	}
}

func TestScriptFlushDoesNotDisturbAWatch(t *testing.T) {
	r := NewRig(t, Slow, Processes) // a restarted container resets connections for a while
	p := r.SteadyPool()
	forgets(t, r, 0, func(s *servers.Server) {
		require.NoError(t, s.Client().FlushAll(bg).Err())
		Until(t, "it is watched", func() bool { return marker(r.Server(0)) != "" || granted(t, r, p, "a")[0] })
	}, func() {
		require.NoError(t, r.Server(0).Client().ScriptFlush(bg).Err())
		if l, err := p.TryLock(bg, "b"); err == nil {
			Succeeds(t, l.Unlock(bg))
		}
	})
	votesWithout(t, r, p)
}

// An operator may declare a keyspace clear, because no client can know that. But it must be refused
// if a lock is, was or may be there.
func TestAKeyspaceIsClearedOnlyWhereNothingSpeaksAgainstIt(t *testing.T) {
	r := NewRig(t, Processes)
	refuses := func(why string) {
		t.Helper()
		require.ErrorContains(t, manage.Init(bg, r.Clients(), "lock:"), why)
	}
	c := r.Server(3).Client()
	require.NoError(t, c.Set(bg, "lock:a*b", "another library's", time.Minute).Err())
	refuses(`"lock:a*b"`)
	require.NoError(t, c.Del(bg, "lock:a*b").Err())
	require.NoError(t, c.Set(bg, "another", "application's", 0).Err())
	// This is another keyspace, whose prefix begins with ours.
	require.NoError(t, c.HSet(bg, "lock:other:redlock:node", "marker", "x").Err())
	require.NoError(t, manage.Init(bg, r.Clients(), "lock:"))
	require.NoError(t, manage.Init(bg, r.Clients(), "lock:"), "again, as nobody has used it")
	r.Server(4).Kill()
	refuses(r.Server(4).Addr())
	r.Server(4).Restart()
	Succeeds(t, MustLock(t, r.Guarded(r.URLs())).Unlock(bg))
	refuses("used before")
	require.NoError(t, c.Del(bg, "another", "lock:other:redlock:node").Err())
}

func TestWaitingOutlivesRestarts(t *testing.T) {
	r := NewRig(t, Slow)
	p, other := r.SteadyPool(), r.SteadyPool()
	Warm(t, p)
	Warm(t, other)
	for _, opts := range [][]redlock.LockOption{{Never}, {Never, redlock.WithFair()}} {
		l := MustLock(t, p)
		w := StartWaiter(t, other, opts...)
		r.AwaitSubscribers(1)
		for i := range r.Len() { // and forget who waits
			r.Server(i).Restart()
			Until(t, "the lock is there again", func() bool { return r.Owners("lock:a", l.Token()) == r.Len() && steady(r.Server(i)) && l.Margin() == 2 })
		}
		r.AwaitSubscribers(1)
		w.Takes(l, OnePoll+Slack)
	}
}
