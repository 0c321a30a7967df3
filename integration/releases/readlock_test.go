package releases

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// These tests follow the step for read locks in docs/upgrading.md. Payments keep out of an
// end-of-day close by a read lock before the step, by both locks during it, and by the database's
// lock after it. The old instances are imitated, because this checkout refuses their code.

type (
	statements = func(context.Context, *sql.Tx) error
	operation  func(context.Context, *redlock.Pool, *fencesql.Store, statements) error
)

func payBefore(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, book statements) error {
	day, err := pool.RLock(ctx, "day")
	if err != nil {
		return err
	}
	defer day.Unlock(ctx)
	return pool.Do(ctx, resource, func(ctx context.Context) error { return store.Tx(ctx, book) })
}

func payDuring(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, book statements) error {
	const account = "ann"
	day, err := pool.RLock(ctx, "day")
	if err != nil {
		return err
	}
	defer day.Unlock(ctx)
	return pool.Do(redlock.Outside(day.Context()), "account:"+account, func(ctx context.Context) error {
		return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "SELECT pg_advisory_xact_lock_shared(1)"); err != nil {
				return err
			}
			if err := book(ctx, tx); err != nil {
				return err
			}
			return day.Err() // Tx does not check a lock that Outside hides
		})
	}, redlock.WithMaxWait(2*time.Second))
}

func payAfter(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, book statements) error {
	return pool.Do(ctx, resource, func(ctx context.Context) error {
		return store.Tx(ctx, after("SELECT pg_advisory_xact_lock_shared(1)", book))
	})
}

func closeBefore(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, sum statements) error {
	return pool.Do(ctx, "day", func(ctx context.Context) error { return store.Tx(ctx, sum) })
}

func closeDuringAndAfter(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, sum statements) error {
	return closeBefore(ctx, pool, store, after("SELECT pg_advisory_xact_lock(1)", sum))
}

func after(first string, rest statements) statements {
	return func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, first); err != nil {
			return err
		}
		return rest(ctx, tx)
	}
}

func TestTheStepForReadLocksKeepsPaymentsOutOfAClose(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	payer, closer := b.open(), b.open()
	for name, c := range map[string]struct {
		pay, close operation
		counted    int
	}{
		"first deploy, an old payment": {payBefore, closeDuringAndAfter, 1},
		"first deploy, an old close":   {payDuring, closeBefore, 1},
		"between the deploys":          {payDuring, closeDuringAndAfter, 1},
		"second deploy":                {payAfter, closeDuringAndAfter, 1},
		"both deploys in one":          {payAfter, closeBefore, 0},
	} {
		_, err := b.db.Exec("DELETE FROM payment")
		require.NoError(t, err)
		var counted int
		closed := make(chan error, 1)

		// The close begins between the payment's write and its commit.
		require.NoError(t, c.pay(t.Context(), payer, b.store, after(insertPayment, func(context.Context, *sql.Tx) error {
			go func() {
				closed <- c.close(t.Context(), closer, b.store, func(ctx context.Context, tx *sql.Tx) error {
					return tx.QueryRowContext(ctx, countPayments).Scan(&counted)
				})
			}()
			b.await("the close waits or is over", func() bool {
				day, err := closer.Inspect(t.Context(), "day")
				return len(closed) > 0 || b.count(countBlocked) > 0 || err == nil && day != nil && len(day.Waiting) > 0
			})
			return nil
		})), name)
		require.NoError(t, <-closed, name)
		require.Equal(t, c.counted, counted, name)
	}
}

// An old close takes no lock of the database, so only the read lock keeps it out.
func TestTheStepForReadLocksCommitsNothingAfterTheirLoss(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	lost := make(chan redlock.Event, 2)
	pool := b.open(redlock.WithObserver(redlock.Observer{Lost: func(e redlock.Event) { lost <- e }}))
	err := payDuring(t.Context(), pool, b.store, after(insertPayment, func(ctx context.Context, _ *sql.Tx) error {
		for _, c := range b.Clients() {
			require.NoError(t, c.Del(ctx, "lock:day").Err())
		}
		b.await("the read lock is lost", func() bool { return len(lost) > 0 })
		return nil
	}))
	require.ErrorIs(t, err, redlock.ErrLost)
	require.Zero(t, b.count(countPayments))
}

const (
	insertPayment = "INSERT INTO payment DEFAULT VALUES"
	countPayments = "SELECT count(*) FROM payment"
	countBlocked  = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
)

// bank is one node, and a PostgreSQL server of its own with a table of payments.
type bank struct {
	*keyspace
	db    *sql.DB
	store *fencesql.Store
}

func newBank(t *testing.T) bank {
	db := databases.Start(t).Postgres(t).Open(t)
	_, err := db.Exec("CREATE TABLE payment ()")
	require.NoError(t, err)
	store, err := fencesql.New(db, fencesql.Postgres)
	require.NoError(t, err)
	require.NoError(t, store.CreateTable(t.Context()))
	k := newKeyspaceOf(t, 1, nil)
	redlocktest.Init(t, k.Clients()...)
	return bank{k, db, store}
}

func (b bank) open(opts ...redlock.Option) *redlock.Pool {
	pool, err := redlock.Open(b.URLs(), append(opts, redlock.WithLogger(nil))...)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = pool.Close() })
	return pool
}

func (b bank) count(query string) (n int) {
	require.NoError(b.t, b.db.QueryRow(query).Scan(&n))
	return n
}
