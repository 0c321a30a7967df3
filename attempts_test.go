package redlock

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/peer"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// With one token, the late undo of a failed attempt would remove what the next attempt was granted.
func TestEachAttemptHasANewToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		var tokens []string
		ps[0].Voted = func(token string, _ []string, _ time.Duration, _ uint64) { tokens = append(tokens, token) }
		for _, x := range ps[1:] {
			x.Delay = time.Millisecond
			x.Keys["lock:a"] = peer.Value{S: "another's", Expires: time.Now().Add(time.Second)}
		}
		mustLock(t, testPool(t, ps))
		ps[0].Do(func() {
			require.Greater(t, len(tokens), 1)
			require.Len(t, slices.Compact(slices.Sorted(slices.Values(tokens))), len(tokens), "a token was reused")
		})
	})
}

func TestAnAcquireStillQueuedAtUnlockIsDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := testPool(t, ps)
		warmOthers(t, p)
		ps[2].Do(func() { ps[2].Delay = 100 * time.Millisecond })
		_, err := p.Lock(bg, "b") // keeps the slow node busy
		require.NoError(t, err)
		synctest.Wait()
		lockAndUnlock(t, p, "a")
		time.Sleep(time.Second)
		require.Empty(t, ps[2].Owner("lock:a"), "written after Unlock")
	})
}

func TestUnlockAdmitsExactlyOneWaitingWriter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := testPool(t, newPeers(t, 3))
		l := mustLock(t, p)
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		const writers = 3
		admitted := make(chan *Lock, writers)
		for range writers {
			go func() {
				if next, err := p.Lock(ctx, "a"); err == nil {
					admitted <- next
				}
			}()
		}
		inLine(t, p, writers)
		for range writers {
			require.NoError(t, l.Unlock(bg))
			synctest.Wait()
			require.NotEmpty(t, admitted, "nobody was woken")
			require.Len(t, admitted, 1, "two writers hold the lock")
			l = <-admitted
		}
	})
}

// Once an offer has expired, any call could take the key out of order.
func TestAFairMultiLockPassesOnAnOfferThatItCannotUse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 1)
		slowly(ps)
		holder, several, next := testPool(t, ps), testPool(t, ps), testPool(t, ps)
		a := mustLock(t, holder)
		_, err := holder.Lock(bg, "b")
		require.NoError(t, err)
		go func() { _, _ = several.MultiLock(t.Context(), []string{"a", "b"}, WithFair()) }()
		time.Sleep(100 * time.Millisecond)
		ended := make(chan error, 1)
		go func() { _, err := next.Lock(t.Context(), "a", WithFair()); ended <- err }()
		time.Sleep(time.Second)
		require.NoError(t, a.Unlock(bg))
		time.Sleep(protocol.OfferLasts * 3 / 4)
		require.NotEmpty(t, ended, "the offer was not passed on")
		require.NoError(t, <-ended)
	})
}
