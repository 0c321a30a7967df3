package locktest

import (
	"context"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// forEachUnlock runs a test on five peers, each further away than the one before, for each request
// that Unlock may send. All of them must find the same losses.
func forEachUnlock(t *testing.T, f func(t *testing.T, ps Peers, l *Lock)) {
	type ending struct {
		opts []LockOption
		work error
	}
	inBubbles(t, map[string]ending{
		"a release":        {},
		"a minimum hold":   {opts: []LockOption{WithMinHold(time.Hour)}},
		"interrupted work": {work: context.Canceled},
	}, func(t *testing.T, _ string, e ending) {
		ps := NewPeers(t, 5)
		l := mustLock(t, warmPool(t, ps, WithLogger(nil)), e.opts...)
		time.Sleep(time.Second)
		require.Equal(t, e.work, l.Do(func(context.Context) error { return e.work }))
		ps.stagger(10*time.Millisecond, 10*time.Millisecond)
		f(t, ps, l)
	})
}

// A renewal has set the keys again on two nodes, which then complete a majority for Unlock. The
// answer that shows the loss is still under way.
func TestUnlockWaitsForTheRestOfARenewalThatHasRefilled(t *testing.T) {
	forEachUnlock(t, func(t *testing.T, ps Peers, l *Lock) {
		ps[4:].delay(200 * time.Millisecond)
		deleteOn(ps[2:], l, "a")
		go func() { _ = l.Extend(bg) }()
		time.Sleep(50 * time.Millisecond)
		scenario.RequireLost(t, l.Unlock(bg), LossTaken)
	})
}

// Neither the renewal nor Unlock finds the key missing on a majority, but together they do.
func TestUnlockAddsTheRefillsOfAFailedRenewalToItsOwnEvidence(t *testing.T) {
	forEachUnlock(t, func(t *testing.T, ps Peers, l *Lock) {
		deleteOn(ps[2:], l, "a")
		ps[4:].fail("lock", "BUSY Redis is busy running a script")
		require.Error(t, l.Extend(bg))
		time.Sleep(20 * time.Millisecond)
		ps[4].Do(func() { clear(ps[4].Errs) })
		scenario.RequireLost(t, l.Unlock(bg), LossTaken)
	})
}

func TestUnlockIgnoresRefillsThatAMajorityHasOutvoted(t *testing.T) {
	forEachUnlock(t, func(t *testing.T, ps Peers, l *Lock) {
		deleteOn(ps[1:3], l, "a")
		require.NoError(t, l.Extend(bg))
		deleteOn(ps[:1], l, "a")
		require.NoError(t, l.Unlock(bg), "they lacked the key one after the other")
	})
}

func TestUnlockWaitsForNoFrozenNodeOnceAMajorityHadTheKey(t *testing.T) {
	forEachUnlock(t, func(t *testing.T, ps Peers, l *Lock) {
		deleteOn(ps[:1], l, "a")
		ps[4:].freeze()
		began := time.Now()
		require.NoError(t, l.Unlock(bg))
		require.Less(t, time.Since(began), 50*time.Millisecond, "the frozen node sets the pace")
	})
}
