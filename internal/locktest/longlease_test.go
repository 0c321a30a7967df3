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

const longLease = 2 * time.Minute

func TestALongLeaseLastsForItsTermAndExtendBeginsItAnew(t *testing.T) {
	forEachTaker(t, func(t *testing.T, ps Peers, take func(*Pool, ...LockOption) *Lock) {
		l := take(warmPool(t, ps, WithLogger(nil)), WithLease(longLease))
		over := time.Now().Add(longLease)
		requireExpiry(t, ps, over)
		ps[0].Reboot(false)
		time.Sleep(time.Minute)
		requireExpiry(t, ps, over)

		require.NoError(t, l.Extend(bg))
		over = time.Now().Add(longLease)
		requireExpiry(t, ps, over)
		time.Sleep(longLease - time.Millisecond)
		require.NoError(t, l.Context().Err())
		time.Sleep(time.Millisecond)
		synctest.Wait()
		scenario.RequireLost(t, context.Cause(l.Context()), LossLease)
		require.Zero(t, leftovers(ps))
	})
}

func TestALongLeaseIsTrustedForATTLOnly(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, warmPool(t, ps, WithLogger(nil), WithLease(longLease)))
		synctest.Wait()
		ps.fail("renew", "ERR out of reach")
		ps.each(func(x *peer.Faulty) { x.Reboot(false) })
		mustLock(t, testPool(t, ps, WithLogger(nil)))
		require.False(t, l.Valid(), "two owners")
	})
}

func TestALongLeaseThatIsLostToSilenceKeepsItsKeysUntilUnlock(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, warmPool(t, ps, WithLogger(nil)), WithLease(longLease))
		over := time.Now().Add(longLease)
		synctest.Wait()
		ps.refuse()
		time.Sleep(defaultTTL)
		scenario.RequireLost(t, l.Err(), LossSilence)
		ps.accept()
		time.Sleep(10 * time.Second)
		requireExpiry(t, ps, over)
		scenario.RequireLost(t, l.Unlock(bg), LossSilence)
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestAFailedExtendDoesNotProlongALongLease(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, warmPool(t, ps, WithLogger(nil)), WithLease(time.Minute))
		time.Sleep(5 * time.Second)
		ps[1:].refuse()
		require.ErrorIs(t, l.Extend(bg), ErrNotExtended)
		ps.accept()
		time.Sleep(55 * time.Second)
		scenario.RequireLost(t, l.Err(), LossLease)
	})
}

func TestAnAcquireForALongLeaseUsesTheTTL(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLogger(nil))
		ps.fail("renew", "ERR not now")
		mustLock(t, p, WithLease(longLease))
		began := time.Now()
		requireExpiry(t, ps, began.Add(defaultTTL))
		ps.fail("renew", "")
		time.Sleep(time.Second)
		requireExpiry(t, ps, began.Add(longLease))
	})
}

func TestALongKeyIsUndoneOnANodeThatReturnsAfterATTL(t *testing.T) {
	forEachTaker(t, func(t *testing.T, ps Peers, take func(*Pool, ...LockOption) *Lock) {
		l := take(warmPool(t, ps, WithLogger(nil), WithTTL(time.Second)), WithLease(time.Hour))
		synctest.Wait()
		ps[0].Refuse()
		require.NoError(t, l.Unlock(bg))
		time.Sleep(10 * time.Second)
		ps[0].Accept()
		time.Sleep(5 * time.Second)
		require.Zero(t, leftovers(ps), "a long key stays")
	})
}

func TestAHandoffCutsALongLeaseToATTLAndEndsWithIt(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, WithLease(longLease))
		handOff := func(l *Lock) string {
			handoff, err := l.Handoff(bg, time.Hour)
			require.NoError(t, err)
			requireExpiry(t, ps, time.Now().Add(defaultTTL))
			return handoff
		}
		l, err := p.Adopt(bg, handOff(mustLock(t, p)))
		require.NoError(t, err)
		requireExpiry(t, ps, time.Now().Add(longLease))
		handoff := handOff(l)
		time.Sleep(longLease + time.Second)
		_, err = p.Adopt(bg, handoff)
		require.ErrorIs(t, err, ErrHandoffSpent)
	})
}

func TestUnlockCutsALongLeaseToItsMinimumHold(t *testing.T) {
	forEachTaker(t, func(t *testing.T, ps Peers, take func(*Pool, ...LockOption) *Lock) {
		require.NoError(t, take(warmPool(t, ps), WithLease(longest), WithMinHold(time.Minute)).Unlock(bg))
		requireExpiry(t, ps, time.Now().Add(time.Minute))
	})
}

func TestARevokedLongKeyIsReleasedWhereTheMarkIsMissing(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, warmPool(t, ps, WithLogger(nil)), WithLease(time.Hour))
		synctest.Wait()
		revokeOn(ps[:2], l, "a")
		time.Sleep(guard)
		scenario.RequireLost(t, l.Err(), LossRevoked)
		require.Zero(t, leftovers(ps[2:]))
	})
}

func TestALongLeaseThatIsLostInItsSecondRoundIsNotReturned(t *testing.T) {
	inBubbles(t, map[string]error{"Lock": nil, "TryLock": ErrNoQuorum, "Adopt": ErrHandoffSpent}, func(t *testing.T, name string, want error) {
		ps := NewPeers(t, 3)
		p := warmPool(t, ps, WithLogger(nil), WithLease(longLease))
		call, arg := p.Lock, "a"
		switch name {
		case "TryLock":
			call = p.TryLock
		case "Adopt":
			handoff, err := mustLock(t, p).Handoff(bg, time.Minute)
			require.NoError(t, err)
			call, arg = p.Adopt, handoff
		}
		synctest.Wait()
		before := ps[0].Owner("lock:a")
		ps.delay(10 * time.Millisecond)
		go func() { // between the two rounds
			for i := 0; i < 1000 && ps[0].Owner("lock:a") == before; i++ {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(time.Millisecond)
			ps.del("lock:a")
		}()
		l, err := call(bg, arg)
		require.ErrorIs(t, err, want)
		require.NotErrorIs(t, err, ErrLost)
		if err == nil {
			require.NoError(t, l.Unlock(bg))
		}
		time.Sleep(time.Second)
		require.EqualValues(t, 1, p.Stats().Lost)
		require.Zero(t, leftovers(ps))
	})
}
