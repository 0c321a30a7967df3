package fencesqltest

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/redlock/redlock/fencesql"
)

// This file lets one test run on Store.Tx and on TxPgx.

// api is how a backend runs its transactions.
type api int

const (
	viaSQL     api = iota // Store.Tx
	viaPgxpool            // TxPgx on a *pgxpool.Pool
	viaPgxConn            // TxPgx on a new *pgx.Conn
)

// database is a pool of connections.
type database struct {
	*sql.DB
	api    api
	native *pgxpool.Pool // below DB, as in the manual; nil with viaSQL
}

// openNative opens a database for TxPgx. adjust changes its configuration.
func openNative(api api, dsn string, adjust func(*pgxpool.Config)) (database, error) {
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return database{}, err
	}
	config.MaxConns = pooled
	adjust(config)
	native, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		return database{}, err
	}
	return database{stdlib.OpenDBFromPool(native), api, native}, nil
}

func (db database) Close() error {
	if db.native != nil {
		defer db.native.Close()
	}
	return db.DB.Close()
}

// usage returns how many connections are in use, and how many are idle.
func (db database) usage() (inUse, idle int) {
	if db.native != nil {
		return int(db.native.Stat().AcquiredConns()), int(db.native.Stat().IdleConns())
	}
	return db.Stats().InUse, db.Stats().Idle
}

// store is a Store whose Tx and Claim use the API of its database.
type store struct {
	*fencesql.Store
	db database
}

func (s store) Tx(ctx context.Context, fn work) error {
	native := func(ctx context.Context, tx pgx.Tx) error { return fn(ctx, pgxTxn{tx}) }
	switch s.db.api {
	case viaPgxpool:
		return fencesql.TxPgx(ctx, s.Store, s.db.native, native)
	case viaPgxConn:
		conn, err := pgx.ConnectConfig(context.WithoutCancel(ctx), s.db.native.Config().ConnConfig)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		err = fencesql.TxPgx(ctx, s.Store, conn, native)
		if status := conn.PgConn().TxStatus(); !conn.IsClosed() && status != 'I' {
			panic(fmt.Sprintf("TxPgx has left its connection in the status %c, and returned %v", status, err))
		}
		return err
	}
	return s.Store.Tx(ctx, func(ctx context.Context, tx *sql.Tx) error { return fn(ctx, sqlTxn{tx}) })
}

func (s store) Claim(ctx context.Context, tx txn) error {
	if native, ok := tx.(pgxTxn); ok {
		return fencesql.ClaimPgx(ctx, s.Store, native.Tx)
	}
	return s.Store.Claim(ctx, tx.(sqlTxn).Tx)
}

// txn is a transaction of either API.
type txn interface {
	exec(ctx context.Context, statement string, args ...any) error
	queryRow(ctx context.Context, query string) fencesql.Row
	query(ctx context.Context, query string) (rows, error)
	commit(ctx context.Context) error
}

type rows interface {
	Next() bool
	Err() error
}

type sqlTxn struct{ *sql.Tx }

func (tx sqlTxn) exec(ctx context.Context, statement string, args ...any) error {
	_, err := tx.ExecContext(ctx, statement, args...)
	return err
}

func (tx sqlTxn) queryRow(ctx context.Context, query string) fencesql.Row {
	return tx.QueryRowContext(ctx, query)
}

func (tx sqlTxn) query(ctx context.Context, query string) (rows, error) {
	return tx.QueryContext(ctx, query)
}

func (tx sqlTxn) commit(context.Context) error { return tx.Commit() }

type pgxTxn struct{ pgx.Tx }

func (tx pgxTxn) exec(ctx context.Context, statement string, args ...any) error {
	_, err := tx.Exec(ctx, statement, args...)
	return err
}

func (tx pgxTxn) queryRow(ctx context.Context, query string) fencesql.Row {
	return tx.QueryRow(ctx, query)
}

func (tx pgxTxn) query(ctx context.Context, query string) (rows, error) { return tx.Query(ctx, query) }

func (tx pgxTxn) commit(ctx context.Context) error { return tx.Commit(ctx) }

// unfenced is an ordinary transaction.
func unfenced(ctx context.Context, db database, fn work) error {
	if db.native != nil {
		return pgx.BeginFunc(ctx, db.native, func(tx pgx.Tx) error { return fn(ctx, pgxTxn{tx}) })
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := fn(ctx, sqlTxn{tx}); err != nil {
		return err
	}
	return tx.Commit()
}
