package fencesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"math"
	"time"
)

// sqlSource is the *sql.DB of a Store.
type sqlSource struct{ store *Store }

func (from sqlSource) size() (open, idle int) {
	stats := from.store.db.Stats()
	return stats.OpenConnections, stats.Idle
}

func (from sqlSource) spare() int {
	stats := from.store.db.Stats()
	switch {
	case driverPackage(from.store.db) == bunPackage: // it cannot cancel a claim that waits
		return 0
	// The pool would probably log in for one transaction. Or it keeps no connections, because it
	// draws on a pool of pgx, whose limit we cannot see.
	case stats.Idle == 0 && stats.MaxIdleClosed > 0:
		return 0
	case stats.MaxOpenConnections == 0:
		return math.MaxInt
	}
	return stats.MaxOpenConnections - stats.InUse
}

func (from sqlSource) pool() any { return from.store.db }

func (from sqlSource) preparesEachQuery() bool { return driverPackage(from.store.db) == pqPackage }

func (from sqlSource) newLink(ctx context.Context, idleLimit time.Duration) (link, error) {
	s := from.store
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	l := &sqlLink{store: s, conn: conn, session: s.dialect.session(s.db, conn, idleLimit)}
	l.life, l.abort = context.WithCancel(context.WithoutCancel(ctx))
	return l, nil
}

// sqlLink is a transaction of database/sql.
type sqlLink struct {
	store   *Store
	conn    *sql.Conn
	session session
	// life is the context at whose end database/sql rolls back, and a driver may abandon a COMMIT.
	life  context.Context
	abort context.CancelFunc

	tx *sql.Tx // nil until BEGIN has succeeded
}

func (l *sqlLink) begin(ctx context.Context) error {
	began := time.Now()
	err := l.sendBegin(ctx)
	if err != nil && wasDead(err, time.Since(began)) {
		l.discard() // pgx would leave it in the pool
		return fmt.Errorf("%w: %w", driver.ErrBadConn, err)
	}
	return err
}

func (l *sqlLink) beginWithQuery(ctx context.Context) (queryRow, error) {
	return l.queryRow, l.begin(ctx)
}

// sendBegin passes the end of ctx on to the driver, until BEGIN has returned. Not every driver
// reacts: lib/pq keeps waiting for the answer, for example in the queue of PgBouncer.
func (l *sqlLink) sendBegin(ctx context.Context) (err error) {
	if err := execIfAny(ctx, l.conn, l.session.enter); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, l.abort)
	l.tx, err = l.conn.BeginTx(l.life, &sql.TxOptions{Isolation: l.store.isolation})
	if !stop() {
		return ctx.Err()
	}
	return err
}

func (l *sqlLink) queryRow(ctx context.Context, query string, args ...any) Row {
	return l.tx.QueryRowContext(ctx, query, args...)
}

func (l *sqlLink) mark(ctx context.Context) error { return execIfAny(ctx, l.tx, l.session.mark) }

func (l *sqlLink) identity() any { return l.tx }

// end runs finish in a goroutine, because not every driver lets a ctx interrupt a COMMIT. After the
// commit timeout, the goroutine stays behind, and keeps its connection until the driver gives up.
func (l *sqlLink) end(finish func(context.Context) error) error {
	defer l.abort()
	outcome, released := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(released)
		err := finish(l.life)
		outcome <- err
		l.release(err == nil)
	}()
	select {
	case <-released:
	case <-time.After(l.store.commitTimeout):
	}
	select {
	case err := <-outcome:
		return err
	default:
		return errNoAnswer
	}
}

func (l *sqlLink) checkCommit(ctx context.Context) error {
	return l.check(ctx, l.session.beforeCommit)
}

func (l *sqlLink) checkRollback(ctx context.Context) error {
	return l.check(ctx, l.session.beforeRollback)
}

func (l *sqlLink) check(ctx context.Context, statement string) error {
	if status, _ := pgxStatus(l.conn); status == pgxIdle {
		return sql.ErrTxDone
	}
	err := execIfAny(ctx, l.tx, statement)
	if err != nil && l.session.excuses != nil && l.session.excuses(err) {
		return nil
	}
	return err
}

func (l *sqlLink) commit(context.Context) error { return l.tx.Commit() }

func (l *sqlLink) rollback(context.Context) error {
	if l.tx == nil {
		return nil
	}
	return l.tx.Rollback()
}

// release returns the connection to the pool with the settings that it had, or else closes it.
// After a failure a transaction may still be open, and MySQL would commit it when autocommit is
// restored.
func (l *sqlLink) release(finished bool) {
	if l.session.leave != "" && (!finished || execIfAny(l.life, l.conn, l.session.leave) != nil) {
		l.discard()
	}
	_ = l.conn.Close()
}

// discard closes the connection, which then does not return to the pool.
func (l *sqlLink) discard() {
	_ = l.conn.Raw(func(any) error { return driver.ErrBadConn })
}

type execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

func execIfAny(ctx context.Context, on execer, statement string) error {
	if statement == "" {
		return nil
	}
	_, err := on.ExecContext(ctx, statement)
	return err
}
