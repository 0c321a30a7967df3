// Package ledger moves money between accounts, from any number of processes.
//
// A batch of transfers locks its accounts, and then reads, decides and writes in one fenced
// transaction. The lock makes processes take turns. The fence keeps the books right when the lock
// cannot: its owner was paused, or Redis lost its keys.
package ledger

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

const (
	// accountPrefix and an account's ID are the name of its lock.
	accountPrefix = "account:"
	// txTimeout keeps a database that hangs from holding accounts locked. Under fencesql it is safe
	// to give up at any point.
	txTimeout = 10 * time.Second
)

// Config is what a ledger runs on. All fields are required.
type Config struct {
	Locks *redlock.Pool
	// LockWait is how long a batch waits for its accounts, in each of a transfer's three attempts.
	LockWait time.Duration
	DB       *sql.DB
	Dialect  fencesql.Dialect // Postgres or SQLite
	Log      *slog.Logger
}

// Ledger is one process's access to the books. Its methods are safe for concurrent use.
type Ledger struct {
	cfg     Config
	sql     *statements
	store   *fencesql.Store
	batcher *batcher
}

// Open creates the tables that are missing. Close the ledger before its pool and its database.
func Open(ctx context.Context, cfg Config) (*Ledger, error) {
	l := &Ledger{cfg: cfg, sql: dialects[cfg.Dialect]}
	if l.sql == nil {
		return nil, errors.New("the ledger needs PostgreSQL or SQLite")
	}
	var err error
	if l.store, err = fencesql.New(cfg.DB, cfg.Dialect); err != nil {
		return nil, err
	}
	if _, err := cfg.DB.ExecContext(ctx, l.sql.schema); err != nil {
		return nil, fmt.Errorf("create tables: %w", err)
	}
	if err := l.store.CreateTable(ctx); err != nil {
		return nil, err
	}
	l.batcher = newBatcher(l.settle)
	return l, nil
}

// Close refuses new transfers, and waits for those under way. That includes batches whose callers
// have all left.
func (l *Ledger) Close() { l.batcher.close() }

// Ready returns nil if the database answers and a quorum of Redis nodes votes.
func (l *Ledger) Ready(ctx context.Context) error {
	if err := l.cfg.DB.PingContext(ctx); err != nil {
		return err
	}
	return l.cfg.Locks.Ready(ctx)
}

// OpenAccount creates an account, and may be repeated with the same opening balance. It needs no
// lock, as it changes no row that exists.
func (l *Ledger) OpenAccount(ctx context.Context, id string, opening int64) (Account, error) {
	if !idPattern.MatchString(id) {
		return Account{}, invalidID("the account's ID")
	}
	if opening < 0 || opening > MaxAmount {
		return Account{}, fmt.Errorf("%w: opening_balance must be an integer from 0 to %d", ErrInvalid, int64(MaxAmount))
	}
	const insert = `INSERT INTO accounts (id, opening, balance) VALUES ($1, $2, $2) ON CONFLICT DO NOTHING`
	if _, err := l.cfg.DB.ExecContext(ctx, insert, id, opening); err != nil {
		return Account{}, err
	}
	a, err := l.Account(ctx, id)
	if err == nil && a.Opening != opening {
		return Account{}, fmt.Errorf("%w: the account exists, with another opening balance", ErrConflict)
	}
	return a, err
}

// Account returns an account as it was last committed.
func (l *Ledger) Account(ctx context.Context, id string) (Account, error) {
	if !idPattern.MatchString(id) {
		return Account{}, ErrNotFound
	}
	a := Account{ID: id}
	err := l.cfg.DB.QueryRowContext(ctx, `SELECT opening, balance FROM accounts WHERE id = $1`, id).Scan(&a.Opening, &a.Balance)
	if errors.Is(err, sql.ErrNoRows) {
		return Account{}, ErrNotFound
	}
	return a, err
}

// Transfer books or refuses t, once for its key, and returns the receipt when that is committed.
// ErrInvalid and ErrConflict are final, too. After any other error, also that of ctx, t may be
// booked now or later: repeat the call to get its receipt.
func (l *Ledger) Transfer(ctx context.Context, t Transfer) (Receipt, error) {
	if err := t.validate(); err != nil {
		return Receipt{}, err
	}
	r, err := l.batcher.submit(ctx, t)
	if err == nil && r.Transfer != t {
		return Receipt{}, fmt.Errorf("%w: the idempotency key belongs to a different transfer; use a new key", ErrConflict)
	}
	return r, err
}

// settle books a batch under the locks of all its accounts, and returns the receipts by key. After
// any error it may be called again, even after fencesql.ErrCommitUnknown: the next transaction
// waits at the fence until this one has ended, and then finds the keys or not.
func (l *Ledger) settle(batch []Transfer, lane lane) (receipts map[string]Receipt, err error) {
	var accounts []string
	for _, t := range batch {
		accounts = append(accounts, accountPrefix+t.From, accountPrefix+t.To)
	}

	// Without WithFair, small batches could starve a large one. With it, later batches wait even
	// for those of its accounts that are free.
	opts := []redlock.LockOption{redlock.WithMaxWait(l.cfg.LockWait)}
	if lane == regular {
		opts = append(opts, redlock.WithFair())
	}

	// The batch serves many requests, so it runs on the context of none.
	err = l.cfg.Locks.MultiDo(context.Background(), accounts, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, txTimeout)
		defer cancel()
		for { // each repetition knows one more of the batch's keys
			err := l.store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) (err error) {
				receipts, err = l.book(ctx, tx, batch)
				return err
			})
			if !errors.Is(err, errKeyTaken) {
				return err
			}
		}
	}, opts...)
	if err == nil {
		return receipts, nil
	}
	if denied, ok := errors.AsType[*redlock.QuorumError](err); ok && errors.Is(err, redlock.ErrHeld) && denied.Holder != nil {
		l.cfg.Log.Info("account is busy", "transfers", len(batch), "holder", denied.Holder)
		return nil, &busyError{account: strings.TrimPrefix(denied.Holder.Resource, accountPrefix)}
	}
	if isRejection(err) {
		if len(batch) == 1 {
			l.cfg.Log.Warn("transfer rejected", "key", batch[0].Key, "error", err)
		}
		return nil, fmt.Errorf("%w: %w", errRejected, err)
	}
	l.cfg.Log.Warn("batch failed", "transfers", len(batch), "error", err)
	return nil, err
}
