package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

// subaccounts is how many accounts each caller uses, so that none gets many entries to add up.
const subaccounts = 32

// payments begins with new books, and returns a call that makes one payment.
func payments(pool *redlock.Pool) func(account string, n int64) {
	db, err := sql.Open("pgx", *database)
	check(err)
	db.SetMaxIdleConns(*callers)
	_, err = db.Exec(fmt.Sprintf(`DROP TABLE IF EXISTS entries, redlock_fence;
		CREATE TABLE entries (id TEXT PRIMARY KEY, account TEXT, cents BIGINT);
		CREATE INDEX ON entries (account);
		INSERT INTO entries SELECT name, name, 1e9 FROM generate_series(0, %d) caller,
			generate_series(0, %d) sub, concat('account:', caller, ':', sub) name`, *callers-1, subaccounts-1))
	check(err)
	store, err := fencesql.New(db, fencesql.Postgres)
	check(err)
	check(store.CreateTable(context.Background()))

	options := []redlock.LockOption{redlock.WithMaxWait(2 * time.Second), redlock.WithMaxHold(10 * time.Second)}
	return func(account string, n int64) {
		ctx, cancel := callContext()
		defer cancel()
		account = fmt.Sprint(account, ":", n%subaccounts)
		check(pool.Do(ctx, account, func(ctx context.Context) error {
			return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error { return withdraw(ctx, tx, rand.Text(), account, 1) })
		}, options...))
	}
}

// withdraw sends the statements of the README's payment.
func withdraw(ctx context.Context, tx *sql.Tx, key, account string, cents int64) error {
	var balance, used, booked int64
	err := tx.QueryRowContext(ctx, `SELECT COALESCE(SUM(cents), 0), COUNT(*) FILTER (WHERE id = $1),
		COUNT(*) FILTER (WHERE id = $1 AND account = $2 AND cents = $3)
		FROM entries WHERE id = $1 OR account = $2`, key, account, -cents).Scan(&balance, &used, &booked)
	if err != nil {
		return err
	}
	if used > 0 || cents > balance {
		return errors.New("the payment was refused")
	}
	_, err = tx.ExecContext(ctx, `INSERT INTO entries (id, account, cents) VALUES ($1, $2, $3)`, key, account, -cents)
	return err
}
