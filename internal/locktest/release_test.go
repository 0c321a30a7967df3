package locktest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestUnlockFindsALossSinceTheLastRenewal(t *testing.T) {
	inBubbles(t, waysToLose, func(t *testing.T, why LossReason, lose func(Peers, *Lock, string)) {
		for _, take := range []func(p *Pool) (*Lock, error){
			func(p *Pool) (*Lock, error) { return p.Lock(bg, "a") },
			func(p *Pool) (*Lock, error) { return p.Lock(bg, "a", WithLease(time.Minute/2)) },
			func(p *Pool) (*Lock, error) { return p.RLock(bg, "a") },
			func(p *Pool) (*Lock, error) { return p.MultiLock(bg, []string{"0", "a", "b"}) },
		} {
			for _, n := range []int{1, 3, 4, 5} {
				ps := NewPeers(t, n)
				p := testPool(t, ps, WithLogger(nil))
				l, err := take(p)
				require.NoError(t, err)
				time.Sleep(time.Second)
				lose(ps[:(n+1)/2], l, "a")
				ps[:1].delay(100 * time.Millisecond) // the answer that decides comes last
				other := resultOf(t, func() error { return l.Unlock(bg) })
				scenario.RequireLost(t, l.Unlock(bg), why)
				scenario.RequireLost(t, <-other, why)
				require.EqualValues(t, 1, p.Stats().Lost)
				require.Zero(t, p.Stats().Released)
				require.Equal(t, 1, ps[0].Count("release"))
				require.NoError(t, p.Close())
			}
		}
	})
}

func TestDoTellsThatARivalHadTheLock(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, rival := testPool(t, ps, WithLogger(nil)), testPool(t, ps)
		// This node denies the lock, so it gets no release.
		ps[2].Do(func() { ps[2].Keys["lock:a"] = peer.Value{S: "another's"} })
		scenario.RequireLost(t, p.Do(bg, "a", func(context.Context) error {
			time.Sleep(time.Second)
			deleteOn(ps[1:], nil, "a")
			return unlocked(rival.TryLock(bg, "a"))
		}), LossTaken)
	})
}

func TestUnlockReportsNoLossWithoutProof(t *testing.T) {
	inBubbles(t, map[string]func(ps Peers, l *Lock){
		"a minority lacks the key": func(ps Peers, l *Lock) { deleteOn(ps[:1], l, "a") },
		"the nodes have no vote":   func(ps Peers, _ *Lock) { ps[0].Flush(); ps[1].Flush() },
		"the releases are resent": func(ps Peers, _ *Lock) {
			ps.dropReply("release")
		},
		"the keys expire on the way": func(ps Peers, l *Lock) {
			time.Sleep(time.Until(l.ValidUntil()) - time.Millisecond)
			ps.delay(100 * time.Millisecond)
		},
		"the node that could tell hangs": func(ps Peers, l *Lock) { deleteOn(ps[:1], l, "a"); ps[1].Freeze() },
	}, func(t *testing.T, _ string, fault func(Peers, *Lock)) {
		ps := NewPeers(t, 3)
		l := mustLock(t, testPool(t, ps, WithLogger(nil)), WithLease(2*time.Second))
		time.Sleep(time.Second)
		fault(ps, l)
		began := time.Now()
		other := resultOf(t, func() error { return l.Unlock(bg) })
		require.NoError(t, l.Unlock(bg), "a loss without proof")
		require.NoError(t, <-other)
		require.Less(t, time.Since(began), defaultNodeTimeout+50*time.Millisecond)
	})
}

func TestASlowMinorityDelaysNoUnlock(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[:2].delay(200 * time.Millisecond)
		for _, hold := range []time.Duration{time.Second, 0, 0, 100 * time.Millisecond} {
			l := mustLock(t, p)
			time.Sleep(hold)
			began := time.Now()
			require.NoError(t, l.Unlock(bg))
			require.Zero(t, time.Since(began))
		}
	})
}

// A renewal sets missing keys again, so whatever follows it finds nothing wrong.
func TestARenewalThatNobodyAwaitsHidesNoLoss(t *testing.T) {
	inBubbles(t, map[string]time.Duration{"answered before Unlock": time.Second, "under way at Unlock": 0}, func(t *testing.T, _ string, pause time.Duration) {
		ps := NewPeers(t, 3)
		l := mustLock(t, testPool(t, ps, WithLogger(nil)))
		time.Sleep(time.Second)
		synctest.Wait() // no node is busy reading its clock, so the renewal leaves for all
		deleteOn(ps[:2], l, "a")
		ps[:1].delay(50 * time.Millisecond)
		ctx := timeout(t, time.Millisecond)
		require.ErrorIs(t, l.Extend(ctx), ErrNotExtended)
		time.Sleep(pause)
		require.Equal(t, pause == 0, l.Valid())
		scenario.RequireLost(t, l.Unlock(bg), LossTaken)
	})
}

func TestUnlockCountsWhatAFailedRenewalRefilled(t *testing.T) {
	inBubbles(t, map[string]bool{"the renewal failed": false, "a majority confirmed it": true}, func(t *testing.T, _ string, confirmed bool) {
		ps := NewPeers(t, 3)
		l := mustLock(t, testPool(t, ps, WithLogger(nil)))
		time.Sleep(time.Second)
		deleteOn(ps[1:2], l, "a")
		if !confirmed {
			ps[0].Do(func() { ps[0].Errs["lock"] = "BUSY Redis is busy running a script" })
		}
		require.Equal(t, confirmed, l.Extend(bg) == nil)
		synctest.Wait()
		ps[0].Do(func() { clear(ps[0].Errs) })
		deleteOn(ps[:1], l, "a")
		if confirmed {
			require.NoError(t, l.Unlock(bg), "they lacked it one after the other")
		} else {
			scenario.RequireLost(t, l.Unlock(bg), LossTaken)
		}
	})
}

// One node has the mark and one lacks the key. The third answers last.
func TestALossIsARevocationOnlyIfRivalsStayOut(t *testing.T) {
	inBubbles(t, waysToLose, func(t *testing.T, why LossReason, lose func(Peers, *Lock, string)) {
		ps := NewPeers(t, 3)
		l := mustLock(t, testPool(t, ps, WithLogger(nil)))
		time.Sleep(time.Second)
		revokeOn(ps[:1], l, "a")
		deleteOn(ps[1:2], l, "a")
		lose(ps[2:], l, "a")
		ps[2:].delay(50 * time.Millisecond)
		<-l.Lost()
		scenario.RequireLost(t, l.Err(), why)
	})
}

// While node 0 connects, the renewal that stores the lease overtakes the acquire, which is then
// denied because a writer waits.
func TestAReaderIsReleasedWhereItsAcquireWasDeniedAfterItsRenewal(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		writer, z := warmPool(t, ps), newZone(ps)
		z.point(0, delayed(100*time.Millisecond, ps[0].Dial))
		first := mustRLock(t, warmPool(t, ps), "a")
		l, err := z.pool(t).TryRLock(bg, "a", WithLease(time.Hour))
		require.NoError(t, err)
		written := resultOf(t, func() error { return unlocked(lockWithin(writer, time.Minute)) })
		time.Sleep(150 * time.Millisecond)
		require.Contains(t, ps[0].Tokens("lock:a"), l.Token())
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, first.Unlock(bg))
		require.NoError(t, <-written)
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps), "the reader's key stays")
	})
}

// The node drops acquires whose locks have ended, and so needs no release for them.
func TestReleasesDoNotPileUpBeforeASlowNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[0].Do(func() { ps[0].Work = time.Millisecond })
		for range 1000 {
			lockAndUnlock(t, p, "a")
			time.Sleep(200 * time.Microsecond)
		}
		queued := p.Stats().Nodes[0].Queued
		time.Sleep(time.Second) // until the server has done its work
		require.Less(t, queued, 100, "its queue grows")
	})
}
