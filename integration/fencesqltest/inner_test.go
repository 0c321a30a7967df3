package fencesqltest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/fencesqltest/snippets"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// claimed is work that first claims the locks of its ctx.
func claimed(store store, fn work) work {
	return func(ctx context.Context, tx txn) error {
		if err := store.Claim(ctx, tx); err != nil {
			return err
		}
		return fn(ctx, tx)
	}
}

// underLock is work that locks the wallet inside the transaction, and unlocks it before the commit.
func underLock(pool *redlock.Pool, fn work) work {
	return func(ctx context.Context, tx txn) error {
		return pool.Do(ctx, resource, func(ctx context.Context) error { return fn(ctx, tx) }, redlock.WithMaxWait(2*time.Second))
	}
}

func TestNobodyIsCreditedWithoutAPayee(t *testing.T) {
	require.ErrorContains(t, snippets.LockPayee(t.Context(), nil, nil, nil, "", nil), "needs a payee")
}

func TestNoCreditIsLostIfALockInsideTxIsClaimed(t *testing.T) {
	on(t, levels, func(t *testing.T, s *site) {
		const payments = 25
		store := s.newStore(s.db)
		var workers []func() error
		var credited atomic.Int64
		for w := range 2 {
			payer, pool := s.own(fmt.Sprint("payer", w)), s.newPool()
			credit := func(ctx context.Context, tx txn) error {
				if s.api != viaSQL {
					return underLock(pool, claimed(store, add(1)))(ctx, tx)
				}
				return snippets.LockPayee(ctx, pool, store.Store, tx.(sqlTxn).Tx, "a", func(ctx context.Context, _ *sql.Tx) error { return add(1)(ctx, tx) })
			}
			workers = append(workers, background(func() error {
				for paid := 0; paid < payments; {
					if err := store.Tx(payer, credit); err == nil {
						paid++
						credited.Add(1)
					} else if payer.Err() != nil || !fencesql.IsConflict(err) && !errors.Is(err, redlock.ErrHeld) {
						return err
					}
				}
				return nil
			}))
		}
		err := errors.Join(workers[0](), workers[1]())
		require.GreaterOrEqual(t, s.balance(), 100+credited.Load(), "an update was lost")
		if errors.Is(err, context.DeadlineExceeded) { // a busy machine makes too few payments
			require.NoError(timing.Sensitive(t), err)
		}
		require.NoError(t, err)
		require.EqualValues(t, 100+2*payments, s.balance(), "an update was lost")
	})
}

func TestTheNextOwnerOfALockInsideTxWaitsForTheCommit(t *testing.T) {
	onEach(t, direct, func(t *testing.T, s *site) {
		var next func() error
		require.NoError(t, s.store.Tx(s.own("payer"), then(underLock(s.pool, claimed(s.store, add(1))), func() {
			ctx := s.own(resource)
			next = background(func() error { return s.store.Tx(ctx, add(10)) })
			s.awaitWaiters(1)
		})))
		require.NoError(t, next())
		require.EqualValues(t, 111, s.balance())
	})
}

func TestAClaimInsideTxRefusesASnapshotThatIsTooOld(t *testing.T) {
	on(t, []backend{onPgx.at(sql.LevelRepeatableRead), onBun.at(sql.LevelRepeatableRead), onNative.at(sql.LevelRepeatableRead), onMariaDB}, func(t *testing.T, s *site) {
		pay := func(ctx context.Context) error { return s.beside(ctx, add(1)) }
		for range 2 { // the row is new, and then it exists
			err := s.store.Tx(s.own("payer"), func(ctx context.Context, tx txn) error {
				require.NoError(t, s.pool.Do(redlock.Outside(ctx), resource, pay))
				return underLock(s.pool, claimed(s.store, add(10)))(ctx, tx)
			})
			require.True(t, fencesql.IsConflict(err), "an update was lost: %v", err)
		}
		require.EqualValues(t, 102, s.balance())
	})
}

func TestATxWithAnUnclaimedLockCommitsNothing(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		err := s.newStore(s.db).Tx(s.own("payer"), underLock(s.pool, add(1)))
		require.ErrorContains(t, err, "call Store.Claim")
		require.Equal(t, rolledBack, outcomeOf(err))
		require.EqualValues(t, 100, s.balance())
	})
}

func TestALockWithTheRequestsContextCommitsNothingAndBothCuresWork(t *testing.T) {
	on(t, dialects, func(t *testing.T, s *site) {
		request := s.patient(t.Context())
		pay := func(inner work) error {
			return s.pool.Do(request, "payer", func(ctx context.Context) error {
				return s.store.Tx(ctx, func(ctx context.Context, tx txn) error {
					require.NoError(t, add(1)(ctx, tx))
					_ = inner(ctx, tx)
					return nil
				})
			})
		}
		err := pay(func(_ context.Context, tx txn) error { return underLock(s.pool, add(10))(request, tx) })
		require.EqualValues(t, 100, s.balance(), "an unfenced write was committed")
		require.ErrorContains(t, err, "inner_test.go:")
		require.ErrorContains(t, err, "pass the ctx that the function of Tx gets and claim the lock, or use Outside(ctx)")
		require.Equal(t, rolledBack, outcomeOf(err))

		require.NoError(t, pay(underLock(s.pool, claimed(s.store, add(10)))))
		require.NoError(t, pay(func(_ context.Context, tx txn) error { return underLock(s.pool, nothing)(redlock.Outside(request), tx) }))
		require.EqualValues(t, 112, s.balance())
	})
}

// The table is as a master with a clock an hour ahead has left it.
func TestARefusedClaimInsideTxCommitsNothingAndRaisesTheTokens(t *testing.T) {
	on(t, dialects, func(t *testing.T, s *site) {
		s.useOneConnection()
		pool := s.newPool(redlock.WithBestEffort())
		var refusal error
		pay := func(ctx context.Context) error {
			return s.store.Tx(ctx, underLock(pool, func(ctx context.Context, tx txn) error {
				refusal = s.store.Claim(ctx, tx)
				return add(1)(ctx, tx)
			}))
		}
		require.NoError(t, s.node.Client().FlushAll(t.Context()).Err())
		require.NoError(t, pool.Do(t.Context(), "first payer", pay))
		s.exec("UPDATE redlock_fence SET fence = fence + %d", time.Hour.Microseconds())

		err := pool.Do(t.Context(), "second payer", pay)
		require.ErrorIs(t, refusal, fencesql.ErrStale)
		require.Equal(t, stale, outcomeOf(err), "an ignored refusal was committed")
		require.NoError(t, pool.Do(t.Context(), "second payer", pay), "the next lock is still behind the table")
		require.EqualValues(t, 102, s.balance())
	})
}

func TestAClaimWhileRowsAreOpenSaysSoAndCommitsNothing(t *testing.T) {
	onEach(t, direct, func(t *testing.T, s *site) {
		for _, query := range oneRowAndMore {
			err := s.store.Tx(s.own("payer"), func(ctx context.Context, tx txn) error {
				require.NoError(t, add(1)(ctx, tx))
				openRows(ctx, t, tx, query)
				return underLock(s.pool, claimed(s.store, forbidden(t)))(ctx, tx)
			})
			require.ErrorContains(t, err, "close all rows")
			require.Equal(t, rolledBack, outcomeOf(err), err)
			require.EqualValues(t, 100, s.balance())
		}
	})
}

func TestAClaimInsideTxKeepsTheIdleLimit(t *testing.T) {
	on(t, []backend{onPgx, onNative}, func(t *testing.T, s *site) {
		require.NoError(t, s.newStore(s.db, fencesql.WithIdleLimit(time.Minute)).Tx(s.own("payer"), underLock(s.pool, claimed(s.store,
			func(ctx context.Context, tx txn) error {
				var limit string
				err := tx.queryRow(ctx, "SHOW idle_in_transaction_session_timeout").Scan(&limit)
				require.Equal(t, "1min", limit)
				return err
			}))))
	})
}
