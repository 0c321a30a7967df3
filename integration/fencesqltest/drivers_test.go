package fencesqltest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

func TestADeadlockOnPostgresIsAConflict(t *testing.T) {
	onEach(t, []backend{onPgx, onPq, onBun, onNative}, func(t *testing.T, s *site) {
		s.exec("INSERT INTO wallet VALUES (2, 0)")
		rival, err := s.db.Begin()
		require.NoError(t, err)
		// The rival's long deadlock_timeout makes the other transaction the victim.
		_, err = rival.Exec("SET LOCAL deadlock_timeout = '1h'; UPDATE wallet SET cents = 1 WHERE id = 2")
		require.NoError(t, err)
		var crossed func() error
		err = s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			require.NoError(t, add(1)(ctx, tx))
			crossed = background(func() error { return errors.Join(add(0)(ctx, sqlTxn{rival}), rival.Rollback()) })
			s.awaitWaiters(1)
			return tx.exec(ctx, "UPDATE wallet SET cents = 2 WHERE id = 2")
		})
		require.True(t, fencesql.IsConflict(err), "no conflict: %v", err)
		require.NoError(t, crossed())
		require.EqualValues(t, 100, s.balance())
	})
}

// pgdriver closes a connection on which a statement is sent into a failed transaction.
func TestAFailedStatementCostsNoConnection(t *testing.T) {
	onEach(t, direct, func(t *testing.T, s *site) {
		err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			return tx.exec(ctx, "INSERT INTO wallet VALUES (1, 0)")
		})
		require.Equal(t, rolledBack, outcomeOf(err), err)
		_, idle := s.db.usage()
		require.Equal(t, 1, idle, "the connection was closed")
		require.NoError(t, s.store.Tx(s.own(resource), add(1)))
	})
}

// openRows reads the first row of a result, and leaves the rest.
func openRows(ctx context.Context, t *testing.T, tx txn, query string) {
	rows, err := tx.query(ctx, query)
	require.NoError(t, err)
	require.True(t, rows.Next())
}

// After the only row, a driver has yet to read the end of the result.
var oneRowAndMore = []string{"SELECT 1", "SELECT 1 UNION ALL SELECT 2"}

func TestRowsThatAreLeftOpenAreNamedOrHarmless(t *testing.T) {
	onEach(t, direct, func(t *testing.T, s *site) {
		for _, query := range oneRowAndMore {
			before := s.balance()
			err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
				require.NoError(t, add(1)(ctx, tx))
				openRows(ctx, t, tx, query)
				return nil
			})
			if err == nil {
				require.Equal(t, before+1, s.balance())
				continue
			}
			require.True(t, s.dialect == fencesql.MySQL || s.api != viaSQL, "this driver can commit with open rows: %v", err)
			require.ErrorContains(t, err, "not committed: close all rows")
			require.Equal(t, before, s.balance())
		}
	})
}

func TestAnIdleTransactionGetsAnErrorThatNamesTheLimit(t *testing.T) {
	onEach(t, append([]backend{onPooled, onPooledNative}, direct...), func(t *testing.T, s *site) {
		store := s.newStore(s.db, fencesql.WithIdleLimit(time.Second))
		ended := func(ctx context.Context, tx txn) error {
			require.NoError(t, add(1)(ctx, tx))
			// This waits until the database has ended the transaction.
			s.exec("UPDATE wallet SET cents = cents")
			return nil
		}
		for name, fn := range map[string]work{
			"at the commit":  ended,
			"at a statement": func(ctx context.Context, tx txn) error { return errors.Join(ended(ctx, tx), add(1)(ctx, tx)) },
		} {
			require.ErrorContains(t, store.Tx(s.own(resource), fn), "idle for 1s, its idle limit", name)
			require.EqualValues(t, 100, s.balance())
		}
	})
}

// A longer TTL is no cure: the default restart guard refuses it, and WithIdleLimit overrides it.
func TestTheAdviceForAnIdleTransactionWorks(t *testing.T) {
	on(t, []backend{onPgx, onNative, onMariaDB}, func(t *testing.T, s *site) {
		slow := then(add(1), func() { time.Sleep(2 * time.Second) }) // a call to another system
		err := s.newStore(s.db, fencesql.WithIdleLimit(time.Second)).Tx(s.own(resource), slow)
		require.ErrorContains(t, err, "outside of Tx, or raise the limit with WithIdleLimit)")
		require.NoError(t, s.newStore(s.db, fencesql.WithIdleLimit(time.Minute)).Tx(s.own(resource), slow))
		require.EqualValues(t, 101, s.balance())
	})
}
