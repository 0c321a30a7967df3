package integration_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	syncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// clients makes one client for each server, closed after the test's pools.
func (r *rig) clients(options func(i int) redis.Options) []*redis.Client {
	var cs []*redis.Client
	for i := range r.Len() {
		o := options(i)
		o.Addr = r.Server(i).Addr()
		c := redis.NewClient(&o)
		r.last(func() { _ = c.Close() })
		cs = append(cs, c)
	}
	return cs
}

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
		subtest(t, name, onEvery, func(t *testing.T, r *rig) {
			const ttl = time.Second
			clients := r.clients(options)
			if name == "one connection, in use" {
				for _, c := range clients {
					conn := c.Conn() // the user keeps it
					require.NoError(t, conn.Ping(bg).Err())
					r.last(func() { _ = conn.Close() })
					require.Error(t, c.Ping(bg).Err())
				}
			}
			p, rival := r.poolOn(clients, redlock.WithTTL(ttl)), r.pool(redlock.WithTTL(ttl))
			warm(t, p)
			warm(t, rival)

			l := mustLock(t, p)
			r.owned(l, 5, nodeTimeout)
			requireHeld(t, rival, "a")
			require.NoError(t, l.Extend(bg))
			require.NoError(t, l.Unlock(bg))
			other := mustLock(t, rival)
			requireHeld(t, p, "a")
			require.NoError(t, other.Unlock(bg))

			// Faults end in the same way: after the pool's node timeout, not after the client's.
			l = mustLock(t, p)
			r.freeze(majority...)
			within(t, nodeTimeout, "TryLock", func() {
				requireNoQuorum(t, p, "b")
			})
			eventually(t, slack, "the nodes are out", func() error {
				for _, n := range p.Stats().Nodes[:len(majority)] {
					if n.Down != "no answer within 250ms" {
						return fmt.Errorf("%q", n.Down)
					}
				}
				return nil
			})
			assert.Less(timing.Sensitive(t), awaitLoss(t, l), slack)
			scenario.RequireLost(t, l.Err(), redlock.LossSilence)
		})
	}
}

func TestAnotherRedlockLibraryIsExcludedAndExcludes(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.pool(redlock.WithKeyPrefix(""))
		var theirs []syncredis.Pool
		for _, c := range r.Clients() {
			theirs = append(theirs, goredis.NewPool(c))
		}
		m := redsync.New(theirs...).NewMutex("a", redsync.WithExpiry(10*time.Second), redsync.WithTries(1))

		// 1. Our lock keeps theirs out, also after renewals. After our release they get in.
		l := mustLock(t, p, redlock.WithTTL(time.Second))
		eventually(t, nodeTimeout, "on all", func() error { return is(r.owners("a", l.Token()) == 5) })
		renewals(t, p, 2)
		var taken *redsync.ErrTaken
		require.ErrorAs(t, m.TryLock(), &taken)
		require.Len(t, taken.Nodes, 5)
		require.Equal(t, 5, r.owners("a", l.Token()), "theirs touches nothing of ours")
		require.NoError(t, l.Unlock(bg))

		// 2. And the other way round.
		eventually(t, slack, "free", func() error { return none(r.keys()) })
		require.NoError(t, m.TryLock())
		requireHeld(t, p, "a")
		require.Equal(t, 5, r.owners("a", m.Value()), "ours touches nothing of theirs")
		ok, err := m.Extend()
		require.NoError(t, err)
		require.True(t, ok)
		_, err = p.TryMultiLock(bg, []string{"b", "a"})
		require.ErrorIs(t, err, redlock.ErrHeld)
		ok, err = m.Unlock()
		require.NoError(t, err)
		require.True(t, ok)
		l = mustLock(t, p)
		require.NoError(t, l.Unlock(bg))

		// 3. Both race for the lock, and never hold it together.
		inside := make(chan struct{}, 1)
		enter := func(who string) {
			select {
			case inside <- struct{}{}:
				<-inside
			default:
				t.Errorf("%s is not alone", who)
			}
		}
		done := make(chan error)
		go func() {
			for range 50 {
				m := redsync.New(theirs...).NewMutex("a", redsync.WithExpiry(10*time.Second), redsync.WithTries(1000),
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
			l := mustLock(t, p, redlock.WithRetry(time.Millisecond, 20*time.Millisecond))
			enter("ours")
			if err := l.Unlock(bg); err != nil && !errors.Is(err, redlock.ErrLost) {
				require.NoError(t, err)
			}
		}
		require.NoError(t, <-done)
	})
}

func TestFewOrEvenNodesWorkAndWarnOnce(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		for n, failures := range map[int]int{1: 0, 2: 0, 4: 1} {
			r.startOver()
			var rec scenario.Recorder
			p := r.warmPoolOf(r.URLs()[:n], redlock.WithObserver(rec.Observer()))
			r.freeze(all[:failures]...)
			l := mustLock(t, p)
			require.NoError(t, l.Unlock(bg))
			r.freeze(failures)
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, redlock.ErrNoQuorum, "%d nodes do not survive %d failures", n, failures+1)
			r.thaw(all...)
			eventually(t, time.Second, "the warning", func() error { return is(len(rec.Of("warning")) > 0) })
			require.Len(t, rec.Of("warning"), 1)
			require.NotEmpty(t, rec.Of("warning")[0].Err.Error())
			r.gone()
		}
		for _, n := range []int{3, 5} {
			r.startOver()
			var rec scenario.Recorder
			warm(t, r.poolOf(r.URLs()[:n], redlock.WithObserver(rec.Observer())))
			require.Empty(t, rec.Of("warning"))
		}
	})
}
