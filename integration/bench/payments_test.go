package bench

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/payments/ledger"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/integration/databases"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	bankAccounts = 10_000
	bankOpening  = 1_000_000
	// hotAccount sorts after the others, which are numbers: who locks in order holds it for the
	// shortest time.
	hotAccount = "shop"

	bankInstances = 4 // of each variant, as of a service; each has its own Redis clients
	bankCallers   = 512
	bankConns     = 16 * bankInstances
)

// payFunc books one transfer.
type payFunc func(ctx context.Context, t ledger.Transfer) error

// bank is the servers of BenchmarkPayments, at a distance, and its books.
type bank struct {
	urls   []string
	db     *sql.DB
	native *pgxpool.Pool // as many connections as db
	keys   atomic.Int64  // numbers the transfers
	booked int           // how many have been acknowledged
}

// BenchmarkPayments measures payments a second, with Redis and PostgreSQL 2 ms away. Every variant
// checks the idempotency key and the funds, and writes two balances, two entries, the transfer and
// an outbox event.
func BenchmarkPayments(b *testing.B) {
	bank := openBank(b, distance{2})
	var ls []locker
	instances := map[string][]payFunc{}
	for _, v := range []struct {
		name string
		open func(testing.TB) payFunc
	}{
		{rowLocksName, bank.byRowLocks}, {"row locks, batched", bank.byBatchedRowLocks}, {redsyncName, bank.byRedsync},
		{redlockName, bank.byRedlock}, {"redlock, pgxpool", bank.byRedlockOnPgxpool},
		{"redlock, payer only", bank.byPayersLock}, {"redlock, batched", bank.byLedger},
	} {
		if selected(b, v.name) {
			ls = append(ls, locker{name: v.name})
			for range bankInstances {
				instances[v.name] = append(instances[v.name], v.open(b))
			}
			// This opens connections, and prepares statements.
			bank.measure(b, instances[v.name], time.Second, betweenAny)
		}
	}

	t := newTable("accounts", "variant", "payments/s", "vs redsync", "p50", "p99")
	for _, load := range []struct {
		name string
		draw func() (from, to string)
	}{{"1 hot", toHot}, {"10 000", betweenAny}} {
		all := alternate(ls, roundsOr(b, 3), func(l locker, _ int) sample { return bank.measure(b, instances[l.name], time.Second, load.draw) })
		for i, s := range all {
			var vsRedsync any
			if peer := indexOf(ls, redsyncName); peer >= 0 {
				vsRedsync = times(ratio(s, all[peer], perSec))
			}
			t.add(load.name, ls[i].name, median(s, perSec), vsRedsync, median(s, p50), median(s, p99))
		}
	}
	t.print()
}

func toHot() (from, to string) { return fmt.Sprint(rand.IntN(bankAccounts)), hotAccount }

func betweenAny() (from, to string) {
	i := rand.IntN(bankAccounts)
	return fmt.Sprint(i), fmt.Sprint((i + 1 + rand.IntN(bankAccounts-1)) % bankAccounts)
}

func openBank(b testing.TB, d distance) *bank {
	database := databases.Start(b).Postgres(b)
	there := far(b, append(startNodes(b).URLs(), "postgres://"+database.Addr), d)
	database.Addr = hostPort(b, there[nodes])
	k := &bank{urls: there[:nodes], db: database.Open(b)}
	k.db.SetMaxOpenConns(bankConns)
	k.db.SetMaxIdleConns(bankConns)
	var err error
	k.native, err = pgxpool.New(b.Context(), fmt.Sprint(database.DSN(), "&pool_max_conns=", bankConns))
	require.NoError(b, err)
	b.Cleanup(k.native.Close)
	k.openLedger(b).Close() // creates the tables
	_, err = k.db.Exec(`INSERT INTO accounts SELECT id, $1, $1 FROM (SELECT generate_series(0, $2 - 1)::text UNION SELECT $3) AS ids(id)`,
		bankOpening, bankAccounts, hotAccount)
	require.NoError(b, err)
	return k
}

// measure has bankCallers pay without a pause for d, waits for the payments under way, and checks
// the books.
func (k *bank) measure(b testing.TB, instances []payFunc, d time.Duration, draw func() (from, to string)) sample {
	ctx, cancel := context.WithTimeout(context.Background(), d+2*time.Minute)
	defer cancel()
	took, elapsed := k.payFor(ctx, b, instances, bankCallers, d, draw)
	k.book(b, len(took))
	return sample{perSec: float64(len(took)) / elapsed.Seconds(), p50: quantile(took, 0.5), p99: quantile(took, 0.99)}
}

// payFor has the callers begin payments for d, and returns the time of each one that has succeeded.
// If ctx is cancelled, the payments that still wait may fail.
func (k *bank) payFor(ctx context.Context, b testing.TB, instances []payFunc, callers int, d time.Duration,
	draw func() (from, to string)) (took []time.Duration, elapsed time.Duration) {
	var running sync.WaitGroup
	var mu sync.Mutex // guards took
	start := time.Now()
	for i := range callers {
		running.Go(func() {
			for began := time.Now(); began.Sub(start) < d; began = time.Now() {
				t := ledger.Transfer{Key: fmt.Sprint("payment-", k.keys.Add(1)), Amount: 1}
				t.From, t.To = draw()
				err := instances[i%len(instances)](ctx, t)
				if errors.Is(err, context.Canceled) && ctx.Err() != nil || !assert.NoError(b, err) {
					return
				}
				mu.Lock()
				took = append(took, time.Since(began))
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return took, time.Since(start)
}

// book notes further acknowledged payments, and checks the books.
func (k *bank) book(b testing.TB, payments int) {
	k.booked += payments
	k.audit(b)
}

// audit checks that the acknowledged payments, and no others, are in all tables, and that each
// balance equals its entries.
func (k *bank) audit(b testing.TB) {
	type totals struct{ transfers, entries, events, money, wrongBalances int }
	var got totals
	require.NoError(b, k.db.QueryRow(`
		SELECT (SELECT count(*) FROM transfers WHERE status = 'booked'), (SELECT count(*) FROM entries), (SELECT count(*) FROM outbox),
			sum(balance), count(*) FILTER (WHERE balance <> opening + coalesce(moved, 0))
		FROM accounts LEFT JOIN (SELECT account, sum(amount) AS moved FROM entries GROUP BY account) AS e ON account = id`,
	).Scan(&got.transfers, &got.entries, &got.events, &got.money, &got.wrongBalances))
	require.Equal(b, totals{k.booked, 2 * k.booked, k.booked, bankOpening * (bankAccounts + 1), 0}, got)
}

func (k *bank) byRowLocks(testing.TB) payFunc {
	return func(ctx context.Context, t ledger.Transfer) error {
		return k.unfenced(ctx, func(ctx context.Context, tx *sql.Tx) error { return pay(ctx, tx, t, readForPayment+" FOR UPDATE") })
	}
}

// byRedsync has no fence in its transaction, and so one statement less.
func (k *bank) byRedsync(b testing.TB) payFunc {
	locked := k.newRedsync(b)
	return func(ctx context.Context, t ledger.Transfer) error {
		return locked(ctx, []string{min(t.From, t.To), max(t.From, t.To)}, func(ctx context.Context) error {
			return k.unfenced(ctx, func(ctx context.Context, tx *sql.Tx) error { return pay(ctx, tx, t, readForPayment) })
		})
	}
}

// newRedsync returns a function that runs work under the locks of accounts, which it takes in their
// order. The end of ctx interrupts neither an acquire nor the work.
//
// It uses the faster driver. An instance's callers queue in front of redsync, so that only one of
// them polls Redis for an account, and can do so every few milliseconds. FailFast gains nothing at
// equal distances.
func (k *bank) newRedsync(b testing.TB) func(ctx context.Context, accounts []string, work func(context.Context) error) error {
	l := redsyncLocker(onRueidis(b, k.urls), redsync.WithExpiry(defaultTTL), redsync.WithTries(1<<30),
		redsync.WithRetryDelayFunc(func(int) time.Duration { return rand.N(10 * time.Millisecond) }))
	var queues sync.Map // a *sync.Mutex for each account
	return func(ctx context.Context, accounts []string, work func(context.Context) error) error {
		for _, account := range accounts {
			queue, _ := queues.LoadOrStore(account, new(sync.Mutex))
			queue.(*sync.Mutex).Lock()
			defer queue.(*sync.Mutex).Unlock()
			if ctx.Err() != nil {
				return ctx.Err()
			}
			unlock, err := l.lock(context.WithoutCancel(ctx), "redsync:"+account)
			if err != nil {
				return err
			}
			defer unlock() // after a failure the key expires, and the delay counts
		}
		return work(context.WithoutCancel(ctx))
	}
}

func (k *bank) byRedlock(b testing.TB) payFunc {
	pool := k.openPool(b)
	store, err := fencesql.New(k.db, fencesql.Postgres)
	require.NoError(b, err)
	return func(ctx context.Context, t ledger.Transfer) error {
		return pool.MultiDo(ctx, []string{"account:" + t.From, "account:" + t.To}, func(ctx context.Context) error {
			return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error { return pay(ctx, tx, t, readForPayment) })
		})
	}
}

// byPayersLock locks only the account whose balance it decides on.
func (k *bank) byPayersLock(b testing.TB) payFunc {
	pool := k.openPool(b)
	store, err := fencesql.New(k.db, fencesql.Postgres)
	require.NoError(b, err)
	return func(ctx context.Context, t ledger.Transfer) error {
		return pool.Do(ctx, "account:"+t.From, func(ctx context.Context) error {
			return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error { return withdraw(ctx, tx, t) })
		})
	}
}

// withdraw is pay under the payer's lock alone.
func withdraw(ctx context.Context, tx *sql.Tx, t ledger.Transfer) error {
	if _, err := approve(ctx, tx, t, readForPayment); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, addToBalances+recordPayment, t.Key, t.From, t.To, t.Amount)
	return err
}

// byLedger is the code of examples/payments, without HTTP.
func (k *bank) byLedger(b testing.TB) payFunc {
	books := k.openLedger(b)
	return func(ctx context.Context, t ledger.Transfer) error {
		_, err := books.Transfer(ctx, t)
		return err
	}
}

func (k *bank) openPool(b testing.TB) *redlock.Pool {
	p := openPool(b, k.urls)
	awaitAllNodes(b, p)
	return p
}

// openLedger returns a ledger that waits for an account as long as the other variants do.
func (k *bank) openLedger(b testing.TB) *ledger.Ledger {
	cfg := ledger.Config{Locks: k.openPool(b), LockWait: time.Minute, DB: k.db, Dialect: fencesql.Postgres, Log: slog.Default()}
	books, err := ledger.Open(b.Context(), cfg)
	require.NoError(b, err)
	b.Cleanup(books.Close)
	return books
}

// unfenced runs fn in a plain transaction. ctx limits only the wait for a connection.
func (k *bank) unfenced(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	conn, err := k.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx = context.WithoutCancel(ctx)
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := fn(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

const (
	readForPayment = `SELECT id, balance, EXISTS (SELECT FROM transfers WHERE key = $1) FROM accounts WHERE id IN ($2, $3) ORDER BY id`

	// A write is one of these two, followed by recordPayment.
	setBalances   = `WITH balances AS (UPDATE accounts SET balance = CASE id WHEN $2 THEN $5::bigint ELSE $6::bigint END WHERE id IN ($2, $3))`
	addToBalances = `
		WITH balances AS (
			UPDATE accounts SET balance = balance + CASE id WHEN $2 THEN -$4::bigint ELSE $4 END
			WHERE id = ANY (ARRAY(SELECT id FROM accounts WHERE id IN ($2, $3) ORDER BY id FOR UPDATE))
		)`
	recordPayment = `, entries AS (
			INSERT INTO entries (key, account, amount) VALUES ($1, $2, -$4::bigint), ($1, $3, $4)
		), events AS (
			INSERT INTO outbox (event) VALUES (json_build_object('key', $1, 'from', $2, 'to', $3, 'amount', $4, 'status', 'booked'))
		)
		INSERT INTO transfers (key, payer, payee, amount, status) VALUES ($1, $2, $3, $4, 'booked')`
)

// pay does for one transfer what the ledger does for a batch, also with two statements.
func pay(ctx context.Context, tx *sql.Tx, t ledger.Transfer, read string) error {
	balances, err := approve(ctx, tx, t, read)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, setBalances+recordPayment, t.Key, t.From, t.To, t.Amount, balances[t.From]-t.Amount, balances[t.To]+t.Amount)
	return err
}

var errRefused = errors.New("the key is used, or the funds are insufficient")

// approve returns the two balances, or errRefused.
func approve(ctx context.Context, tx *sql.Tx, t ledger.Transfer, read string) (map[string]int64, error) {
	balances, err := readBalances(ctx, tx, read, t.Key, t.From, t.To)
	if err == nil && !covers(balances, t) {
		return nil, errRefused
	}
	return balances, err
}

func covers(balances map[string]int64, t ledger.Transfer) bool {
	return len(balances) == 2 && balances[t.From] >= t.Amount
}

// readBalances runs a query whose rows have an account, its balance, and whether an idempotency key
// is used.
func readBalances(ctx context.Context, tx *sql.Tx, query string, args ...any) (map[string]int64, error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	return scanBalances(rows)
}

func scanBalances(rows interface {
	Next() bool
	Scan(dest ...any) error
	Err() error
}) (map[string]int64, error) {
	balances := map[string]int64{}
	for rows.Next() {
		var id string
		var balance int64
		var repeated bool
		if err := rows.Scan(&id, &balance, &repeated); err != nil || repeated {
			return nil, cmp.Or(err, errRefused)
		}
		balances[id] = balance
	}
	return balances, rows.Err()
}
