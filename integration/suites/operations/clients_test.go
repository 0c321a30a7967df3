package operations

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	syncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestAnyClientsGiveTheSameOutcomes(t *testing.T) {
	for name, options := range map[string]func(i int) redis.Options{
		"the defaults of go-redis": func(int) redis.Options { return redis.Options{} },
		"RESP2":                    func(int) redis.Options { return redis.Options{Protocol: 2} },
		"RESP3":                    func(int) redis.Options { return redis.Options{Protocol: 3} },
		"RESP2 and RESP3 mixed":    func(i int) redis.Options { return redis.Options{Protocol: 2 + i%2} },
		"ctx timeouts":             func(int) redis.Options { return redis.Options{ContextTimeoutEnabled: true} },
		"one connection, in use":   func(int) redis.Options { return redis.Options{PoolSize: 1, PoolTimeout: time.Millisecond} },
		"no timeouts": func(int) redis.Options {
			return redis.Options{ReadTimeout: -1, WriteTimeout: -1, DialTimeout: time.Hour}
		},
		"many retries": func(int) redis.Options { return redis.Options{MaxRetries: 50, MinRetryBackoff: time.Second} },
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, Timed)
			const ttl = time.Second
			clients := r.NewClients(options)
			if name == "one connection, in use" {
				for _, c := range clients {
					conn := c.Conn() // the user keeps it
					require.NoError(t, conn.Ping(bg).Err())
					r.AtEnd(func() { _ = conn.Close() })
					require.Error(t, c.Ping(bg).Err())
				}
			}
			p, rival := r.PoolOn(clients, redlock.WithTTL(ttl)), r.Pool(redlock.WithTTL(ttl))
			Warm(t, p)
			Warm(t, rival)

			l := MustLock(t, p)
			r.AwaitOwners(l, 5)
			RequireHeld(t, rival, "a")
			require.NoError(t, l.Extend(bg))
			require.NoError(t, l.Unlock(bg))
			other := MustLock(t, rival)
			RequireHeld(t, p, "a")
			require.NoError(t, other.Unlock(bg))

			// Faults end in the same way: after the pool's node timeout, not after the client's.
			l = MustLock(t, p)
			r.Freeze(Majority...)
			Within(t, NodeTimeout, "TryLock", func() {
				RequireNoQuorum(t, p, "b")
			})
			Soon(t, Slack, "the nodes are out", func() error {
				for _, n := range p.Stats().Nodes[:len(Majority)] {
					if n.Down != "no answer within 250ms" {
						return fmt.Errorf("%q", n.Down)
					}
				}
				return nil
			})
			OnTime(t, AwaitLoss(t, l), Slack, "the report of the loss")
			scenario.RequireLost(t, l.Err(), redlock.LossSilence)
		})
	}
}

func newRedsync(r *Rig) *redsync.Redsync {
	var pools []syncredis.Pool
	for _, c := range r.Clients() {
		pools = append(pools, goredis.NewPool(c))
	}
	return redsync.New(pools...)
}

func TestAnotherRedlockLibraryIsExcludedAndExcludes(t *testing.T) {
	r := NewRig(t)
	p := r.Pool(redlock.WithKeyPrefix(""))
	theirs := newRedsync(r)
	m := theirs.NewMutex("a", redsync.WithExpiry(time.Minute), redsync.WithTries(1))

	// 1. Our lock keeps theirs out, also after renewals. After our release they get in.
	l := MustLock(t, p, redlock.WithTTL(Guard))
	Until(t, "on all", func() bool { return r.Owners("a", l.Token()) == 5 })
	AwaitRenewals(t, p, 2)
	var taken *redsync.ErrTaken
	require.ErrorAs(t, m.TryLock(), &taken)
	require.Len(t, taken.Nodes, 5)
	require.Equal(t, 5, r.Owners("a", l.Token()), "theirs touches nothing of ours")
	require.NoError(t, l.Unlock(bg))

	// 2. And the other way round.
	r.Released()
	require.NoError(t, m.TryLock())
	RequireHeld(t, p, "a")
	_, err := p.TryRLock(bg, "a")
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.Equal(t, 5, r.Owners("a", m.Value()), "ours touches nothing of theirs")
	ok, err := m.Extend()
	require.NoError(t, err)
	require.True(t, ok)
	_, err = p.TryMultiLock(bg, []string{"b", "a"})
	require.ErrorIs(t, err, redlock.ErrHeld)
	ok, err = m.Unlock()
	require.NoError(t, err)
	require.True(t, ok)
	l = MustLock(t, p)
	require.NoError(t, l.Unlock(bg))

	// 3. Both race for the lock, and never hold it together.
	inside := make(chan struct{}, 1)
	enter := func(who string) {
		select {
		case inside <- struct{}{}:
			time.Sleep(time.Millisecond)
			<-inside
		default:
			t.Errorf("%s is not alone", who)
		}
	}
	done := make(chan error)
	go func() {
		for range 50 {
			m := theirs.NewMutex("a", redsync.WithExpiry(time.Minute), redsync.WithTries(1000),
				redsync.WithRetryDelay(5*time.Millisecond))
			if err := m.Lock(); err != nil {
				done <- err
				return
			}
			enter("theirs")
			if _, err := m.Unlock(); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	for range 50 {
		l := MustLock(t, p, redlock.WithRetry(time.Millisecond, 20*time.Millisecond))
		enter("ours")
		if err := l.Unlock(bg); err != nil && !errors.Is(err, redlock.ErrLost) {
			require.NoError(t, err)
		}
	}
	require.NoError(t, <-done)
}

func TestFewOrEvenNodesWorkAndWarnOnce(t *testing.T) {
	for n, want := range map[int]struct{ failures, warnings int }{1: {0, 1}, 2: {0, 1}, 3: {1, 0}, 4: {1, 1}, 5: {2, 0}} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			r := NewRig(t, Timed)
			var rec scenario.Recorder
			p := r.WarmPoolOf(r.URLs()[:n], redlock.WithObserver(rec.Observer()))
			r.Freeze(All[:want.failures]...)
			require.NoError(t, MustLock(t, p).Unlock(bg))
			r.Freeze(want.failures)
			RequireNoQuorum(t, p, "a")
			Until(t, "the observer is told", func() bool { return len(rec.Of("warning")) >= want.warnings })
			require.Len(t, rec.Of("warning"), want.warnings)
			for _, e := range rec.Of("warning") {
				require.NotEmpty(t, e.Err.Error())
			}
		})
	}
}

// This test and the next check the claims of docs/migration.md about two libraries that lock the
// same names.
func TestALockOnOneServerKeepsOutOnlyThoseWhoNeedThatServer(t *testing.T) {
	r := NewRig(t, Processes)
	startOver := func(p *redlock.Pool) { // so that the next pool may have other settings
		_ = p.Close() // may return an error about an undo whose second is not over
		r.Do(All, "DEL", "redlock:node")
		MarkCleared(t, r.Clients())
	}
	one := r.Server(0).Client()
	require.NoError(t, one.SetNX(bg, "a", "a lock of redislock", time.Minute).Err())

	// 1. A majority does not need that server: there are two owners.
	p := r.Pool(redlock.WithKeyPrefix(""))
	require.NoError(t, MustLock(t, p).Unlock(bg))

	// 2. A pool of only that server needs it. So does a pool that needs every server.
	startOver(p)
	p = r.Pool(redlock.WithKeyPrefix(""), redlock.WithQuorum(redlock.All))
	RequireHeld(t, p, "a")
	startOver(p)
	alone := r.PoolOn([]*redis.Client{one}, redlock.WithKeyPrefix(""))
	RequireHeld(t, alone, "a")

	// 3. Nobody sends a message when the other library releases the lock. A waiting call finds out
	// by its poll.
	time.AfterFunc(100*time.Millisecond, func() { one.Del(bg, "a") })
	Within(t, 2*time.Second, "Lock", func() { require.NoError(t, MustLock(t, alone).Unlock(bg)) })
}

func TestOnlyThisLibraryWaitsForLocksThatServersForgot(t *testing.T) {
	r := NewRig(t, Processes)
	require.NoError(t, manage.Init(bg, r.Clients(), ""))
	p := r.Pool(redlock.WithKeyPrefix(""), redlock.WithTTL(10*time.Second), redlock.WithRestartGuard(10*time.Second))
	theirs := newRedsync(r)
	mutex := func(name string) *redsync.Mutex {
		return theirs.NewMutex(name, redsync.WithExpiry(time.Minute), redsync.WithTries(1))
	}

	// 1. Servers forget our lock, and redsync takes it while we have it: two owners.
	l := MustLock(t, p)
	Until(t, "on all", func() bool { return r.Owners("a", l.Token()) == 5 })
	r.Do(Majority, "FLUSHALL")
	m := mutex("a")
	require.NoError(t, m.TryLock())
	require.True(t, l.Valid())
	_, err := m.Unlock()
	require.NoError(t, err)
	_ = l.Unlock(bg)

	// 2. Servers forget redsync's lock, and we do not take it.
	m = mutex("b")
	require.NoError(t, m.TryLock())
	r.Do(Majority, "FLUSHALL")
	RequireNoQuorum(t, p, "b")
	_, _ = m.Unlock()
}

func TestAPoolIsOneConnectionToEachServer(t *testing.T) {
	r := NewRig(t, Slow, Processes)
	connected := func(i int) (n int) {
		for line := range strings.Lines(r.Server(i).Client().ClientList(bg).Val()) {
			if !strings.Contains(line, "cmd=client") { // the client that asks
				n++
			}
		}
		return n
	}
	before := connected(0)
	for k := range 3 {
		p := r.SteadyPool()
		for i := range 50 {
			l, err := p.TryLock(bg, fmt.Sprint("r", k, "-", i))
			require.NoError(t, err)
			defer func() { _ = l.Unlock(bg) }()
		}
		require.Equal(t, before+k+1, connected(0))
	}
}

func TestIdleConnectionsOutliveAServersTimeout(t *testing.T) {
	r := NewRig(t, Timed, Processes)
	r.Do(All, "CONFIG", "SET", "timeout", 3)
	p := r.Pool() // between two inspections, only the reading of the clock keeps them busy
	Warm(t, p)
	before := p.Stats().Nodes
	<-time.After(6 * time.Second)
	for i, n := range p.Stats().Nodes {
		require.Equal(t, before[i].Reconnects, n.Reconnects)
		require.True(t, n.Connected)
	}
}
