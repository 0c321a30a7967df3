package fencesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"reflect"

	"github.com/redlock/redlock/internal/txscope"
)

// SQLTx is a transaction of database/sql: a *sql.Tx, or a library's type that embeds one, as those
// of bun and sqlx do. A *sql.DB is none, because it has no Rollback.
type SQLTx interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	Rollback() error
}

// Claim does steps 2 and 3 of Tx in a transaction that has already begun. Call it before you read
// what the locks of ctx protect, and with no rows open. If it returns an error, tx commits nothing.
// If IsConflict is true of that error, begin the transaction again: for example, its snapshot lacks
// what an earlier owner wrote.
//
// Inside the function of Tx, it adds a lock that was taken there to the transaction. You may unlock
// before the commit then, because the next owner's claim waits for that. The idle limit stays as it
// is. If Claim fails, Tx returns its error.
//
// Limit the wait for such a lock, because it can be a deadlock. Two transactions may lock in
// opposite orders. One transaction may also lock the same resource twice, while an owner in between
// has the lock and waits for the commit. Prefer READ COMMITTED: at higher levels, which include
// MariaDB's default, Claim fails with a conflict if another transaction has claimed the resource
// since yours began. On a busy resource that can happen dozens of times in a row.
//
// # Transactions that a library begins
//
// In a transaction that you or an ORM have begun, make Claim the first statement. The transactions
// of sqlx and bun can be passed as they are. For GORM, pass tx.Statement.ConnPool.(fencesql.SQLTx).
// If Claim fails, it has rolled tx back. The rest is up to you: commit even if you have only read,
// and treat an error of the commit as an unknown outcome. Never ignore a failed statement, because
// bun's pgdriver then returns nil from a commit that was a rollback.
//
// On MariaDB and MySQL the idle limit is a setting of the session, which Claim could not restore.
// So Claim refuses a session whose own limit is longer than [WithIdleLimit]. Set the limit in the
// DSN, for example idle_write_transaction_timeout=30 on MariaDB, or wait_timeout on MySQL.
//
// ent hides its *sql.Tx, so Claim cannot take an ent.Tx. Instead, make an ent client inside the
// function of Tx, on entsql.NewDriver(dialect, entsql.Conn{ExecQuerier: tx}). Embed that driver in
// a type whose method Tx returns dialect.NopTx of the driver, or updates panic when they begin a
// transaction. ent is not tested. The manual has tested code for [other libraries].
//
// [other libraries]: https://github.com/redlock/redlock/blob/main/docs/fencing.md#database-libraries
func (s *Store) Claim(ctx context.Context, tx SQLTx) error {
	if tx == nil || tx == (*sql.Tx)(nil) {
		return errNilTx
	}
	bare := unwrap(tx)
	if scope := txscope.Of(bare); scope != nil {
		return s.claimInside(ctx, queryRowOf(bare), scope)
	}
	return s.claimForeign(ctx, queryRowOf(bare), func() { _ = tx.Rollback() })
}

// unwrap returns the *sql.Tx that tx embeds, or else tx. The libraries' own methods would change
// our statements: bun replaces placeholders by its own rules, and GORM's PrepareStmt keeps each
// statement that it has seen.
func unwrap(tx SQLTx) SQLTx {
	for v := range layersOf(tx) {
		if bare, ok := v.Interface().(*sql.Tx); ok && bare != nil {
			return bare
		}
	}
	return tx
}

// layersOf has tx, and then what it points to or embeds as Tx, and so on.
func layersOf(tx any) iter.Seq[reflect.Value] {
	return func(yield func(reflect.Value) bool) {
		for v := reflect.ValueOf(tx); v.IsValid() && v.CanInterface() && yield(v); {
			if v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
				v = v.Elem()
			} else {
				v = embeddedTx(v)
			}
		}
	}
}

// embeddedTx returns the embedded field Tx of a struct; the zero Value if there is none.
func embeddedTx(v reflect.Value) (field reflect.Value) {
	if v.Kind() == reflect.Struct {
		if f, ok := v.Type().FieldByName("Tx"); ok && f.Anonymous {
			field, _ = v.FieldByIndexErr(f.Index) // it fails at a nil pointer
		}
	}
	return field
}

// Row is the result of a query for one row, such as a pgx.Row.
type Row interface{ Scan(dest ...any) error }

// PgxTx is the part of pgx.Tx that ClaimPgx needs.
type PgxTx[R Row] interface {
	QueryRow(ctx context.Context, query string, args ...any) R
	Rollback(ctx context.Context) error
}

// ClaimPgx is Store.Claim for a pgx.Tx. Inside the function of [TxPgx], it adds a lock that was
// taken there to the transaction. It also fences a transaction that you have begun yourself, but
// then nothing notices a forgotten claim. So prefer TxPgx.
func ClaimPgx[R Row](ctx context.Context, s *Store, tx PgxTx[R]) error {
	switch {
	case ctx == nil:
		return errNilContext
	case isNil(tx):
		return errNilTx
	}
	query := func(ctx context.Context, query string, args ...any) Row { return tx.QueryRow(ctx, query, args...) }
	rollback := func() { _ = tx.Rollback(ctx) } // if ctx has ended, pgx closes the connection
	var scope *txscope.Scope
	if txscope.Inside(ctx) { // elsewhere, call no method beyond those of PgxTx
		scope = txscope.Of(pgxIdentity(tx))
	}
	switch isPostgres := s != nil && s.dialect == dialects[Postgres]; {
	case isPostgres && scope != nil:
		return s.claimInside(ctx, query, scope)
	case isPostgres:
		return s.claimForeign(ctx, query, rollback)
	case scope != nil:
		scope.Refused(errNotPostgres)
	default:
		rollback()
	}
	return errNotPostgres
}

var errNotPostgres = errors.New("fencesql: pgx needs a Store with the dialect Postgres; pass one from New(db, fencesql.Postgres)")

var errNilTx = errors.New("fencesql: the transaction is nil; begin one, or use Store.Tx")

// claimInside claims in a transaction of Tx or TxPgx. It leaves the rollback to them, because they
// could not tell ours from a COMMIT by their function.
func (s *Store) claimInside(ctx context.Context, query queryRow, scope *txscope.Scope) error {
	c, err := s.newClaim(ctx)
	if err == nil {
		c.idleLimit = 0 // Tx has set one
		err = s.raiseLate(ctx, c, query)
	}
	if err != nil {
		s.catchUp(ctx, c, query, err) // now, while the lock is still held
		err = settled(ctx, err)
		scope.Refused(err)
		return err
	}
	scope.Claimed(tokensOf(c.locks))
	return nil
}

// claimForeign claims in a transaction that Tx has not begun.
func (s *Store) claimForeign(ctx context.Context, query queryRow, rollback func()) error {
	c, err := s.newOutermostClaim(ctx)
	if err == nil {
		c.isolation = sql.LevelDefault // WithIsolation has not been applied
		err = s.raiseLate(ctx, c, query)
	}
	if err != nil {
		rollback()
		s.catchUp(ctx, c, queryRowOf(s.db), err)
	}
	return settled(ctx, err)
}

// raiseLate is raise for a transaction that may have run other statements.
func (s *Store) raiseLate(ctx context.Context, c *claim, query queryRow) error {
	_, done := s.announce(ctx, nil, c)
	defer done()
	query = s.withAdviceOnRows(query)
	if err := s.dialect.checkBegun(ctx, query, s.table, c); err != nil {
		return c.failed(ctx, s.explain(err))
	}
	return s.raise(ctx, c, query)
}

// withAdviceOnRows makes a query name open rows as a possible cause when it gets no answer.
func (s *Store) withAdviceOnRows(query queryRow) queryRow {
	return func(ctx context.Context, statement string, args ...any) Row {
		return scanFunc(func(dest ...any) error {
			err := query(ctx, statement, args...).Scan(dest...)
			if err != nil && ctx.Err() == nil && !errors.Is(err, sql.ErrTxDone) && s.dialect.lacksAnswer(err) {
				return fmt.Errorf("%s: %w", brokenOrBusy, err)
			}
			return err
		})
	}
}

type scanFunc func(dest ...any) error

func (f scanFunc) Scan(dest ...any) error { return f(dest...) }
