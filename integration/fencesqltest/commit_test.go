package fencesqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/stretchr/testify/require"
)

var errRefused = errors.New("refused by the application")

func TestTheNextTxSettlesAnUnknownCommit(t *testing.T) {
	on(t, append([]backend{onPgx.at(sql.LevelRepeatableRead)}, networked...), func(t *testing.T, s *site) {
		g, ctx := s.newGate(), s.own(resource)
		for _, c := range []struct {
			name   string
			fault  func(heldCommit)
			settle func(heldCommit)
			added  int64
			opts   []fencesql.Option
		}{
			{"the answer is lost", heldCommit.cutClient, heldCommit.deliver, 1, nil},
			{"the request is lost", heldCommit.cutClient, heldCommit.cutServer, 0, nil},
			{"the answer is late", func(heldCommit) {}, heldCommit.deliver, 1, []fencesql.Option{fencesql.WithCommitTimeout(2 * time.Second)}},
		} {
			before := s.balance()
			g.shut.Store(false)
			commit, first := g.hold(func() error { return s.newStore(g.db, c.opts...).Tx(ctx, add(1)) })
			g.shut.Store(true)
			c.fault(commit)
			err := first()
			require.ErrorIs(t, err, fencesql.ErrCommitUnknown, c.name)
			require.NotErrorIs(t, err, driver.ErrBadConn, "that says that it is safe to repeat")

			var seen int64
			next := background(func() error {
				return s.store.Tx(ctx, func(ctx context.Context, tx txn) error { return tx.queryRow(ctx, readBalance).Scan(&seen) })
			})
			s.awaitWaiters(1)
			c.settle(commit)
			require.NoError(t, next())
			require.Equal(t, before+c.added, seen, c.name)
		}
	})
}

// Payments hold the day for reading, and the day's close holds it for writing. That would miss a
// payment whose COMMIT is slow.
func TestAReadLockIsRefusedAndASharedLockOfTheDatabaseKeepsASlowPaymentOutOfAClose(t *testing.T) {
	on(t, []backend{onPgx, onNative}, func(t *testing.T, s *site) {
		day, err := s.pool.RLock(t.Context(), "day")
		require.NoError(t, err)
		pay := func(ctx context.Context, fn work) error {
			return s.pool.Do(ctx, resource, func(ctx context.Context) error { return s.store.Tx(ctx, fn) })
		}
		err = pay(day.Context(), forbidden(t))
		require.ErrorContains(t, err, `a read lock on "day"`)
		require.ErrorContains(t, err, "apis_test.go:", "the place of the call")
		require.NoError(t, pay(redlock.Outside(day.Context()), nothing))
		require.NoError(t, day.Unlock(t.Context()))

		g, payer := s.newGate(), s.own(resource)
		commit, paid := g.hold(func() error {
			return s.newStore(g.db).Tx(payer, func(ctx context.Context, tx txn) error {
				return errors.Join(tx.exec(ctx, "SELECT pg_advisory_xact_lock_shared(1)"), add(1)(ctx, tx))
			})
		})
		var seen int64
		closer := s.own("day")
		closed := background(func() error {
			return s.store.Tx(closer, func(ctx context.Context, tx txn) error {
				return errors.Join(tx.exec(ctx, "SELECT pg_advisory_xact_lock(1)"), tx.queryRow(ctx, readBalance).Scan(&seen))
			})
		})
		s.awaitWaiters(1)
		commit.deliver()
		require.NoError(t, errors.Join(paid(), closed()))
		require.EqualValues(t, 101, seen)
	})
}

// The function stops between the debit and the credit, and returns nil.
func TestNothingIsCommittedAfterAHangUpOrALoss(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		ctx, hangUp := context.WithCancel(s.own(resource))
		err := s.store.Tx(ctx, then(add(-1), hangUp))
		require.EqualValues(t, 100, s.balance(), "half a transfer")
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, rolledBack, outcomeOf(err))

		held := redlock.FromContext(s.own(resource)).Context()
		err = s.store.Tx(held, then(add(-1), func() { s.lose(held) }))
		require.EqualValues(t, 100, s.balance(), "half a transfer")
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, context.Canceled)
	})
}

func TestAHangUpDoesNotInterruptTheCommit(t *testing.T) {
	on(t, networked, func(t *testing.T, s *site) {
		g := s.newGate()
		ctx, hangUp := context.WithCancel(s.own(resource))
		commit, result := g.hold(func() error { return s.newStore(g.db).Tx(ctx, add(1)) })
		hangUp()
		later := s.own(resource)
		next := background(func() error { return s.store.Tx(later, add(1)) })
		s.awaitWaiters(1)
		commit.deliver()
		require.NoError(t, errors.Join(result(), next()), "the caller has cancelled the commit")
		require.EqualValues(t, 102, s.balance())
	})
}

func TestAnErrorOrAPanicRollsBackAndFreesTheConnection(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		ctx := s.own(resource)
		err := s.store.Tx(ctx, func(ctx context.Context, tx txn) error {
			require.NoError(t, add(1)(ctx, tx))
			return errRefused
		})
		require.Same(t, errRefused, err)
		require.PanicsWithValue(t, "bug", func() { _ = s.store.Tx(ctx, then(add(1), func() { panic("bug") })) })
		inUse, _ := s.db.usage()
		require.Zero(t, inUse, "the transaction is still open")
		require.EqualValues(t, 100, s.balance())
	})
}

func TestACommitThatTheDatabaseRefusesIsAnOrdinaryError(t *testing.T) {
	on(t, append([]backend{onSQLite.with("keys", "&_pragma=foreign_keys(1)")}, postgreses...), func(t *testing.T, s *site) {
		s.exec("CREATE TABLE entry (wallet INT REFERENCES wallet DEFERRABLE INITIALLY DEFERRED)")
		err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			err := tx.exec(ctx, "INSERT INTO entry VALUES (2)")
			return errors.Join(err, add(1)(ctx, tx))
		})
		require.ErrorContains(t, err, "not committed")
		require.Equal(t, rolledBack, outcomeOf(err))
		require.False(t, fencesql.IsConflict(err))
		require.EqualValues(t, 100, s.balance())
	})
}

func TestASerializationFailureAtTheCommitIsAConflict(t *testing.T) {
	onEach(t, []backend{onPgx.at(sql.LevelSerializable), onPq.at(sql.LevelSerializable), onBun.at(sql.LevelSerializable), onNative.at(sql.LevelSerializable)}, func(t *testing.T, s *site) {
		skew := func(id int) work {
			return func(ctx context.Context, tx txn) error {
				return tx.exec(ctx, "INSERT INTO wallet SELECT $1, sum(cents) FROM wallet", id)
			}
		}
		err := s.store.Tx(s.own("a"), then(skew(2), func() { require.NoError(t, s.beside(s.own("b"), skew(3))) }))
		require.ErrorContains(t, err, "not committed")
		require.True(t, fencesql.IsConflict(err), err)
	})
}

func TestASwallowedErrorOnPostgresIsNoCommit(t *testing.T) {
	onEach(t, postgreses, func(t *testing.T, s *site) {
		err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			require.NoError(t, add(1)(ctx, tx))
			_ = tx.exec(ctx, "SELECT 1 / 0")
			return nil
		})
		require.Equal(t, rolledBack, outcomeOf(err), err)
		require.ErrorContains(t, err, "return its error")
		require.EqualValues(t, 100, s.balance())
	})
}

// deadlock makes a Tx on MariaDB the victim of a deadlock, and passes that error to next.
func (s *site) deadlock(next func(context.Context, txn, error) error) error {
	s.exec("INSERT INTO wallet SELECT seq, 0 FROM seq_2_to_50")
	rival, err := s.db.Begin()
	require.NoError(s.t, err)
	// InnoDB rolls back the transaction that has written less.
	_, err = rival.Exec("UPDATE wallet SET cents = 1 WHERE id > 1")
	require.NoError(s.t, err)

	return s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
		require.NoError(s.t, add(1)(ctx, tx))
		crossed := background(func() error { return errors.Join(add(0)(ctx, sqlTxn{rival}), rival.Rollback()) })
		err := tx.exec(ctx, "UPDATE wallet SET cents = 2 WHERE id = 2")
		require.NoError(s.t, crossed())
		return next(ctx, tx, err)
	})
}

func TestADeadlockOnMariaDBIsAConflict(t *testing.T) {
	on(t, []backend{onMariaDB}, func(t *testing.T, s *site) {
		err := s.deadlock(func(_ context.Context, _ txn, err error) error { return fmt.Errorf("wrapped: %w", err) })
		require.True(t, fencesql.IsConflict(err), err)
		require.EqualValues(t, 100, s.balance())
	})
}

func TestALockTimeoutOnMariaDBIsNoUnknownCommit(t *testing.T) {
	rollingBack := onMariaDB.with("rollback on timeout", "")
	own := &databases.Set{NoSync: true, MariaDBFlags: []string{"--innodb-rollback-on-timeout=ON"}}
	t.Cleanup(func() { require.NoError(t, own.Close()) })
	rollingBack.create = own.MariaDB
	on(t, []backend{onMariaDB, rollingBack}, func(t *testing.T, s *site) {
		s.exec("INSERT INTO wallet VALUES (2, 0)")
		rival, err := s.db.Begin()
		require.NoError(t, err)
		defer func() { _ = rival.Rollback() }()
		require.NoError(t, sqlTxn{rival}.exec(t.Context(), credit))
		err = s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
			require.NoError(t, tx.exec(ctx, debit))
			return tx.exec(ctx, "SET STATEMENT innodb_lock_wait_timeout = 1 FOR "+credit)
		})
		require.ErrorContains(t, err, "Error 1205")
		require.Equal(t, rolledBack, outcomeOf(err), err)
		require.EqualValues(t, 100, s.balance())
	})
}

func TestASwallowedDeadlockOnMariaDBCommitsNothing(t *testing.T) {
	on(t, []backend{onMariaDB}, func(t *testing.T, s *site) {
		err := s.deadlock(func(ctx context.Context, tx txn, _ error) error { return add(10)(ctx, tx) })
		require.EqualValues(t, 100, s.balance(), "half a transaction was committed")
		require.ErrorContains(t, err, "an error that it did not return")
	})
}

func TestAFunctionThatEndsTheTransactionGetsNoWrongAnswer(t *testing.T) {
	onEach(t, drivers, func(t *testing.T, s *site) {
		for _, result := range []error{nil, errRefused} {
			err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
				return errors.Join(add(1)(ctx, tx), tx.commit(ctx), result)
			})
			require.ErrorIs(t, err, fencesql.ErrCommitUnknown)
			for _, statement := range []string{"COMMIT", "ROLLBACK"} {
				err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
					require.NoError(t, add(1)(ctx, tx))
					err := tx.exec(ctx, statement)
					return errors.Join(err, result)
				})
				require.ErrorIs(t, err, fencesql.ErrCommitUnknown, "after %s as a statement", statement)
			}
		}
		require.EqualValues(t, 104, s.balance())
	})
}

// Drivers hang up when a ctx ends during a statement. pgx still tells whether the transaction was
// open before that.
func TestAnInterruptedStatementHidesNoCommitOfAFunctionThatReturnsNil(t *testing.T) {
	onEach(t, []backend{onPgx, onNative, onNativeConn}, func(t *testing.T, s *site) {
		s.exec("INSERT INTO wallet VALUES (2, 0)")
		rival, err := s.db.Begin()
		require.NoError(t, err)
		defer func() { _ = rival.Rollback() }()
		require.NoError(t, sqlTxn{rival}.exec(t.Context(), credit))
		interruptAfter := func(statement string) error {
			ctx, hangUp := context.WithCancel(s.own(resource))
			defer hangUp()
			result := background(func() error {
				return s.store.Tx(ctx, func(ctx context.Context, tx txn) error {
					err := errors.Join(add(1)(ctx, tx), tx.exec(ctx, statement))
					_ = tx.exec(ctx, credit)
					return err
				})
			})
			s.awaitWaiters(1)
			hangUp()
			err := result()
			require.ErrorIs(t, err, context.Canceled)
			// The server may not have noticed that the driver has hung up.
			s.exec("SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'")
			return err
		}

		err = interruptAfter("COMMIT")
		require.EqualValues(t, 101, s.balance())
		require.ErrorIs(t, err, fencesql.ErrCommitUnknown)

		err = interruptAfter("SELECT 1")
		require.EqualValues(t, 101, s.balance())
		require.NotErrorIs(t, err, fencesql.ErrCommitUnknown)
	})
}

// DDL commits on MariaDB. SQLite rolls back, and commits each later statement at once.
func TestAStatementThatEndsTheTransactionGetsNoWrongAnswer(t *testing.T) {
	on(t, []backend{onMariaDB, onSQLite}, func(t *testing.T, s *site) {
		ending := map[fencesql.Dialect]string{
			fencesql.MySQL:  "CREATE OR REPLACE TABLE report (id INT)",
			fencesql.SQLite: "INSERT OR ROLLBACK INTO wallet VALUES (1, 0)",
		}[s.dialect]
		for _, result := range []error{nil, errRefused} {
			before := s.balance()
			err := s.store.Tx(s.own(resource), func(ctx context.Context, tx txn) error {
				require.NoError(t, add(1)(ctx, tx))
				_ = tx.exec(ctx, ending)
				return errors.Join(add(1)(ctx, tx), result)
			})
			require.Equal(t, before+1, s.balance())
			require.ErrorIs(t, err, fencesql.ErrCommitUnknown, "it says that nothing was written")
		}
		require.NoError(t, s.store.Tx(s.own(resource), add(1)))
	})
}

func TestDeadConnectionsInThePoolFailNoTx(t *testing.T) {
	on(t, []backend{onPq, onNative}, func(t *testing.T, s *site) {
		require.NoError(t, s.store.Tx(s.own(resource), add(1)))
		_, err := s.open(s.dsn).Exec("SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()")
		require.NoError(t, err)
		require.NoError(t, s.store.Tx(s.own(resource), add(1)))
	})
}
