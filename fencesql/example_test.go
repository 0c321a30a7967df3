package fencesql_test

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

// A withdrawal that is booked at most once, and never overdraws. The program also imports a driver,
// such as github.com/jackc/pgx/v5/stdlib.
func Example() {
	ctx := context.Background()
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	store, err := fencesql.New(db, fencesql.Postgres)
	if err != nil {
		log.Fatal(err)
	}
	if err := store.CreateTable(ctx); err != nil {
		log.Fatal(err)
	}

	switch err := withdraw(ctx, pool, store, "order-1001", "42", 1500); {
	case err == nil:
		log.Print("booked")
	case errors.Is(err, errRefused):
		log.Print(err)
	case errors.Is(err, redlock.ErrHeld), errors.Is(err, fencesql.ErrStale):
		log.Print("another owner has the account, and this attempt wrote nothing: try again with the same key")
	default: // such as fencesql.ErrCommitUnknown, or a lock that was lost after the commit
		log.Print("it may be booked: try again with the same key: ", err)
	}
}

var errRefused = errors.New("invalid withdrawal, insufficient funds, or a key of another one")

// withdraw uses the tables account (id TEXT PRIMARY KEY, cents BIGINT) and
// withdrawal (key TEXT PRIMARY KEY, account TEXT, cents BIGINT).
func withdraw(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, key, account string, cents int64) error {
	if key == "" || account == "" || cents <= 0 {
		return errRefused
	}
	book := func(ctx context.Context, tx *sql.Tx) error {
		var same bool
		err := tx.QueryRowContext(ctx, `SELECT account = $2 AND cents = $3 FROM withdrawal WHERE key = $1`, key, account, cents).Scan(&same)
		if err == nil && !same {
			return errRefused
		} else if !errors.Is(err, sql.ErrNoRows) {
			return err // nil: it was booked before
		}
		var balance int64
		err = tx.QueryRowContext(ctx, `UPDATE account SET cents = cents - $2 WHERE id = $1 RETURNING cents`, account, cents).Scan(&balance)
		if errors.Is(err, sql.ErrNoRows) || err == nil && balance < 0 {
			return errRefused
		} else if err != nil {
			return err
		}
		// key is the primary key, so a withdrawal from another account cannot use it at the same
		// time.
		_, err = tx.ExecContext(ctx, `INSERT INTO withdrawal (key, account, cents) VALUES ($1, $2, $3)`, key, account, cents)
		return err
	}

	return pool.Do(ctx, "account:"+account, func(ctx context.Context) error { return store.Tx(ctx, book) },
		redlock.WithMaxWait(2*time.Second),  // a busy account gives ErrHeld
		redlock.WithMaxHold(10*time.Second), // a hung database cannot block the account for ever
	)
}
