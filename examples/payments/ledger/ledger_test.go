package ledger

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	driversqlite "modernc.org/sqlite"
)

// site is the servers that several ledgers share. It is the connector of their database, so that it
// can break commits.
type site struct {
	t      *testing.T
	nodes  *redlocktest.Nodes
	path   string
	commit atomic.Pointer[func(driver.Tx) error] // if set, it replaces the next commit
}

func newSite(t *testing.T) *site {
	t.Parallel()
	return &site{t: t, nodes: redlocktest.Start(t, 3), path: filepath.Join(t.TempDir(), "test.db")}
}

// open returns the ledger of one process, with these accounts.
func (s *site) open(accounts map[string]int64) *Ledger {
	log := slog.New(slog.NewTextHandler(s.t.Output(), nil))
	locks, err := redlock.Open(s.nodes.URLs(), redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(nil))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = locks.Close() })
	db := sql.OpenDB(s)
	s.t.Cleanup(func() { _ = db.Close() })
	l, err := Open(s.t.Context(), Config{Locks: locks, LockWait: 10 * time.Second, DB: db, Dialect: fencesql.SQLite, Log: log})
	require.NoError(s.t, err)
	s.t.Cleanup(l.Close)
	for id, opening := range accounts {
		_, err := l.OpenAccount(s.t.Context(), id, opening)
		require.NoError(s.t, err)
	}
	return l
}

func (s *site) Driver() driver.Driver { return &driversqlite.Driver{} }

func (s *site) Connect(context.Context) (driver.Conn, error) {
	c, err := s.Driver().Open(s.path + "?_pragma=busy_timeout(30000)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)")
	return breakableConn{c, s}, err
}

type breakableConn struct {
	driver.Conn
	site *site
}

func (c breakableConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.(driver.ConnBeginTx).BeginTx(ctx, opts)
	return breakableTx{tx, c.site}, err
}

type breakableTx struct {
	driver.Tx
	site *site
}

func (tx breakableTx) Commit() error {
	if commit := tx.site.commit.Swap(nil); commit != nil {
		return (*commit)(tx.Tx)
	}
	return tx.Tx.Commit()
}

// requireBalances checks the balances, and that they equal the entries.
func requireBalances(t *testing.T, l *Ledger, want map[string]int64) {
	t.Helper()
	for id, balance := range want {
		a, err := l.Account(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, balance, a.Balance, id)
		var entries int64
		require.NoError(t, l.cfg.DB.QueryRow(`SELECT coalesce(sum(amount), 0) FROM entries WHERE account = $1`, id).Scan(&entries))
		require.Equal(t, balance, a.Opening+entries, id)
	}
}

func TestEachTransferOfABatchHasItsOwnOutcome(t *testing.T) {
	l := newSite(t).open(map[string]int64{"a": 100, "b": 0, "full": MaxAmount})
	batch := []Receipt{
		{Transfer{"1", "a", "b", 60}, Booked},
		{Transfer{"2", "a", "b", 60}, InsufficientFunds},
		{Transfer{"3", "a", "typo", 1}, UnknownPayee},
		{Transfer{"4", "typo", "a", 1}, UnknownPayer},
		{Transfer{"5", "a", "full", 1}, BalanceLimit},
		{Transfer{"1", "a", "b", 60}, Booked},
		{Transfer{`'"\<`, "b", "a", 10}, Booked},
		{Transfer{"007", "a", "b", 50}, Booked},
	}
	var transfers []Transfer
	for _, r := range batch {
		transfers = append(transfers, r.Transfer)
	}
	for range 2 { // the second time, the receipts come from the database
		receipts, err := l.settle(transfers, regular)
		require.NoError(t, err)
		for _, want := range batch {
			require.Equal(t, want, receipts[want.Key])
		}
		requireBalances(t, l, map[string]int64{"a": 0, "b": 100, "full": MaxAmount})
	}
	_, err := l.Account(t.Context(), "typo")
	require.ErrorIs(t, err, ErrNotFound)
}

func TestTwoProcessesCannotOverdrawAnAccount(t *testing.T) {
	s := newSite(t)
	ledgers := []*Ledger{s.open(map[string]int64{"a": 25, "b": 0}), s.open(nil)}
	var booked atomic.Int64
	var callers sync.WaitGroup
	for i := range 60 {
		callers.Go(func() {
			r, err := ledgers[i%2].Transfer(t.Context(), Transfer{fmt.Sprint(i), "a", "b", 1})
			if assert.NoError(t, err) && r.Status == Booked {
				booked.Add(1)
			}
		})
	}
	callers.Wait()
	require.EqualValues(t, 25, booked.Load())
	requireBalances(t, ledgers[0], map[string]int64{"a": 0, "b": 25})
}

func TestAKeyUsedAtOnceForDifferentAccountsBooksOneTransfer(t *testing.T) {
	l := newSite(t).open(map[string]int64{"a": 1, "b": 0, "c": 1, "d": 0})
	results := make(chan error)
	for _, transfer := range []Transfer{{"key", "a", "b", 1}, {"key", "c", "d", 1}} {
		go func() {
			_, err := l.Transfer(t.Context(), transfer)
			results <- err
		}()
	}
	first, second := <-results, <-results
	require.NotEqual(t, first == nil, second == nil)
	require.ErrorIs(t, errors.Join(first, second), ErrConflict)
	b, err := l.Account(t.Context(), "b")
	require.NoError(t, err)
	requireBalances(t, l, map[string]int64{"a": 1 - b.Balance, "c": b.Balance, "d": 1 - b.Balance})
}

func TestACommitWithoutAnAnswerIsBookedOnce(t *testing.T) {
	for name, end := range map[string]func(driver.Tx) error{"committed": driver.Tx.Commit, "rolled back": driver.Tx.Rollback} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			l := s.open(map[string]int64{"a": 100, "b": 0})
			s.commit.Store(new(func(tx driver.Tx) error { return errors.Join(end(tx), io.ErrUnexpectedEOF) }))
			r, err := l.Transfer(t.Context(), Transfer{"key", "a", "b", 30})
			require.NoError(t, err)
			require.Nil(t, s.commit.Load())
			require.Equal(t, Booked, r.Status)
			requireBalances(t, l, map[string]int64{"a": 70, "b": 30})
		})
	}
}

func TestALockLostDuringTheCommitIsBookedOnce(t *testing.T) {
	s := newSite(t)
	l := s.open(map[string]int64{"a": 100, "b": 0})
	var deleted atomic.Int64
	s.commit.Store(new(func(tx driver.Tx) error {
		for _, c := range s.nodes.Clients() {
			deleted.Add(c.Del(t.Context(), "lock:account:a").Val())
		}
		return tx.Commit()
	}))
	r, err := l.Transfer(t.Context(), Transfer{"key", "a", "b", 30})
	require.NoError(t, err)
	require.GreaterOrEqual(t, deleted.Load(), int64(2))
	require.Equal(t, Booked, r.Status)
	requireBalances(t, l, map[string]int64{"a": 70, "b": 30})
}

func TestABatchNamesTheAccountThatIsLocked(t *testing.T) {
	s := newSite(t)
	l, other := s.open(map[string]int64{"a": 100, "b": 0, "c": 0}), s.open(nil)
	l.cfg.LockWait = 50 * time.Millisecond
	for _, holder := range []*Ledger{other, l} {
		lock, err := holder.cfg.Locks.Lock(t.Context(), accountPrefix+"b")
		require.NoError(t, err)
		_, err = l.settle([]Transfer{{"1", "a", "b", 1}, {"2", "a", "c", 1}}, regular)
		require.Equal(t, &busyError{"b"}, err)
		require.NoError(t, lock.Unlock(t.Context()))
	}
}

func TestATransferThatIsSetAsideDoesNotBlockItsOtherAccount(t *testing.T) {
	s := newSite(t)
	l, other := s.open(map[string]int64{"hot": 100, "locked": 0}), s.open(nil)
	lock, err := other.cfg.Locks.Lock(t.Context(), accountPrefix+"locked")
	require.NoError(t, err)
	settled := make(chan error, 1)
	go func() {
		_, err := l.settle([]Transfer{{"1", "hot", "locked", 1}}, aside)
		settled <- err
	}()
	awaited := func(account string) bool {
		h, err := other.cfg.Locks.Inspect(t.Context(), accountPrefix+account)
		return err == nil && len(h.Waiting) > 0
	}
	require.Eventually(t, func() bool { return awaited("locked") }, time.Minute, 5*time.Millisecond)
	assert.False(t, awaited("hot"))
	require.NoError(t, lock.Unlock(t.Context()))
	require.NoError(t, <-settled)
}

// SQLite has one writer at a time, so the transaction itself stands in for the other one.
func TestAKeyThatIsTakenAfterTheReadFailsTheWrite(t *testing.T) {
	l := newSite(t).open(map[string]int64{"a": 1, "b": 0})
	tx, err := l.cfg.DB.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	batch := []Transfer{{"key", "a", "b", 1}}
	s, err := l.read(t.Context(), tx, batch)
	require.NoError(t, err)
	_, err = tx.Exec(`INSERT INTO transfers (key, payer, payee, amount, status) VALUES ('key', 'c', 'd', 1, 'booked')`)
	require.NoError(t, err)
	require.ErrorIs(t, l.write(t.Context(), tx, s.apply(batch)), errKeyTaken)
}
