package fencesql

import (
	"bytes"
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestTxRefusesAContextWithoutAWriteLock(t *testing.T) {
	f, s := newFake(t, Postgres)
	reader, err := newPool(t).RLock(t.Context(), "a")
	require.NoError(t, err)
	for _, ctx := range []context.Context{t.Context(), reader.Context(), redlock.Outside(locked(t.Context(), t, "a"))} {
		require.ErrorContains(t, s.Tx(ctx, nothing), "pass the ctx that Pool.Do gives")
	}
	var none context.Context
	require.ErrorIs(t, s.Tx(none, nothing), errNilContext)
	require.ErrorContains(t, s.Tx(locked(t.Context(), t, "a"), nil), "is nil")
	require.Empty(t, f.sent)
}

func TestEveryCallRefusesAContextWithAReadLock(t *testing.T) {
	f, s := newFake(t, Postgres)
	pool := newPool(t)
	reading := func(ctx context.Context) context.Context {
		l, err := pool.RLock(ctx, "day")
		require.NoError(t, err)
		return l.Context()
	}
	for name, call := range calls(t, s) {
		for _, ctx := range []context.Context{locked(reading(t.Context()), t, "a"), reading(locked(t.Context(), t, "a"))} {
			require.ErrorContains(t, call(ctx), `a read lock on "day"`, name)
			require.NotContains(t, f.sent, "WITH", name)
		}
	}
	for name, call := range calls(t, s) {
		require.NoError(t, call(locked(redlock.Outside(reading(t.Context())), t, "a")), name)
	}
	reentrant, err := pool.Lock(t.Context(), "b")
	require.NoError(t, err)
	reentrant, err = pool.RLock(reentrant.Context(), "b", redlock.WithNested())
	require.NoError(t, err)
	require.NoError(t, s.Tx(reentrant.Context(), nothing), "it is a handle of the write lock")
}

// calls has each way to claim, by name.
func calls(t *testing.T, s *Store) map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"Tx": func(ctx context.Context) error { return s.Tx(ctx, nothing) },
		"TxPgx": func(ctx context.Context) error {
			return TxPgx(ctx, s, new(mockPgx), func(context.Context, *mockPgx) error { return nil })
		},
		"Claim": func(ctx context.Context) error {
			tx, err := s.db.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			return s.Claim(ctx, tx)
		},
		"ClaimPgx": func(ctx context.Context) error { return ClaimPgx(ctx, s, new(mockPgx)) },
	}
}

func TestAPermitIsNoWriteLock(t *testing.T) {
	f, s := newFake(t, Postgres)
	pool := newPool(t)
	for range 2 {
		permit, err := pool.Lock(t.Context(), "exports", redlock.WithPermits(2))
		require.NoError(t, err)
		f.sent = nil
		require.ErrorContains(t, s.Tx(permit.Context(), nothing), "nor does a permit")
		require.Empty(t, f.sent)
		require.NoError(t, s.Tx(locked(permit.Context(), t, "a"), nothing))
	}
}

func TestTxRefusesATxInsideATx(t *testing.T) {
	_, s := newFake(t, Postgres)
	_, other := newFake(t, Postgres)
	require.NoError(t, s.Tx(locked(t.Context(), t, "a"), func(ctx context.Context, tx *sql.Tx) error {
		require.ErrorIs(t, s.Tx(ctx, nothing), errNested)
		require.ErrorContains(t, other.Tx(ctx, nothing), "if this is a second database")
		require.ErrorIs(t, inGoroutine(ctx, other), errNested)
		inner := locked(ctx, t, "b")
		require.NoError(t, s.Claim(inner, tx))
		require.ErrorIs(t, inGoroutine(inner, other), errNested)
		return inGoroutine(locked(redlock.Outside(ctx), t, "b"), other)
	}))
}

func TestTxRefusesATxInsideATxThatUsesTheOuterContext(t *testing.T) {
	_, s := newFake(t, Postgres)
	outer := locked(t.Context(), t, "a")
	var below func(frames int) error
	below = func(frames int) error {
		if frames == 0 {
			return s.Tx(outer, nothing)
		}
		return below(frames - 1)
	}
	require.NoError(t, s.Tx(outer, func(context.Context, *sql.Tx) error {
		for frames := range 200 {
			require.ErrorIs(t, below(frames), errNested, "it would wait for itself")
		}
		return inGoroutine(outer, s) // goroutines that share a lock take turns
	}))
	require.NoError(t, below(200))
}

func TestAReentrantHandleOutlivesTheOneThatItCameFrom(t *testing.T) {
	_, s := newFake(t, Postgres)
	pool := newPool(t)
	first, err := pool.Lock(t.Context(), "a")
	require.NoError(t, err)
	second, err := pool.Lock(first.Context(), "a", redlock.WithNested())
	require.NoError(t, err)
	require.NoError(t, first.Unlock(t.Context()))
	require.NoError(t, s.Tx(second.Context(), nothing), "the lock is still held")
	require.NoError(t, second.Unlock(t.Context()))
	require.ErrorIs(t, s.Tx(context.WithoutCancel(second.Context()), forbidden(t)), redlock.ErrUnlocked)
}

func TestClaimRefusesTheResultOfAFailedBegin(t *testing.T) {
	_, s := newFake(t, Postgres)
	var none *sql.Tx
	require.ErrorIs(t, s.Claim(locked(t.Context(), t, "a"), none), errNilTx)
}

func TestAClaimHasEachResourceOnceAndInOrder(t *testing.T) {
	_, s := newFake(t, Postgres)
	outer := locked(t.Context(), t, "a", "b", "c", "d")
	c, err := s.newClaim(locked(outer, t, "d", "e", "f"))
	require.NoError(t, err)
	require.Len(t, c.rows, 6)
	require.True(t, slices.IsSortedFunc(c.rows, func(a, b row) int { return bytes.Compare(a.resource[:], b.resource[:]) }), "claims can deadlock")
}

func TestTwoKeyspacesClaimTheHigherTokenAndReserveItInBoth(t *testing.T) {
	_, s := newFake(t, Postgres)
	for ahead := range 2 {
		nodes := redlocktest.Start(t, 2)
		nodes.Node(ahead).StepClock(10 * time.Second)
		var pools []*redlock.Pool
		ctx := t.Context()
		for _, url := range nodes.URLs() {
			pool, err := redlock.Open([]string{url}, redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))
			require.NoError(t, err)
			defer pool.Close()
			l, err := pool.Lock(ctx, "a")
			require.NoError(t, err)
			pools, ctx = append(pools, pool), l.Context()
		}
		c, err := s.newClaim(ctx)
		require.NoError(t, err)
		require.Equal(t, max(c.locks[0].Fence(), c.locks[1].Fence()), c.rows[0].fence)
		for i, pool := range pools {
			require.NoError(t, c.locks[1-i].Unlock(t.Context()))
			next, err := pool.Lock(t.Context(), "a")
			require.NoError(t, err)
			require.Greater(t, next.Fence(), c.rows[0].fence, "the next owner would be refused")
		}
	}
}
