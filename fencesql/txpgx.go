package fencesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// PgxDB is the part of a *pgxpool.Pool, a *pgxpool.Conn or a *pgx.Conn that TxPgx needs. T is
// pgx.Tx, and O is pgx.TxOptions. A pgx.Tx is no PgxDB, because its Begin only sets a savepoint.
type PgxDB[T, O any] interface {
	BeginTx(ctx context.Context, options O) (T, error)
}

// PgxCommitter is the part of pgx.Tx that TxPgx needs.
type PgxCommitter[R Row] interface {
	PgxTx[R]
	Commit(ctx context.Context) error
}

// TxPgx is [Store.Tx] for a pool or a connection of pgx, with the same steps, rules and errors.
// Go infers the type parameters, which only keep this package from importing pgx:
//
//	err := fencesql.TxPgx(ctx, store, db, func(ctx context.Context, tx pgx.Tx) error {
//		return withdraw(ctx, queries.WithTx(tx))
//	})
//
// The options of s apply, and its dialect must be Postgres. Create s on the same database as db;
// stdlib.OpenDBFromPool makes the *sql.DB for that from a pool. A connection must not be in a
// transaction already. A wrapper of a pool should pass on the method Stat, or TxPgx skips only two
// dead connections after a restart of the database.
//
// With pgx 5.12 or later, BEGIN and the claim are sent as one batch, which saves a round trip. They
// are sent separately if db is a wrapper, or has a tracer that is no pgx.BatchTracer.
//
// fn must neither commit nor roll back tx, not even in a deferred call. It must close its rows and
// batches, or nothing is committed. It passes the ctx of a further write lock to [ClaimPgx].
//
// fn may set savepoints with tx.Begin or pgx.BeginFunc. It must give these calls the ctx that it
// receives, and never a shorter one: see [Store.Tx]. A rollback to a savepoint undoes the claims
// that were made since, and nothing notices that.
func TxPgx[T PgxCommitter[R], R Row, O any](ctx context.Context, s *Store, db PgxDB[T, O], fn func(context.Context, T) error) error {
	switch {
	case s == nil || s.dialect != dialects[Postgres]:
		return errNotPostgres
	case isNil(db):
		return errors.New("fencesql: the db of TxPgx is nil; pass a *pgxpool.Pool or a *pgx.Conn")
	case fn == nil:
		return errors.New("fencesql: the function of TxPgx is nil")
	}
	from := &pgxSource[T, R, O]{store: s, db: db, single: pgxWireOf(db)}
	// PostgreSQL would ignore our BEGIN, and our COMMIT would commit the caller's earlier work.
	if from.single != nil && !from.single.IsClosed() && from.single.TxStatus() != pgxIdle {
		return errors.New("fencesql: the connection of TxPgx is in a transaction; end that first, or use it with ClaimPgx")
	}
	if s.isolation != sql.LevelDefault && !setIsoLevel(&from.options, s.isolation) {
		return fmt.Errorf("fencesql: TxPgx cannot apply WithIsolation, because the db's BeginTx takes %T instead of pgx.TxOptions", from.options)
	}
	return s.transact(ctx, from, func(ctx context.Context, l link) error { return fn(ctx, l.(*pgxLink[T, R, O]).tx) })
}

func isNil(value any) bool {
	v := reflect.ValueOf(value)
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

// setIsoLevel sets the isolation level of a *pgx.TxOptions. It returns false for any other type.
func setIsoLevel(options any, level sql.IsolationLevel) bool {
	v := reflect.ValueOf(options).Elem()
	if v.Kind() != reflect.Struct || v.FieldByName("IsoLevel").Kind() != reflect.String {
		return false
	}
	v.FieldByName("IsoLevel").SetString(strings.ToLower(level.String()))
	return true
}

// pgxSource is the db of one call of TxPgx.
type pgxSource[T PgxCommitter[R], R Row, O any] struct {
	store   *Store
	db      PgxDB[T, O]
	options O
	single  pgxWire // nil for a pool
}

// size returns zeros if a wrapper hides the pool's statistics.
func (from *pgxSource[T, R, O]) size() (open, idle int) {
	defer func() { _ = recover() }() // the statistics of mocks panic
	stats, ok := resultOf(reflect.ValueOf(from.db).MethodByName("Stat")).Interface().(interface {
		TotalConns() int32
		IdleConns() int32
	})
	if !ok {
		return 0, 0
	}
	return int(stats.TotalConns()), int(stats.IdleConns())
}

func (from *pgxSource[T, R, O]) spare() int {
	defer func() { _ = recover() }() // the statistics of mocks panic
	db := reflect.ValueOf(from.db)
	stats, ok := resultOf(db.MethodByName("Stat")).Interface().(interface {
		MaxConns() int32
		TotalConns() int32
		IdleConns() int32
	})
	if !ok || from.single != nil || !db.Comparable() {
		return 0
	}
	return int(stats.MaxConns() - stats.TotalConns() + stats.IdleConns())
}

func (from *pgxSource[T, R, O]) pool() any { return from.db }

func (from *pgxSource[T, R, O]) preparesEachQuery() bool { return false }

func (from *pgxSource[T, R, O]) newLink(ctx context.Context, _ time.Duration) (link, error) {
	return &pgxLink[T, R, O]{from: from, life: context.WithoutCancel(ctx)}, nil
}

// pgxLink is a transaction of pgx, which takes and returns its connection by itself.
type pgxLink[T PgxCommitter[R], R Row, O any] struct {
	from  *pgxSource[T, R, O]
	life  context.Context // has the values of the caller's ctx, such as its trace, and never ends
	tx    T
	begun bool // tx is set
}

func (l *pgxLink[T, R, O]) begin(ctx context.Context) (err error) {
	began := time.Now()
	l.tx, err = l.from.db.BeginTx(ctx, l.from.options)
	l.begun = err == nil
	return l.markIfDead(err, began)
}

func (l *pgxLink[T, R, O]) beginWithQuery(ctx context.Context) (queryRow, error) {
	b := l.from.store.batcherOf(l.from.db)
	if b == nil {
		return l.queryRow, l.begin(ctx)
	}
	return func(ctx context.Context, query string, args ...any) Row {
		return scanFunc(func(dest ...any) error { return l.sendWithBegin(ctx, b, query, args, dest) })
	}, nil
}

// markIfDead makes an error of BEGIN match driver.ErrBadConn if another connection may work.
func (l *pgxLink[T, R, O]) markIfDead(err error, began time.Time) error {
	if err != nil && l.from.single == nil && wasDead(err, time.Since(began)) && !saysFailedLogin(err) {
		return fmt.Errorf("%w: %w", driver.ErrBadConn, err)
	}
	return err
}

func (l *pgxLink[T, R, O]) queryRow(ctx context.Context, query string, args ...any) Row {
	return l.tx.QueryRow(ctx, query, args...)
}

// mark needs no statement, because pgx knows the status of its transaction.
func (l *pgxLink[T, R, O]) mark(context.Context) error { return nil }

func (l *pgxLink[T, R, O]) identity() any { return pgxIdentity(l.tx) }

// end relies on pgx to give up when its ctx ends. A goroutine must not stay behind, because the
// caller may use a *pgx.Conn again at once.
func (l *pgxLink[T, R, O]) end(finish func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(l.life, l.from.store.commitTimeout)
	defer cancel()
	err := finish(ctx)
	// pgx can be set up to send a cancel request. PostgreSQL then stops waiting for a synchronous
	// standby, and confirms a commit that a failover could lose.
	if ctx.Err() != nil && (err == nil || errors.Is(err, ErrCommitUnknown)) {
		return errNoAnswer
	}
	return err
}

func (l *pgxLink[T, R, O]) checkCommit(ctx context.Context) error {
	if err := l.checkRollback(ctx); err != nil {
		return err
	}
	// pgx would not send the COMMIT, but its error would not prove that.
	if wire := pgxWireOf(l.tx); wire != nil && wire.IsBusy() {
		return errors.New("conn busy")
	}
	return nil
}

func (l *pgxLink[T, R, O]) checkRollback(context.Context) error {
	if wire := pgxWireOf(l.tx); wire != nil && wire.TxStatus() == pgxIdle {
		return sql.ErrTxDone
	}
	return nil
}

func (l *pgxLink[T, R, O]) commit(ctx context.Context) error { return l.tx.Commit(ctx) }

func (l *pgxLink[T, R, O]) rollback(ctx context.Context) error {
	if !l.begun {
		return nil
	}
	return l.tx.Rollback(ctx)
}
