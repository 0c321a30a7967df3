// Package docexamples has the code that the README and the pages under docs/ show, where a godoc
// example cannot: it needs a SQL driver, or is a test. integration/doccheck fails if a page differs
// from its source.
package docexamples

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

var ErrRefused = errors.New("invalid payment, insufficient funds, or a key of another payment")

// Withdraw books a payment at most once, in the table entries (id TEXT PRIMARY KEY, account TEXT,
// cents BIGINT). After any error but ErrRefused it may have been booked: call again with the same
// idempotency key.
func Withdraw(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, key, account string, cents int64) error {
	if key == "" || account == "" || cents <= 0 {
		return ErrRefused
	}
	return pool.Do(ctx, "account:"+account, func(ctx context.Context) error {
		// Tx fails if a later owner has been here.
		return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
			var balance, used, booked int64
			err := tx.QueryRowContext(ctx, `SELECT COALESCE(SUM(cents), 0), COUNT(*) FILTER (WHERE id = $1),
				COUNT(*) FILTER (WHERE id = $1 AND account = $2 AND cents = $3)
				FROM entries WHERE id = $1 OR account = $2`, key, account, -cents).Scan(&balance, &used, &booked)
			if err != nil || booked > 0 {
				return err
			}
			if used > 0 || cents > balance {
				return ErrRefused
			}
			_, err = tx.ExecContext(ctx, `INSERT INTO entries (id, account, cents) VALUES ($1, $2, $3)`, key, account, -cents)
			return err
		})
	},
		redlock.WithMaxWait(2*time.Second),  // a busy account gives ErrHeld
		redlock.WithMaxHold(10*time.Second), // a hung database cannot block the account for ever
	)
}

var ErrUnknown = errors.New("the payment may have been booked: repeat it with the same key")

// Retry calls pay up to three times. pay must use the same idempotency key each time.
func Retry(ctx context.Context, pay func(context.Context) error) error {
	pauses := []time.Duration{200 * time.Millisecond, 5 * time.Second} // the last outlasts a lock delay
	for attempt := 0; ; attempt++ {
		err := pay(ctx)
		if err == nil || errors.Is(err, ErrRefused) {
			return err
		}
		// Do not wrap err: after ErrHeld, an earlier attempt may have paid.
		unknown := fmt.Errorf("%w: %v", ErrUnknown, err)
		if attempt == len(pauses) || errors.Is(err, redlock.ErrClosed) {
			return unknown
		}
		select {
		case <-time.After(pauses[attempt] + rand.N(pauses[attempt]/4)):
		case <-ctx.Done():
			return unknown
		}
	}
}
