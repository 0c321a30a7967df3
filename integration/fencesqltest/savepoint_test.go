package fencesqltest

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/fencesqltest/snippets"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// This file tests functions that book each transfer in a savepoint, and skip those that fail. Once
// their ctx has ended, no driver sends their ROLLBACK TO SAVEPOINT.

const (
	debit  = "UPDATE wallet SET cents = cents - 1 WHERE id = 1"
	credit = "UPDATE wallet SET cents = cents + 1 WHERE id = 2"
)

// bookings is one run of such a function. It ends a context at one of its steps.
type bookings struct {
	stepsLeft int
	end       context.CancelFunc
	booked    int64 // the transfers that the function takes for done
}

func (b *bookings) step() {
	if b.stepsLeft--; b.stepsLeft == 0 {
		b.end()
	}
}

// do runs statements until one fails, with a step before and after each.
func (b *bookings) do(statements ...func() error) error {
	for _, statement := range statements {
		b.step()
		if err := statement(); err != nil {
			return err
		}
	}
	b.step()
	return nil
}

// each tries three transfers, of which the second is refused after its statements.
func (b *bookings) each(transfer func(verdict error) error) error {
	for _, verdict := range []error{nil, errRefused, nil} {
		b.step()
		if transfer(verdict) == nil {
			b.booked++
		}
	}
	b.step()
	return nil
}

// withPgx sets its savepoints with ctx, and runs the statements within them with work.
func (b *bookings) withPgx(ctx, work context.Context, tx pgx.Tx) error {
	copyEntry := func(tx pgx.Tx) error {
		rows := pgx.CopyFromSlice(2, func(i int) ([]any, error) {
			b.step()
			return []any{i}, nil
		})
		_, err := tx.CopyFrom(work, pgx.Identifier{"entry"}, []string{"side"}, rows)
		return err
	}
	creditInBatch := func(tx pgx.Tx) error {
		var batch pgx.Batch
		batch.Queue("SELECT 1").QueryRow(func(row pgx.Row) error {
			b.step()
			return row.Scan(new(int))
		})
		batch.Queue(credit)
		return tx.SendBatch(work, &batch).Close()
	}
	return b.each(func(verdict error) error {
		return pgx.BeginFunc(ctx, tx, func(outer pgx.Tx) error {
			nested := func(inner pgx.Tx) error {
				return b.do(func() error { return copyEntry(inner) }, func() error { return creditInBatch(inner) })
			}
			return b.do(
				func() error { return pgxTxn{outer}.exec(work, debit) },
				func() error { return pgx.BeginFunc(ctx, outer, nested) },
				func() error { return verdict })
		})
	})
}

func (b *bookings) withSQL(ctx context.Context, tx txn) error {
	exec := func(statement string) func() error { return func() error { return tx.exec(ctx, statement) } }
	return b.each(func(verdict error) error {
		err := b.do(exec("SAVEPOINT transfer"), exec(debit), exec(writeEntry), exec(credit),
			func() error { return verdict }, exec("RELEASE SAVEPOINT transfer"))
		if err != nil {
			_ = tx.exec(ctx, "ROLLBACK TO SAVEPOINT transfer")
		}
		return err
	})
}

const writeEntry = "INSERT INTO entry VALUES (0), (1)"

// withGORM uses GORM's nested transactions, which drop the error of their rollback.
func (b *bookings) withGORM(tx *gorm.DB) error {
	exec := func(statement string) func() error { return func() error { return tx.Exec(statement).Error } }
	return b.each(func(verdict error) error {
		return tx.Transaction(func(*gorm.DB) error {
			return b.do(exec(debit), exec(writeEntry), exec(credit), func() error { return verdict })
		})
	})
}

// atEveryStep runs a transaction once for each of its steps, at which end ends, and then once to
// its last step. After each run, the books must have what the result says. It returns the errors.
func (s *site) atEveryStep(run func(locked, end context.Context, b *bookings) error) (errs []error) {
	s.exec("INSERT INTO wallet VALUES (2, 0)")
	s.exec("CREATE TABLE entry (side INT)")
	var want int64
	for step := 1; ; step++ {
		locked := s.own(resource) // its patience is for one run, not for dozens
		end, cancel := context.WithCancel(locked)
		b := &bookings{stepsLeft: step, end: cancel}
		err := run(locked, end, b)
		cancel()
		if err == nil {
			want += b.booked
		} else {
			errs = append(errs, err)
		}
		require.NoError(s.t, s.store.Tx(locked, nothing), "this waits for the outcome")
		books := []int64{100 - s.balance(), s.number("SELECT cents FROM wallet WHERE id = 2"), s.number("SELECT count(*) FROM entry") / 2}
		require.Equal(s.t, []int64{want, want, want}, books, "debits, credits and entries, after step %d and the result %v", step, err)
		if b.stepsLeft > 0 {
			require.NoError(s.t, err, "the ctx has not ended")
			require.EqualValues(s.t, 2, b.booked)
			return errs
		}
	}
}

// requireCancelled checks that the errors deny a commit, and name the end of the ctx as the cause.
func requireCancelled(t *testing.T, errs []error) {
	require.NotEmpty(t, errs)
	for _, err := range errs {
		require.Equal(t, rolledBack, outcomeOf(err), err)
		require.ErrorIs(t, err, context.Canceled)
		require.NotContains(t, err.Error(), "close all rows")
	}
}

func TestTxPgxNeverCommitsHalfASavepoint(t *testing.T) {
	onEach(t, natives, func(t *testing.T, s *site) {
		requireCancelled(t, s.atEveryStep(func(_, ctx context.Context, b *bookings) error {
			return s.store.Tx(ctx, func(ctx context.Context, tx txn) error { return b.withPgx(ctx, ctx, tx.(pgxTxn)) })
		}))
	})
}

func TestHalfASavepointInSQLIsNeverCommitted(t *testing.T) {
	on(t, drivers, func(t *testing.T, s *site) {
		requireCancelled(t, s.atEveryStep(func(_, ctx context.Context, b *bookings) error { return s.store.Tx(ctx, b.withSQL) }))
	})
}

func TestHalfANestedTransactionOfGORMIsNeverCommitted(t *testing.T) {
	on(t, []backend{onPgx}, func(t *testing.T, s *site) {
		db := s.openGORM()
		requireCancelled(t, s.atEveryStep(func(_, ctx context.Context, b *bookings) error {
			return snippets.GORM(ctx, s.store.Store, db, func(_ context.Context, tx *gorm.DB) error { return b.withGORM(tx) })
		}))
	})
}

// This is the manual's rule for a shorter context, such as that of a time limit for each transfer.
func TestSavepointsWithTheContextOfTheFunctionUndoStatementsWhoseOwnHasEnded(t *testing.T) {
	on(t, natives, func(t *testing.T, s *site) {
		s.atEveryStep(func(locked, shorter context.Context, b *bookings) error {
			return s.store.Tx(locked, func(ctx context.Context, tx txn) error { return b.withPgx(ctx, shorter, tx.(pgxTxn)) })
		})
	})
}

func TestHalfASavepointAfterALossSaysSo(t *testing.T) {
	on(t, []backend{onNative}, func(t *testing.T, s *site) {
		held := redlock.FromContext(s.own(resource)).Context()
		err := fencesql.TxPgx(held, s.store.Store, wrappingPool{s.db.native, hideTx}, func(ctx context.Context, tx pgx.Tx) error {
			_ = pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
				return errors.Join(then(add(-1), func() { s.lose(held) })(ctx, pgxTxn{tx}), add(1)(ctx, pgxTxn{tx}))
			})
			return nil
		})
		require.EqualValues(t, 100, s.balance())
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, context.Canceled)
		require.ErrorContains(t, err, "not committed, because the ctx ended")
	})
}
