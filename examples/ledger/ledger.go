// Package ledger moves money between accounts in PostgreSQL.
package ledger

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

// Schema belongs in your migrations. Fencing needs no column in these tables.
const Schema = `
CREATE TABLE account (id TEXT PRIMARY KEY, cents BIGINT NOT NULL CHECK (cents >= 0));
CREATE TABLE transfer (
	key      TEXT PRIMARY KEY,
	source   TEXT NOT NULL REFERENCES account,
	target   TEXT NOT NULL REFERENCES account,
	cents    BIGINT NOT NULL,
	sent     BOOLEAN NOT NULL DEFAULT false,
	attempts INT NOT NULL DEFAULT 0,
	due      TIMESTAMPTZ NOT NULL DEFAULT now()
);
CREATE INDEX unsent ON transfer (due) WHERE target = 'bank' AND NOT sent;
INSERT INTO account VALUES ('bank', 0);`

type Ledger struct {
	pool  *redlock.Pool
	store *fencesql.Store
}

func New(ctx context.Context, pool *redlock.Pool, db *sql.DB) (*Ledger, error) {
	store, err := fencesql.New(db, fencesql.Postgres)
	if err != nil {
		return nil, err
	}
	if err := store.CreateTable(ctx); err != nil {
		return nil, err
	}
	return &Ledger{pool, store}, nil
}

// Transfer is one payment. The client chooses Key, and sends the same one when it retries.
type Transfer struct {
	Key, From, To string
	Cents         int64
}

// These errors refuse a transfer. After any other it may be booked: repeat it with the same key.
var (
	ErrInvalid   = errors.New("a transfer needs a key, two different accounts and a positive amount")
	ErrKeyReused = errors.New("the key belongs to another transfer")
	ErrNoAccount = errors.New("no such account")
	ErrNoFunds   = errors.New("insufficient funds")
)

// Transfer books t once, however often it is called.
func (l *Ledger) Transfer(ctx context.Context, t Transfer) error {
	if t.Key == "" || t.From == "" || t.To == "" || t.From == t.To || t.Cents <= 0 {
		return ErrInvalid
	}
	return l.pool.MultiDo(ctx, []string{"account:" + t.From, "account:" + t.To}, func(ctx context.Context) error {
		return l.retry(ctx, t.book)
	}, redlock.WithMaxWait(2*time.Second), redlock.WithMaxHold(time.Minute))
}

func (t Transfer) book(ctx context.Context, tx *sql.Tx) error {
	booked := Transfer{Key: t.Key}
	err := tx.QueryRowContext(ctx, `SELECT source, target, cents FROM transfer WHERE key = $1`, t.Key).
		Scan(&booked.From, &booked.To, &booked.Cents)
	switch {
	case err == nil && booked == t:
		return nil
	case err == nil:
		return ErrKeyReused
	case !errors.Is(err, sql.ErrNoRows):
		return err
	}

	var balance int64
	err = tx.QueryRowContext(ctx, `SELECT s.cents FROM account s, account t WHERE s.id = $1 AND t.id = $2`, t.From, t.To).Scan(&balance)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return ErrNoAccount
	case err != nil:
		return err
	case balance < t.Cents:
		return ErrNoFunds
	}

	if _, err := tx.ExecContext(ctx, `UPDATE account SET cents = cents - $2 WHERE id = $1`, t.From, t.Cents); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE account SET cents = cents + $2 WHERE id = $1`, t.To, t.Cents); err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `INSERT INTO transfer (key, source, target, cents) VALUES ($1, $2, $3, $4)`, t.Key, t.From, t.To, t.Cents)
	return err
}

// retry repeats a transaction after a conflict or an unknown outcome, until ctx ends with its lock.
// fn must be idempotent.
func (l *Ledger) retry(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	var unknown error // a later error must not hide that an earlier attempt may have been committed
	for attempt := 1; ; attempt++ {
		err := l.store.Tx(ctx, fn)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, fencesql.ErrCommitUnknown):
			unknown = err
		case !fencesql.IsConflict(err):
			return errors.Join(err, unknown)
		}
		time.Sleep(rand.N(time.Millisecond << min(attempt, 8)))
	}
}

// ErrRejected is for send to wrap if the bank works, but refuses this payout. Without it, a
// backlog of refused payouts looks like an outage, and delays the others.
var ErrRejected = errors.New("rejected by the bank")

// SendPayouts passes the transfers to the account "bank" on to the bank, which must ignore a key
// that it has seen. Call it regularly. It returns redlock.ErrHeld while another process sends.
// It begins no payout after caller has ended, after a minute, or after 20 failures in a row without
// ErrRejected. The error names the last five failures. A failed payout backs off, and calls can
// return nil meanwhile. Each send gets 10 s: if you raise that, raise the first back-off and
// WithMaxHold, too.
func (l *Ledger) SendPayouts(caller context.Context, send func(context.Context, Transfer) error) error {
	return l.pool.Do(caller, "payouts", func(ctx context.Context) (err error) {
		var failed []error
		for began, inARow := time.Now(), 0; err == nil && caller.Err() == nil && time.Since(began) < time.Minute; {
			var t Transfer
			if err = l.retry(ctx, t.takeNext); err != nil {
				break
			}
			limit, cancel := context.WithTimeout(ctx, 10*time.Second)
			failure := send(limit, t)
			cancel()
			if failure != nil {
				failed = append(failed, fmt.Errorf("payout %s: %w", t.Key, failure))
			} else {
				err = l.retry(ctx, t.markSent)
			}
			if failure == nil || errors.Is(failure, ErrRejected) {
				inARow = 0
			} else if inARow++; inARow == 20 {
				err = errors.New("the bank seems to be down; if it has refused these payouts, make send wrap ErrRejected")
			}
		}
		if errors.Is(err, sql.ErrNoRows) { // nothing more is due
			err = nil
		}
		if more := len(failed) - 5; more > 0 {
			failed = append(failed[more:], fmt.Errorf("%d more payouts have failed", more))
		}
		// A stop between payouts leaves no write under way. A failed send may, so it is unmarked.
		stopped := redlock.NoPendingWrite(errors.Join(ctx.Err(), caller.Err()))
		return errors.Join(append(failed, err, stopped)...)
	}, redlock.WithMaxWait(0), redlock.WithMaxHold(90*time.Second))
}

// takeNext reads the payout that has been due longest, so none starves. It postpones the payout
// before it is sent, so the back-off also follows a crash. The delay doubles from 15 s to 2 min.
// If retry repeats it, that only delays a payout.
func (t *Transfer) takeNext(ctx context.Context, tx *sql.Tx) error {
	return tx.QueryRowContext(ctx, `
		UPDATE transfer SET attempts = attempts + 1, due = now() + interval '15 s' * 2 ^ LEAST(attempts, 3)
		WHERE key = (SELECT key FROM transfer WHERE target = 'bank' AND NOT sent AND due <= now() ORDER BY due LIMIT 1)
		RETURNING key, source, target, cents`).Scan(&t.Key, &t.From, &t.To, &t.Cents)
}

func (t Transfer) markSent(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx, `UPDATE transfer SET sent = true WHERE key = $1`, t.Key)
	return err
}
