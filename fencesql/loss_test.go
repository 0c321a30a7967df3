package fencesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestTxChecksEveryLockAfterTheClaim(t *testing.T) {
	f, s := newFake(t, Postgres)
	permit, err := newPool(t).Lock(t.Context(), "exports", redlock.WithPermits(2))
	require.NoError(t, err)
	ctx := locked(permit.Context(), t, "a")
	require.NoError(t, s.Tx(ctx, nothing))

	f.sent, f.fail = nil, func(ctx context.Context, statement string) error {
		if statement == "BEGIN" || statement == "ROLLBACK" {
			return nil
		}
		return permit.Unlock(ctx)
	}
	err = s.Tx(ctx, forbidden(t))
	require.ErrorIs(t, err, redlock.ErrUnlocked)
	require.ErrorContains(t, err, "redlock.Outside")
	require.Equal(t, []string{"BEGIN", "WITH", "ROLLBACK"}, f.sent)
}

func TestEveryCallUnderALostLockSaysSo(t *testing.T) {
	_, s := newFake(t, Postgres)
	l, lose := redlocktest.HeldLock(t, "a")
	lose()
	for _, ctx := range []context.Context{l.Context(), context.WithoutCancel(l.Context())} {
		require.ErrorIs(t, s.Tx(ctx, forbidden(t)), redlock.ErrLost)
		for name, call := range calls(t, s) {
			require.ErrorIs(t, call(ctx), redlock.ErrLost, name)
			require.NotErrorIs(t, call(ctx), context.Canceled, name)
		}
	}
}

func TestALossDuringTheFunctionIsNoCancellation(t *testing.T) {
	_, s := newFake(t, Postgres)
	for _, c := range []struct {
		result func(context.Context, *sql.Tx) error
		want   error
	}{
		{nothing, redlock.ErrLost},
		{func(ctx context.Context, _ *sql.Tx) error { return ctx.Err() }, redlock.ErrLost},
		{func(ctx context.Context, tx *sql.Tx) error { return s.Claim(ctx, tx) }, redlock.ErrLost},
		{func(context.Context, *sql.Tx) error { return io.EOF }, io.EOF},
		{func(ctx context.Context, tx *sql.Tx) error { return errors.Join(tx.Commit(), ctx.Err()) }, ErrCommitUnknown},
	} {
		l, lose := redlocktest.HeldLock(t, "a")
		err := s.Tx(l.Context(), func(ctx context.Context, tx *sql.Tx) error {
			lose()
			return c.result(ctx, tx)
		})
		require.ErrorIs(t, err, c.want)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, context.Canceled, "a loss looks like a shutdown")
		require.ErrorAs(t, err, new(reason.Settled))
	}
}

func TestAnInterruptedTxFreesItsResourceAtOnce(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	for _, result := range []error{nil, io.EOF, context.Canceled, os.ErrDeadlineExceeded} {
		err := pool.Do(t.Context(), "a", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return s.Tx(ctx, func(context.Context, *sql.Tx) error {
				if result == nil || result == io.EOF {
					cancel()
				}
				return result
			})
		})
		require.ErrorIs(t, err, cmp.Or(result, context.Canceled))
		require.ErrorAs(t, err, new(reason.Settled))
		l, err := pool.TryLock(t.Context(), "a")
		require.NoError(t, err, "the lock was kept after %v", result)
		require.NoError(t, l.Unlock(t.Context()))
	}
}

func TestAStaleTxFreesItsResourceAtOnce(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	require.ErrorIs(t, pool.Do(t.Context(), "a", func(ctx context.Context) error {
		return s.Tx(ctx, func(context.Context, *sql.Tx) error { return ErrStale })
	}), ErrStale)
	_, err := pool.TryLock(t.Context(), "a")
	require.NoError(t, err)
}

func TestAnInterruptedClaimFreesItsResourceAtOnce(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	require.ErrorIs(t, pool.Do(t.Context(), "a", func(ctx context.Context) error {
		tx, err := s.db.Begin()
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return s.Claim(ctx, tx)
	}), context.Canceled)
	_, err := pool.TryLock(t.Context(), "a")
	require.NoError(t, err)
}
