package locking

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestAReplayedRequestGivesNobodyTheLock(t *testing.T) {
	r := NewRig(t, Timed)
	const ttl = 2 * time.Second
	tapes, urls := behindTapes(t, r)
	p, rival := r.WarmPoolOf(urls, redlock.WithTTL(ttl)), r.WarmPool(redlock.WithTTL(ttl))
	// replay sends again what was sent for a token, or only what may create a key, and returns the
	// replies.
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
		// The second is then over however the clocks differ.
		return Is(r.Server(0).Client().Time(bg).Val().Unix() > lastSecond(call)+1)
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
		for _, l := range locks {
			<-l.Context().Done() // Close leaves the keys of a lock whose Unlock has not begun
		}
		_ = p.Close() // may return an error about an Unlock that asked once more
		unlocking.Wait()
		require.NoError(t, r.NoKeys())
	}
}

// soleAnswer returns the answer in the script's reply to one request. If all went as asked, that
// reply is the server's time alone.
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
