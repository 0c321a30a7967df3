package docexamples

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

var servers = databases.Set{NoSync: true}

func TestMain(m *testing.M) {
	m.Run()
	if err := servers.Close(); err != nil {
		panic(err)
	}
}

// bank has one account, "ann", with 100 cents.
type bank struct {
	t     *testing.T
	nodes *redlocktest.Nodes
	db    *sql.DB
	store *fencesql.Store
}

func newBank(t *testing.T, db *sql.DB, dialect fencesql.Dialect) *bank {
	store, err := fencesql.New(db, dialect)
	require.NoError(t, err)
	require.NoError(t, store.CreateTable(t.Context()))
	b := &bank{t, redlocktest.Start(t, 3), db, store}
	b.exec(`CREATE TABLE entries (id TEXT PRIMARY KEY, account TEXT, cents BIGINT)`)
	b.exec(`INSERT INTO entries VALUES ('deposit', 'ann', 100)`)
	return b
}

func (b *bank) exec(statement string) {
	_, err := b.db.ExecContext(b.t.Context(), statement)
	require.NoError(b.t, err)
}

func (b *bank) number(query string) (n int64) {
	require.NoError(b.t, b.db.QueryRowContext(b.t.Context(), query).Scan(&n))
	return n
}

func (b *bank) balance() int64 { return b.number(`SELECT SUM(cents) FROM entries`) }

// withdraw starts a withdrawal on a pool of its own, as another process would.
func (b *bank) withdraw(ctx context.Context, key, account string, cents int64) <-chan error {
	pool, err := redlock.Open(b.nodes.URLs(), redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = pool.Close() })
	result := make(chan error, 1)
	go func() { result <- Withdraw(ctx, pool, b.store, key, account, cents) }()
	return result
}

func TestWithdrawBooksEachPaymentOnceAndRefusesTheRest(t *testing.T) {
	check := func(t *testing.T, b *bank) {
		ctx := t.Context()
		require.NoError(t, <-b.withdraw(ctx, "first", "ann", 60))
		require.NoError(t, <-b.withdraw(ctx, "first", "ann", 60), "a retry")
		require.ErrorIs(t, <-b.withdraw(ctx, "first", "ann", 10), ErrRefused, "the same key for another amount")
		require.ErrorIs(t, <-b.withdraw(ctx, "deposit", "ann", -100), ErrRefused, "the key and the amount of a deposit")
		b.exec(`INSERT INTO entries VALUES ('gift', 'bob', 60)`)
		require.ErrorIs(t, <-b.withdraw(ctx, "first", "bob", 60), ErrRefused, "the same key for another account")
		b.exec(`DELETE FROM entries WHERE account = 'bob'`)
		require.ErrorIs(t, <-b.withdraw(ctx, "too much", "ann", 41), ErrRefused)
		require.ErrorIs(t, <-b.withdraw(ctx, "negative", "ann", -1), ErrRefused)
		require.ErrorIs(t, <-b.withdraw(ctx, "mistyped", "an", 1), ErrRefused)
		require.ErrorIs(t, <-b.withdraw(ctx, "", "ann", 1), ErrRefused, "no key")
		require.ErrorIs(t, <-b.withdraw(ctx, "no amount", "ann", 0), ErrRefused)
		require.Equal(t, int64(40), b.balance())
		b.exec(`INSERT INTO entries VALUES ('stray deposit', '', 100)`)
		require.ErrorIs(t, <-b.withdraw(ctx, "no account", "", 1), ErrRefused)
	}
	t.Run("SQLite", func(t *testing.T) {
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "db"))
		require.NoError(t, err)
		defer db.Close()
		check(t, newBank(t, db, fencesql.SQLite))
	})
	for _, driver := range []databases.Driver{databases.PGX, databases.PQ} {
		t.Run(string(driver), func(t *testing.T) {
			database := servers.Postgres(t)
			database.Driver = driver
			check(t, newBank(t, database.Open(t), fencesql.Postgres))
		})
	}
}

// stall makes PostgreSQL stop the commit of the payment "first" until resume is called.
func (b *bank) stall() (resume func()) {
	b.exec(`CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END'`)
	b.exec(`CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON entries INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.id = 'first') EXECUTE FUNCTION stall()`)
	tx, err := b.db.BeginTx(b.t.Context(), nil)
	require.NoError(b.t, err)
	_, err = tx.ExecContext(b.t.Context(), `SELECT pg_advisory_xact_lock(1)`)
	require.NoError(b.t, err)
	return func() { require.NoError(b.t, tx.Rollback()) }
}

// awaitBlocked waits until n transactions wait in PostgreSQL, or the payment has ended.
func (b *bank) awaitBlocked(n int64, payment <-chan error) {
	require.Eventually(b.t, func() bool {
		return len(payment) > 0 || b.number(`SELECT COUNT(*) FROM pg_locks WHERE NOT granted`) == n
	}, time.Minute, 5*time.Millisecond)
}

func TestWithdrawDoesNotOverdrawThoughItsLockIsLostDuringCommit(t *testing.T) {
	b := newBank(t, servers.Postgres(t).Open(t), fencesql.Postgres)
	resume := b.stall()
	first := b.withdraw(t.Context(), "first", "ann", 100)
	b.awaitBlocked(1, first)
	for _, client := range b.nodes.Clients() {
		require.NoError(t, client.Del(t.Context(), "lock:account:ann").Err())
	}
	second := b.withdraw(t.Context(), "second", "ann", 100)
	b.awaitBlocked(2, second)
	resume()
	require.ErrorIs(t, <-second, ErrRefused)
	<-first
	require.NoError(t, <-b.withdraw(t.Context(), "first", "ann", 100), "the retry finds the payment")
	require.Zero(t, b.balance())
}

func TestRetryEndsAndNeverHidesAnAttemptThatMayHavePaid(t *testing.T) {
	for name, c := range map[string]struct {
		results   []error // of all attempts
		cancelled bool
		want      error
	}{
		"paid at last":       {results: []error{fencesql.ErrStale, fencesql.ErrCommitUnknown, nil}},
		"refused":            {results: []error{redlock.ErrHeld, ErrRefused}, want: ErrRefused},
		"unknown, then busy": {results: []error{fencesql.ErrCommitUnknown, redlock.ErrHeld, redlock.ErrHeld}, want: ErrUnknown},
		"the caller is gone": {results: []error{errors.New("connection reset")}, cancelled: true, want: ErrUnknown},
		"the pool is closed": {results: []error{fencesql.ErrCommitUnknown, redlock.ErrClosed}, want: ErrUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if c.cancelled {
					cancel()
				}
				attempts := 0
				err := Retry(ctx, func(context.Context) error { attempts++; return c.results[attempts-1] })
				require.ErrorIs(t, err, c.want)
				require.NotErrorIs(t, err, redlock.ErrHeld)
				require.Len(t, c.results, attempts)
			})
		})
	}
}

func TestRetryOutlastsTheLockDelay(t *testing.T) {
	for name, wait := range map[string]time.Duration{"with the README's wait": 2 * time.Second, "without a wait": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool, err := redlock.New(redlocktest.Start(t, 3).Clients(), redlock.WithLogger(nil))
				require.NoError(t, err)
				defer pool.Close()
				requests, began := 0, time.Now()
				require.NoError(t, Retry(t.Context(), func(ctx context.Context) error {
					return pool.Do(ctx, "account:ann", func(context.Context) error {
						if requests++; requests > 1 {
							return nil
						}
						time.Sleep(time.Second)
						return &url.Error{Op: "Post", URL: "/payments", Err: context.DeadlineExceeded}
					}, redlock.WithMaxWait(wait))
				}))
				require.Equal(t, 2, requests)
				require.Less(t, time.Since(began), 10*time.Second)
			})
		})
	}
}

func TestRetryEndsWithItsContextDuringAPause(t *testing.T) {
	for _, timeout := range []time.Duration{time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			err := Retry(ctx, func(ctx context.Context) error {
				require.NoError(t, ctx.Err(), "an attempt after the end")
				return redlock.ErrHeld
			})
			require.ErrorIs(t, err, ErrUnknown)
			require.Equal(t, timeout, time.Since(began))
		})
	}
}
