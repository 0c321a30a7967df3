package locktest

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// failReleases makes the holder's release fail on all nodes, and returns the follower's lock.
func (c *chain) failReleases(holder *Lock, follower *link) *Lock {
	c.ps.fail("release", "ERR not now")
	require.ErrorIs(c.t, holder.Unlock(bg), ErrNotReleased)
	time.Sleep(5 * followTrip) // the first repetition follows at once
	c.ps.fail("release", "")
	return follower.await(c.t)
}

func TestARepeatedReleaseStillPassesTheKeysOn(t *testing.T) {
	inBubbles(t, map[string]func(*Lock) error{
		"by the pool":     func(*Lock) error { time.Sleep(time.Second); return nil },
		"by a new Unlock": func(l *Lock) error { return l.Unlock(bg) },
	}, func(t *testing.T, _ string, repeat func(*Lock) error) {
		c := newChain(t, NewPeers(t, 3))
		holder, follower := c.pair()
		l := c.failReleases(holder, follower)
		require.NoError(t, repeat(holder))
		synctest.Wait()
		require.Equal(t, 3, owners(c.ps, "lock:a", l.Token()), "the follower's keys are gone")
		requireHeld(t, c.other, "a")
		c.finish(l)
	})
}

func TestAReleaseThatIsRepeatedAfterTheFollowersFreesTheKeys(t *testing.T) {
	for _, holds := range []time.Duration{0, 2 * time.Second} {
		runOnPeers(t, holds.String(), 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			l := c.failReleases(c.pair())
			ps.fail("release", "ERR not now")
			time.Sleep(holds)
			ps.fail("release", "")
			c.finish(l)
		})
	}
}

func TestAFollowerOutlastsAReleaseThatKeepsFailing(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		l := c.failReleases(c.pair())
		ps.fail("release", "ERR not now")
		require.ErrorIs(t, l.Extend(bg), ErrNotExtended, "the holder's token is taken for a loss")
		ps.fail("release", "")
		time.Sleep(time.Second)
		require.NoError(t, l.Extend(bg))
		ps.setFor("lock:a", "another", time.Second)
		require.ErrorIs(t, l.Extend(bg), ErrLost)
		require.ErrorIs(t, l.Unlock(bg), ErrLost)
	})
}

func TestAFollowersUnlockShowsItsLoss(t *testing.T) {
	inBubbles(t, waysToLoseALock, func(t *testing.T, _ string, lose func(Peers, *Lock, string)) {
		c := newChain(t, NewPeers(t, 3))
		holder, follower := c.pair()
		follower.after(t, holder)
		synctest.Wait()
		lose(c.ps, follower.lock, "a")
		require.ErrorIs(t, follower.lock.Unlock(bg), ErrLost)
	})
}
