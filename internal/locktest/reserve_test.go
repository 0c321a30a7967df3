package locktest

import (
	"math"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

const fencesPerSecond = 1_000_000

func TestLaterOwnersGetFencesAboveAReservedOne(t *testing.T) {
	inBubbles(t, map[string]func(*Pool) (*Lock, error){
		"writer":     func(p *Pool) (*Lock, error) { return p.Lock(bg, "b") },
		"reader":     func(p *Pool) (*Lock, error) { return p.RLock(bg, "b") },
		"multi":      func(p *Pool) (*Lock, error) { return p.MultiLock(bg, []string{"a", "b"}) },
		"long lease": func(p *Pool) (*Lock, error) { return p.Lock(bg, "b", WithLease(time.Hour)) },
	}, func(t *testing.T, _ string, take func(*Pool) (*Lock, error)) {
		ps := NewPeers(t, 3)
		p := warmPool(t, ps)
		ps[0].Refuse()
		l, err := take(p)
		require.NoError(t, err)
		reserved := l.Fence() + 14*fencesPerSecond
		require.NoError(t, l.ReserveFence(bg, reserved))
		require.NoError(t, l.Extend(bg))
		require.NoError(t, l.Unlock(bg))
		ps[0].Accept()
		ps[1].Refuse()
		require.Greater(t, mustAcquire(t, testPool(t, ps), "b").Fence(), reserved)
	})
}

func TestReserveFenceNeedsAMajorityAndAHeldLock(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, warmPool(t, ps))
		ps[1:].refuse()
		require.NoError(t, l.ReserveFence(bg, l.Fence()), "the nodes carry it already")
		require.ErrorIs(t, l.ReserveFence(bg, l.Fence()+1), ErrNotExtended)
		<-l.Lost()
		require.ErrorIs(t, l.ReserveFence(bg, l.Fence()), ErrLost)
	})
}

func TestReserveFenceRefusesAFenceFarAheadOfTheClocks(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		l := mustLock(t, p)
		require.ErrorContains(t, l.ReserveFence(bg, l.Fence()+16*fencesPerSecond), "16s ahead of the nodes' clocks, at most 15s")
		require.ErrorContains(t, l.ReserveFence(bg, math.MaxUint64), "ahead of the nodes' clocks")
		require.NoError(t, l.Unlock(bg))
		require.Less(t, mustLock(t, p).Fence(), l.Fence()+fencesPerSecond)
	})
}

// After a loss of data, fences may begin again at the earlier clock.
func TestReserveFenceIsLimitedByTheEarlierOfTwoClocks(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		ps[:1].step(-1500 * time.Millisecond)
		ps[2:].refuse()
		l := mustLock(t, testPool(t, ps))
		require.ErrorContains(t, l.ReserveFence(bg, l.Fence()+16*fencesPerSecond), "16s ahead")
	})
}

func TestReserveFenceDoesNotProlongALease(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		l := mustLock(t, warmPool(t, ps), WithLease(10*time.Second))
		until := l.ValidUntil()
		time.Sleep(5 * time.Second)
		require.NoError(t, l.ReserveFence(bg, l.Fence()+1))
		require.Equal(t, until, l.ValidUntil())
	})
}

func TestReserveFenceDoesNotProlongTheKeysOfALease(t *testing.T) {
	inBubbles(t, map[string]func(*Pool) (*Lock, error){
		"writer": func(p *Pool) (*Lock, error) { return p.Lock(bg, "b", WithLease(10*time.Second)) },
		"reader": func(p *Pool) (*Lock, error) { return p.RLock(bg, "b", WithLease(10*time.Second)) },
	}, func(t *testing.T, _ string, take func(*Pool) (*Lock, error)) {
		ps := NewPeers(t, 3)
		holder, rival := warmPool(t, ps), warmPool(t, ps)
		l, err := take(holder)
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		reserved := l.Fence() + 14*fencesPerSecond
		require.NoError(t, l.ReserveFence(bg, reserved))
		time.Sleep(time.Until(l.ValidUntil()) - time.Millisecond)
		_, err = rival.TryLock(bg, "b")
		require.ErrorIs(t, err, ErrHeld)
		for _, x := range ps {
			x.Refuse() // the holder cannot release
		}
		time.Sleep(time.Second / 2)
		require.ErrorContains(t, holder.Close(), "unconfirmed")
		for _, x := range ps {
			x.Accept()
		}
		next, err := testPool(t, ps).TryLock(bg, "b")
		require.NoError(t, err)
		require.Greater(t, next.Fence(), reserved)
	})
}
