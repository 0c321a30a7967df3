package integration_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestALostReplyCountsAsOurs(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls)
		for _, proxy := range proxies {
			proxy.DropReplies(1)
		}
		l, err := p.TryLock(bg, "a")
		require.NoError(t, err)
		r.owned(l, 5, nodeTimeout+slack)
		reconnects := uint64(0)
		for _, n := range p.Stats().Nodes {
			reconnects += n.Reconnects
		}
		require.GreaterOrEqual(t, reconnects, uint64(3), "the replies were lost")
		require.NoError(t, l.Unlock(bg))
	})
}

func TestARequestThatLandsLateIsUndone(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls)
		for _, i := range majority {
			proxies[i].Freeze()
		}
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		before := r.sets(0)
		for _, i := range majority {
			require.NotZero(t, proxies[i].Pending(), "it is on its way")
			proxies[i].Thaw()
		}
		if r.Provider() != servers.Embedded {
			eventually(t, time.Second, "it landed", func() error { return is(r.sets(0) > before) })
		}
		r.gone()
	})
}

// sets counts the SET commands that a server has executed, in scripts too.
func (r *rig) sets(i int) (n int) {
	stats := infoField(r.Server(i).Client().Info(bg, "commandstats").Val(), "cmdstat_set")
	_, _ = fmt.Sscanf(stats, "calls=%d", &n) // there is no such line before the first call
	return n
}

func TestARequestThatLandsAfterItsSecondWritesNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls)
		for _, proxy := range proxies {
			proxy.Freeze()
		}
		requireNoQuorum(t, p, "a")
		require.Error(t, p.Close(), "nobody is left to undo anything")

		// The last second is the one in which the node timeout ends, plus one.
		latest := r.Server(0).Client().Time(bg).Val().Unix() + 2
		eventually(t, patience, "the servers' clocks are past it", func() error {
			for i := range r.Len() {
				if r.Server(i).Client().Time(bg).Val().Unix() <= latest {
					return errNotYet
				}
			}
			return nil
		})
		for _, proxy := range proxies {
			require.NotZero(t, proxy.Pending())
			proxy.Thaw()
		}
		throughout(t, nodeTimeout, func() error { return none(r.keys()) })
		for _, proxy := range proxies {
			require.Zero(t, proxy.Pending())
		}
	})
}

func TestALoserLeavesNothingOnASlowThirdNode(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls[:3])
		for i := range 2 {
			require.NoError(t, r.Server(i).Client().Set(bg, "lock:a", "another's", 0).Err())
		}
		proxies[2].Delay(150 * time.Millisecond)
		start := time.Now()
		_, err := p.TryLock(bg, "a")
		assert.Less(timing.Sensitive(t), time.Since(start), 150*time.Millisecond, "it does not wait for the third")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Contains(t, err.Error(), "without expiry")
		eventually(t, nodeTimeout+slack, "no key of the loser", func() error {
			return none(r.keysOn(2))
		})
		for i := range 2 {
			require.Equal(t, "another's", r.Server(i).Client().Get(bg, "lock:a").Val())
			require.NoError(t, r.Server(i).Client().Del(bg, "lock:a").Err())
		}
	})
}

func TestUnlockIsBoundedAndFinishedLater(t *testing.T) {
	type fault struct{ begin, end func(r *rig) }
	for name, unreachable := range map[string]fault{
		"frozen": {
			func(r *rig) { r.freeze(all...) },
			func(r *rig) { r.thaw(all...) },
		},
		"refused": {
			func(r *rig) {
				for _, p := range r.proxies {
					_ = p.Refuse(true)
				}
			},
			func(r *rig) {
				for _, p := range r.proxies {
					require.NoError(r.t, p.Refuse(false))
				}
			},
		},
		"disconnected": {
			func(r *rig) { r.each(all, (*servers.Server).Disconnect) },
			func(r *rig) { r.each(all, (*servers.Server).Reconnect) },
		},
	} {
		subtest(t, name, onEvery, func(t *testing.T, r *rig) {
			if name == "disconnected" && !r.Server(0).CanDisconnect() {
				t.Skip("needs servers with a network of their own")
			}
			urls := r.URLs()
			if name == "refused" {
				_, urls = r.behindProxies()
			}
			p := r.warmPoolOf(urls)
			scenario.UnlockDuringOutage(t, realServers{r}, p, func() { unreachable.begin(r) }, func() {
				unreachable.end(r)
				r.gone()
			})
		})
	}
}

func TestALostReplyToTheReleaseIsAskedAgain(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls)
		l := mustLock(t, p)
		r.owned(l, 5, nodeTimeout)
		for _, proxy := range proxies {
			proxy.DropReplies(1)
		}
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, l.Unlock(bg))
		eventually(t, nodeTimeout+slack, "no key", func() error { return none(r.keys()) })
	})
}

func TestUnlockRacingARenewalLeavesNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		workers, n, ttl := 20, 500, 40*time.Millisecond
		if r.Provider() == servers.Embedded { // its scripts take their time
			workers, n, ttl = 5, 100, 200*time.Millisecond
		}
		p := r.pool(redlock.WithTTL(ttl), redlock.WithRetry(time.Millisecond, 10*time.Millisecond))
		var wg sync.WaitGroup
		for w := range workers {
			wg.Go(func() {
				for i := range n {
					l, err := p.Lock(bg, fmt.Sprint("r", w))
					if err != nil {
						t.Error(err)
						return
					}
					var extend sync.WaitGroup
					if i%3 == 0 {
						extend.Go(func() { _ = l.Extend(bg) })
					}
					if i%20 == 0 { // to where the watchdog renews
						<-time.After(rand.N(ttl / 2))
					}
					_ = l.Unlock(bg) // so short a TTL may be over
					extend.Wait()
				}
			})
		}
		wg.Wait()
		t.Logf("%d renewals in %d locks", p.Stats().Renewed, p.Stats().Acquired)
		require.NotZero(t, p.Stats().Renewed)
		eventually(t, patience, "nothing is left to undo", func() error { // until then a late request may set a key again
			for _, node := range p.Stats().Nodes {
				if node.UndoPending > 0 {
					return fmt.Errorf("%s: %d", node.Node, node.UndoPending)
				}
			}
			return nil
		})
		r.gone()
		throughout(t, nodeTimeout, func() error { return none(r.keys()) })
	})
}

func TestUnlockWithADeadCtx(t *testing.T) { runScenario(t, scenario.UnlockWithCanceledContext) }

func TestAfterTheEnd(t *testing.T) { // Unlock twice, Extend and Unlock after the lock has expired
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.pool()
		l := mustLock(t, p)
		r.owned(l, 5, patience) // or a late acquire may set a key after all looked free
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, l.Unlock(bg))
		eventually(t, slack, "no key", func() error { return none(r.keys()) })
		before := p.Stats().Renewed + p.Stats().RenewalsFailed
		require.ErrorIs(t, l.Extend(bg), redlock.ErrUnlocked)
		require.Equal(t, before, p.Stats().Renewed+p.Stats().RenewalsFailed, "nothing was asked")
		require.Empty(t, r.keys())

		l = mustLock(t, p, redlock.WithLease(300*time.Millisecond))
		late := awaitLoss(t, l)
		assert.Less(timing.Sensitive(t), late, slack)
		require.ErrorIs(t, l.Unlock(bg), redlock.ErrLost)
		require.ErrorIs(t, l.Unlock(bg), redlock.ErrLost)
		require.ErrorIs(t, l.Extend(bg), redlock.ErrLost)
		require.Zero(t, l.Margin())
		scenario.RequireLost(t, l.Err(), redlock.LossLease)
	})
}

func TestAReplayedRequestGivesNobodyTheLock(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = 2 * time.Second
		tapes, urls := r.behindTapes()
		p, rival := r.warmPoolOf(urls, redlock.WithTTL(ttl)), r.warmPool(redlock.WithTTL(ttl))
		// replay sends again what was sent for a token, or only what may create a key, and returns the replies.
		replay := func(token string, creating bool) (replies []any) {
			for i, tape := range tapes {
				for _, call := range tape.of(token) {
					if creates(call) || !creating {
						reply, err := r.Server(i).Client().Do(bg, call...).Result()
						require.NoError(t, err)
						replies = append(replies, soleAnswer(reply))
					}
				}
			}
			require.GreaterOrEqual(t, len(replies), 5)
			return replies
		}

		// 1. The requests are repeated while the lock is held: nothing changes.
		l := mustLock(t, p)
		r.owned(l, 5, nodeTimeout)
		replay(l.Token(), true)
		require.Equal(t, 5, r.owners("lock:a", l.Token()))
		require.True(t, l.Valid())
		require.NoError(t, l.Unlock(bg))

		// 2. They are repeated while another client holds the lock: its keys stay.
		other := mustLock(t, rival)
		r.owned(other, 5, nodeTimeout)
		replay(l.Token(), false)
		require.Equal(t, 5, r.owners("lock:a", other.Token()))
		require.True(t, other.Valid())
		require.NoError(t, other.Unlock(bg))

		// 3. They are repeated in time on free nodes: the keys come back without an owner, and expire.
		l = mustLock(t, p)
		r.owned(l, 5, nodeTimeout)
		require.NoError(t, l.Unlock(bg))
		eventually(t, slack, "all are free", func() error { return none(r.keys()) })
		require.True(timing.Sensitive(t), slices.ContainsFunc(replay(l.Token(), true), granted))
		require.NotEmpty(t, r.keys())
		require.False(t, l.Valid())
		require.ErrorIs(t, l.Extend(bg), redlock.ErrUnlocked)
		eventually(t, ttl+slack, "what the replay revived has run out", func() error { return none(r.keys()) })

		// 4. They are repeated on free nodes after their last second: nothing is written.
		call := tapes[0].of(l.Token())[0]
		require.True(t, creates(call))
		eventually(t, patience, "its last second is over", func() error {
			return is(r.Server(0).Client().Time(bg).Val().Unix() > lastSecond(call)+1) // whatever the clocks differ
		})
		for _, reply := range replay(l.Token(), true) {
			require.Equal(t, int64(-1), reply)
		}
		require.Empty(t, r.keys())
		require.NoError(t, unlocked(rival.TryLock(bg, "a")))
	})
}

// Close waits for the releases of an Unlock that is under way.
func TestUnlockDuringCloseLeavesNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		for range 20 {
			p := r.pool()
			var locks []*redlock.Lock
			for i := range 50 {
				l := mustAcquire(t, p, fmt.Sprint("r", i))
				locks = append(locks, l)
			}
			var unlocking sync.WaitGroup
			for _, l := range locks {
				unlocking.Go(func() { _ = l.Unlock(bg) })
			}
			runtime.Gosched()
			_ = p.Close() // may return an error about an Unlock that asked once more
			unlocking.Wait()
			require.NoError(t, none(r.keys()))
		}
	})
}

// soleAnswer returns the answer in the script's reply to one request. If all went as asked, that reply is the server's time alone.
func soleAnswer(reply any) any {
	if micros, ok := reply.(int64); ok {
		return min(micros, 1)
	}
	return reply.([]any)[1]
}

func granted(answer any) bool {
	fence, _ := answer.(int64)
	return fence > 0
}
