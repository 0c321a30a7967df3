package locking

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestALostReplyCountsAsOurs(t *testing.T) {
	r := NewRig(t)
	proxies, urls := r.BehindProxies()
	p := r.WarmPoolOf(urls)
	dropReplies := func() {
		for _, proxy := range proxies {
			proxy.DropReplies(1)
		}
	}
	dropReplies()
	l, err := p.TryLock(bg, "a")
	require.NoError(t, err)
	r.AwaitOwners(l, 5)
	reconnects := uint64(0)
	for _, n := range p.Stats().Nodes {
		reconnects += n.Reconnects
	}
	require.GreaterOrEqual(t, reconnects, uint64(3), "the replies were lost")

	dropReplies() // the release is asked again, too
	require.NoError(t, l.Unlock(bg))
	require.NoError(t, l.Unlock(bg))
	r.Released()
}

func TestARequestThatLandsLateIsUndone(t *testing.T) {
	r := NewRig(t, Timed)
	proxies, urls := r.BehindProxies()
	p := r.WarmPoolOf(urls)
	for _, i := range Majority {
		proxies[i].Freeze()
	}
	RequireNoQuorum(t, p, "a")
	before := sets(r, 0)
	for _, i := range Majority {
		require.NotZero(t, proxies[i].Pending(), "it is on its way")
		proxies[i].Thaw()
	}
	if r.Provider() != servers.Embedded {
		Until(t, "it landed", func() bool { return sets(r, 0) > before })
	}
	r.Gone()
}

// sets counts the SET commands that a server has executed, in scripts too.
func sets(r *Rig, i int) (n int) {
	stats := Info(r.Server(i).Client(), "commandstats", "cmdstat_set")
	_, _ = fmt.Sscanf(stats, "calls=%d", &n) // there is no such line before the first call
	return n
}

func TestARequestThatLandsAfterItsSecondWritesNothing(t *testing.T) {
	r := NewRig(t)
	proxies, urls := r.BehindProxies()
	p := r.WarmPoolOf(urls, redlock.WithNodeTimeout(NodeTimeout))
	for _, proxy := range proxies {
		proxy.Freeze()
	}
	RequireNoQuorum(t, p, "a")
	require.Error(t, p.Close(), "nobody is left to undo anything")

	// The last second is the one in which the node timeout ends, plus one.
	latest := r.Server(0).Client().Time(bg).Val().Unix() + 2
	for _, c := range r.Clients() {
		Until(t, "its clock is past it", func() bool { return c.Time(bg).Val().Unix() > latest })
	}
	for _, proxy := range proxies {
		require.NotZero(t, proxy.Pending())
		proxy.Thaw()
		Until(t, "it has landed", func() bool { return proxy.Pending() == 0 })
	}
	Throughout(t, NodeTimeout, r.NoKeys)
}

func TestUnlockRacingARenewalLeavesNothing(t *testing.T) {
	r := NewRig(t, Timed)
	workers, n, ttl := 20, 500, 40*time.Millisecond
	if r.Provider() == servers.Embedded { // its scripts take their time
		workers, n, ttl = 5, 100, 200*time.Millisecond
	}
	p := r.Pool(redlock.WithTTL(ttl), redlock.WithRetry(time.Millisecond, 10*time.Millisecond))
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
	for _, i := range All { // until then a late request may set a key again
		Until(t, "nothing is left to undo", func() bool { return p.Stats().Nodes[i].UndoPending == 0 })
	}
	r.Gone()
	Throughout(t, NodeTimeout, r.NoKeys)
}

func TestAReplayedRequestGivesNobodyTheLock(t *testing.T) {
	r := NewRig(t, Timed)
	const ttl = 2 * time.Second
	tapes, urls := behindTapes(t, r)
	p, rival := r.WarmPoolOf(urls, redlock.WithTTL(ttl)), r.WarmPool(redlock.WithTTL(ttl))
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
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	replay(l.Token(), true)
	require.Equal(t, 5, r.Owners("lock:a", l.Token()))
	require.True(t, l.Valid())
	require.NoError(t, l.Unlock(bg))

	// 2. They are repeated while another client holds the lock: its keys stay.
	other := MustLock(t, rival)
	r.AwaitOwners(other, 5)
	replay(l.Token(), false)
	require.Equal(t, 5, r.Owners("lock:a", other.Token()))
	require.True(t, other.Valid())
	require.NoError(t, other.Unlock(bg))

	// 3. They are repeated in time on free nodes: the keys come back without an owner, and expire.
	l = MustLock(t, p)
	r.AwaitOwners(l, 5)
	require.NoError(t, l.Unlock(bg))
	r.Released()
	require.True(timing.Sensitive(t), slices.ContainsFunc(replay(l.Token(), true), granted))
	require.Error(t, r.NoKeys())
	require.False(t, l.Valid())
	require.ErrorIs(t, l.Extend(bg), redlock.ErrUnlocked)
	Soon(t, ttl+Slack, "what the replay revived has run out", r.NoKeys)

	// 4. They are repeated on free nodes after their last second: nothing is written.
	call := tapes[0].of(l.Token())[0]
	require.True(t, creates(call))
	Eventually(t, "its last second is over", func() error {
		return Is(r.Server(0).Client().Time(bg).Val().Unix() > lastSecond(call)+1) // whatever the clocks differ
	})
	for _, reply := range replay(l.Token(), true) {
		require.Equal(t, int64(-1), reply)
	}
	require.NoError(t, r.NoKeys())
	require.NoError(t, Unlocked(rival.TryLock(bg, "a")))
}

// Close waits for the releases of an Unlock that is under way.
func TestUnlockDuringCloseLeavesNothing(t *testing.T) {
	r := NewRig(t, Slow)
	for range 20 {
		p := r.Pool()
		var locks []*redlock.Lock
		for i := range 50 {
			locks = append(locks, MustAcquire(t, p, fmt.Sprint("r", i)))
		}
		var unlocking sync.WaitGroup
		for _, l := range locks {
			unlocking.Go(func() { _ = l.Unlock(bg) })
		}
		runtime.Gosched()
		_ = p.Close() // may return an error about an Unlock that asked once more
		unlocking.Wait()
		require.NoError(t, r.NoKeys())
	}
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
