package fencesqltest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

func TestTheIdleLimitAppliesToItsTransactionAlone(t *testing.T) {
	on(t, []backend{onPgx, onPq, onPooled, onNative, onPooledNative, onMariaDB.with("own settings", "&wait_timeout=777&idle_write_transaction_timeout=888")}, func(t *testing.T, s *site) {
		s.useOneConnection()
		query := "SELECT current_setting('idle_in_transaction_session_timeout') || ' ' || current_setting('tcp_user_timeout')"
		want := []string{"25s 25000", "21500ms 21500", "0 0"}
		if s.dialect == fencesql.MySQL {
			query = "SELECT concat_ws(' ', @@wait_timeout, @@idle_write_transaction_timeout, @@net_write_timeout, @@autocommit + 0)"
			want = []string{"25 25 25 0", "22 22 22 0", "777 888 60 0"}
		}
		settings := func(row fencesql.Row) (text string) {
			require.NoError(t, row.Scan(&text))
			return text
		}
		before := settings(s.db.QueryRow(query))
		shorter, err := s.pool.Lock(s.own(resource), "other", redlock.WithTTL(25*time.Second))
		require.NoError(t, err)
		for i, opts := range [][]fencesql.Option{nil, {fencesql.WithIdleLimit(21500 * time.Millisecond)}, {fencesql.WithIdleLimit(0)}} {
			for _, result := range []error{nil, errRefused} {
				require.Equal(t, result, s.newStore(s.db, opts...).Tx(shorter.Context(), func(ctx context.Context, tx txn) error {
					require.Equal(t, want[i], settings(tx.queryRow(ctx, query)))
					return result
				}))
				require.Equal(t, before, settings(s.db.QueryRow(query)), "a setting has leaked")
			}
		}
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
		require.ErrorIs(t, s.store.Tx(shorter.Context(), forbidden(t)), fencesql.ErrStale)
		require.Equal(t, before, settings(s.db.QueryRow(query)), "a setting has leaked")
	})
}

func TestClaimFencesATransactionThatOthersHaveBegun(t *testing.T) {
	on(t, []backend{onPgx, onPq, onNative, onPooledNative, onMariaDB.with("limited", "&idle_write_transaction_timeout=30"), onSQLite}, func(t *testing.T, s *site) {
		former := s.own(resource)
		claimAndAdd := func(ctx context.Context, tx txn) error {
			return errors.Join(s.store.Claim(ctx, tx), add(1)(ctx, tx))
		}
		require.NoError(t, unfenced(former, s.db, claimAndAdd))
		require.NoError(t, unfenced(s.own(resource), s.db, claimAndAdd))
		require.ErrorIs(t, unfenced(former, s.db, claimAndAdd), fencesql.ErrStale)

		require.Error(t, unfenced(former, s.db, func(ctx context.Context, tx txn) error {
			_ = claimAndAdd(ctx, tx)
			return nil
		}), "an ignored refusal was committed")
		require.EqualValues(t, 102, s.balance())
	})
}

func TestClaimRefusesASnapshotThatLacksAnEarlierTransaction(t *testing.T) {
	const repeatable = "&default_transaction_isolation=repeatable%20read"
	on(t, []backend{onPgx.with("repeatable", repeatable), onNative.with("repeatable", repeatable), onMariaDB.with("limited", "&wait_timeout=30")},
		func(t *testing.T, s *site) {
			ctx := s.own(resource, "another")
			for range 2 { // the rows are new, and then they have the same token
				err := unfenced(ctx, s.db, func(ctx context.Context, tx txn) error {
					require.NoError(t, tx.queryRow(ctx, "SELECT count(*) FROM wallet").Scan(new(int64)))
					require.NoError(t, s.store.Tx(ctx, add(1)))
					return errors.Join(s.store.Claim(ctx, tx), add(10)(ctx, tx))
				})
				require.True(t, fencesql.IsConflict(err), "an update was lost: %v", err)
			}

			var waiter func() error
			require.NoError(t, s.store.Tx(ctx, then(add(1), func() {
				waiter = background(func() error {
					return unfenced(ctx, s.db, func(ctx context.Context, tx txn) error {
						return errors.Join(s.store.Claim(ctx, tx), add(10)(ctx, tx))
					})
				})
				s.awaitWaiters(1)
			})))
			if err := waiter(); s.dialect == fencesql.MySQL { // its snapshot begins after the wait
				require.NoError(t, err)
				require.EqualValues(t, 113, s.balance())
			} else {
				require.True(t, fencesql.IsConflict(err), err)
			}
		})
}

func TestClaimOnMariaDBRefusesASessionWithoutAnIdleLimit(t *testing.T) {
	on(t, []backend{onMariaDB}, func(t *testing.T, s *site) {
		claim := func(store store) error {
			return unfenced(s.own(resource), s.db, func(ctx context.Context, tx txn) error { return store.Claim(ctx, tx) })
		}
		require.ErrorContains(t, claim(s.store), "idle_write_transaction_timeout=30")
		require.NoError(t, claim(s.newStore(s.db, fencesql.WithIdleLimit(0))))
	})
}

// lib/pq parses its DSN at the first connection, and quotes it.
func TestAMalformedDSNShowsNoPassword(t *testing.T) {
	on(t, []backend{onPq}, func(t *testing.T, s *site) {
		for _, start := range []string{"postgres://u:secret%zz@", "postgres://u:secret/1@", "postgres:/u:secret@"} {
			store := s.newStore(s.open(start + s.server.Addr + "/db"))
			_, pruned := store.Prune(t.Context(), time.Hour)
			for _, err := range []error{store.CreateTable(t.Context()), store.Tx(s.own(resource), forbidden(t)), pruned} {
				require.Error(t, err)
				require.NotContains(t, err.Error(), "secret")
			}
		}
	})
}
