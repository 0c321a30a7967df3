package fencesql

import (
	"context"
	"database/sql"
	"errors"
)

// SQLTx is a transaction of database/sql: a *sql.Tx, or an ORM's type that embeds one. A *sql.DB is none, because it has no Rollback.
type SQLTx interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	Rollback() error
}

// Claim does steps 2 and 3 of Tx in a transaction that you or an ORM have begun. It must be the first statement. If it returns an error, it
// has rolled tx back; after one for which IsConflict is true, begin again. Commit also if you have only read, and take an error of the commit
// for an unknown outcome.
//
// On MySQL the idle limit is a setting of the session, which Claim could not restore. So it refuses a session whose own limit is longer.
func (s *Store) Claim(ctx context.Context, tx SQLTx) error {
	if tx == nil || tx == (*sql.Tx)(nil) {
		return errNilTx
	}
	err := s.claimIn(ctx, queryRowOf(tx))
	if err != nil {
		_ = tx.Rollback()
		s.catchUp(ctx, err)
	}
	return err
}

// Row is the result of a query for one row, such as a pgx.Row.
type Row interface{ Scan(dest ...any) error }

// PgxTx is the part of pgx.Tx that ClaimPgx needs.
type PgxTx[R Row] interface {
	QueryRow(ctx context.Context, query string, args ...any) R
	Rollback(ctx context.Context) error
}

// ClaimPgx is Store.Claim for a pgx.Tx. For the Store, pgx's stdlib.OpenDBFromPool makes a *sql.DB of a pool.
func ClaimPgx[R Row](ctx context.Context, s *Store, tx PgxTx[R]) error {
	switch {
	case ctx == nil:
		return errNilContext
	case tx == nil:
		return errNilTx
	}
	err := errors.New("fencesql: ClaimPgx needs a Store with the dialect Postgres")
	if s != nil && s.dialect == dialects[Postgres] {
		err = s.claimIn(ctx, func(ctx context.Context, query string, args ...any) Row { return tx.QueryRow(ctx, query, args...) })
	}
	if err != nil {
		_ = tx.Rollback(ctx) // if ctx has ended, pgx closes the connection
		s.catchUp(ctx, err)
	}
	return err
}

var errNilTx = errors.New("fencesql: the transaction is nil; begin one, or use Store.Tx")

func (s *Store) claimIn(ctx context.Context, query queryRow) error {
	c, err := s.newClaim(ctx)
	if err != nil {
		return err
	}
	if err := s.dialect.checkForeign(ctx, query, s.table, c); err != nil {
		return c.failed(ctx, s.explain(err))
	}
	return s.raise(ctx, c, query)
}
