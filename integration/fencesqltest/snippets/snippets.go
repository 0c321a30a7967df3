// Package snippets has the code that docs/fencing.md shows beside its ledger.
package snippets

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
	"github.com/uptrace/bun"
	"gorm.io/gorm"
)

// LockPayee runs credit under another lock, inside the function of a Tx.
func LockPayee(ctx context.Context, pool *redlock.Pool, store *fencesql.Store, tx *sql.Tx, payee string, credit func(context.Context, *sql.Tx) error) error {
	if payee == "" {
		return errors.New("a credit needs a payee")
	}
	return pool.Do(ctx, "account:"+payee, func(ctx context.Context) error {
		if err := store.Claim(ctx, tx); err != nil { // before any read of the payee's data
			return err
		}
		return credit(ctx, tx)
	}, redlock.WithMaxWait(2*time.Second))
}

// Pgxpool runs fn in a fenced transaction of pgx.
func Pgxpool(ctx context.Context, store *fencesql.Store, db *pgxpool.Pool, fn func(context.Context, pgx.Tx) error) error {
	return fencesql.TxPgx(ctx, store, db, func(ctx context.Context, tx pgx.Tx) error {
		return fn(ctx, tx)
	})
}

// GORM runs fn in a fenced transaction.
func GORM(ctx context.Context, store *fencesql.Store, db *gorm.DB, fn func(context.Context, *gorm.DB) error) error {
	return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		session := db.WithContext(ctx)
		session.Statement.ConnPool = tx
		return fn(ctx, session)
	})
}

// Sqlx runs fn in a fenced transaction.
func Sqlx(ctx context.Context, store *fencesql.Store, db *sqlx.DB, fn func(context.Context, *sqlx.Tx) error) error {
	return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return fn(ctx, &sqlx.Tx{Tx: tx, Mapper: db.Mapper})
	})
}

// Bun updates a model in a fenced transaction.
func Bun(ctx context.Context, store *fencesql.Store, db *bun.DB, account any) error {
	return store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		_, err := db.NewUpdate().Conn(tx).Model(account).WherePK().Exec(ctx)
		return err
	})
}
