package locktest

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestACallThatWouldWaitForItselfFailsAtOnce(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		err := p.Do(bg, "a", func(ctx context.Context) error {
			synctest.Wait()
			asked, began := commands(ps), time.Now()
			_, err := p.Lock(ctx, "a")
			require.ErrorIs(t, err, ErrWithin)
			require.NotErrorIs(t, err, ErrHeld, "a job would be skipped")
			require.ErrorContains(t, err, "WithNested")
			require.ErrorIs(t, p.Do(FromContext(ctx).Context(), "a", nil), ErrWithin, "the lock's own ctx")
			_, err = p.TryMultiLock(ctx, []string{"a", "b"}, WithNested())
			require.ErrorIs(t, err, ErrWithin)
			require.ErrorContains(t, err, "with one call")
			require.Zero(t, time.Since(began))
			require.Equal(t, asked, commands(ps))

			// The lock that is further out counts as well.
			return p.Do(ctx, "b", func(ctx context.Context) error {
				require.Equal(t, []string{"b"}, FromContext(ctx).Resources())
				_, err := p.TryLock(ctx, "a")
				return err
			})
		})
		require.ErrorContains(t, err, "wait for itself")
		require.NotErrorIs(t, err, ErrWithin, "that would say that no work was done")
		require.NotErrorIs(t, err, ErrHeld)
		require.Nil(t, FromContext(bg))
	})
}

func TestANestedCallSharesTheLock(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p, rival := testPool(t, ps, WithTTL(time.Second)), testPool(t, ps)
		outer, err := p.MultiLock(bg, []string{"a", "b"})
		require.NoError(t, err)
		synctest.Wait()
		asked := counts(ps, "lock")
		inner, err := p.Lock(outer.Context(), "b", WithNested())
		require.NoError(t, err)
		require.Equal(t, asked, counts(ps, "lock"), "nobody is asked")
		require.Equal(t, outer.Token(), inner.Token())
		require.Equal(t, outer.Fence(), inner.Fence())
		require.Equal(t, outer.ValidUntil(), inner.ValidUntil())

		// The outer one goes first: what it began goes on.
		require.NoError(t, outer.Unlock(bg))
		require.ErrorIs(t, outer.Err(), ErrUnlocked)
		require.ErrorIs(t, context.Cause(outer.Context()), ErrUnlocked)
		require.ErrorIs(t, outer.Extend(bg), ErrUnlocked)
		require.False(t, outer.Valid())
		require.False(t, outer.ValidUntil().After(time.Now()))
		require.True(t, inner.Valid())
		require.NoError(t, inner.Context().Err())
		time.Sleep(5 * time.Second)
		_, err = rival.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrHeld, "it is renewed for the handle that is left")
		require.NoError(t, outer.Unlock(bg), "again")
		require.True(t, inner.Valid())

		require.NoError(t, inner.Unlock(bg))
		lockAndUnlock(t, rival, "a")
		require.Equal(t, uint64(1), p.Stats().Released)
	})
}

func TestALossEndsAllNestedHandles(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithTTL(time.Second), WithNested())
		outer := mustLock(t, p)
		ended, err := p.Lock(outer.Context(), "a")
		require.NoError(t, err)
		require.NoError(t, ended.Unlock(bg))
		inner, err := p.Lock(outer.Context(), "a")
		require.NoError(t, err)
		ps[:3].refuse()
		<-outer.Lost()
		<-inner.Lost()
		scenario.RequireLost(t, inner.Unlock(bg), LossSilence)
		scenario.RequireLost(t, context.Cause(outer.Context()), LossSilence)
		require.NoError(t, ended.Unlock(bg), "it was given back before")
		require.ErrorIs(t, ended.Err(), ErrUnlocked)
		select {
		case <-ended.Lost():
			t.Fatal("an unlocked handle is not lost")
		default:
		}
	})
}

func TestALockThatHasEndedIsNoLockOfItsCtx(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := testPool(t, NewPeers(t, 5))
		l := mustLock(t, p)
		ctx := l.Context()
		require.NoError(t, l.Unlock(bg))
		for _, opts := range [][]LockOption{nil, {WithNested()}} {
			again, err := p.Lock(context.WithoutCancel(ctx), "a", opts...)
			require.NoError(t, err)
			require.Greater(t, again.Fence(), l.Fence())
			require.NoError(t, again.Unlock(bg))
		}
	})
}

func TestWorkOutsideWaitsForItsOwnTurn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := testPool(t, NewPeers(t, 5))
		l := mustLock(t, p)
		ctx, cancel := context.WithTimeout(l.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := p.Lock(Outside(ctx), "a", WithNested())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, ErrHeld)
		require.False(t, errors.Is(err, ErrWithin))
		require.Equal(t, time.Second, time.Since(began))
		require.Nil(t, FromContext(Outside(ctx)))
	})
}
