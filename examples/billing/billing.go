// Package billing charges each account its fee once for each day, in PostgreSQL. It is an example
// of a job that runs until it is done. The database records what is done, and the lock only keeps
// the hosts from working at the same time. So any host can finish what another has begun.
package billing

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

// Schema belongs in your migrations. Billing begins after the first row of billed_day.
const Schema = `
CREATE TABLE account (id TEXT PRIMARY KEY, cents BIGINT NOT NULL, fee BIGINT NOT NULL, opened DATE NOT NULL);
CREATE TABLE invoice (day DATE, account TEXT REFERENCES account, PRIMARY KEY (day, account));
CREATE TABLE billed_day (day DATE PRIMARY KEY);
INSERT INTO billed_day VALUES ((now() AT TIME ZONE 'UTC')::date - 1);`

// Job bills the accounts in DB. Store is a store of the same database.
type Job struct {
	Pool  *redlock.Pool
	DB    *sql.DB
	Store *fencesql.Store
}

// Run bills what is due, at once and then after each pause, until ctx ends. Call it on every host,
// with a pause such as a minute. Alert if a day stays out of billed_day for too long.
func (j Job) Run(ctx context.Context, pause time.Duration) {
	for ctx.Err() == nil {
		err := j.Pool.Do(ctx, "billing", j.billOpenDays, redlock.WithMaxWait(0), redlock.WithMaxHold(time.Hour))
		if err != nil && !errors.Is(err, redlock.ErrHeld) {
			log.Print("billing is not done, and will go on: ", err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// billOpenDays bills each day that is over and not yet done. So it also catches up on the days on
// which no host ran.
func (j Job) billOpenDays(ctx context.Context) error {
	days, err := j.column(ctx, `
		SELECT (first + n)::text
		FROM (SELECT min(day) AS first FROM billed_day) f, generate_series(1, (now() AT TIME ZONE 'UTC')::date - 1 - first) n
		WHERE first + n NOT IN (SELECT day FROM billed_day) ORDER BY n`)
	for _, day := range days {
		failure := j.billDay(ctx, day)
		err = cmp.Or(err, failure)
	}
	// All writes are fenced, so the next host's transaction waits for one that is still under way.
	return redlock.NoPendingWrite(err)
}

// billDay records the day as done once every account has its invoice. An account that is busy or
// fails is left for the next run, and holds no other account back.
func (j Job) billDay(ctx context.Context, day string) error {
	accounts, err := j.column(ctx, `
		SELECT id FROM account WHERE opened <= $1 AND NOT EXISTS (SELECT FROM invoice WHERE day = $1 AND account = id) ORDER BY id`, day)
	for _, account := range accounts {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if failure := j.charge(ctx, day, account); failure != nil && err == nil {
			err = fmt.Errorf("account %s on %s: %w", account, day, failure)
		}
	}
	if err != nil {
		return err
	}
	return j.Store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO billed_day VALUES ($1) ON CONFLICT DO NOTHING`, day)
		return err
	})
}

// charge is idempotent: the fee is committed together with the invoice, which exists only once. It
// takes the lock that your payments take for the account.
func (j Job) charge(ctx context.Context, day, account string) error {
	return j.Pool.Do(ctx, "account:"+account, func(ctx context.Context) error {
		return j.Store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, `
				WITH added AS (INSERT INTO invoice VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING account)
				UPDATE account SET cents = cents - fee WHERE id IN (SELECT account FROM added)`, day, account)
			return err
		})
	}, redlock.WithMaxWait(time.Second), redlock.WithMaxHold(time.Minute))
}

// column returns the rows of a query for one column.
func (j Job) column(ctx context.Context, query string, args ...any) (values []string, err error) {
	rows, err := j.DB.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var value string
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, rows.Err()
}
