package fencesql

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"
)

var errEndedEarly = commitUnknown("the transaction ended while the function of Tx ran: by its own COMMIT or ROLLBACK, by DDL, " +
	"or by an error that it did not return")

// transaction is a sql.Tx that its caller's ctx does not end, with the connection that it runs on.
type transaction struct {
	store     *Store
	conn      *sql.Conn
	session   session
	idleLimit time.Duration // 0: none
	// life is the context at whose end database/sql rolls back, and a driver may abandon a COMMIT.
	life  context.Context
	abort context.CancelFunc

	tx      *sql.Tx   // nil until begin has succeeded
	claimed time.Time // when the caller's function could begin
	ended   bool
}

func newTransaction(ctx context.Context, s *Store, conn *sql.Conn, idleLimit time.Duration) *transaction {
	t := &transaction{store: s, conn: conn, session: s.dialect.session(s.db, conn, idleLimit), idleLimit: idleLimit}
	t.life, t.abort = context.WithCancel(context.WithoutCancel(ctx))
	return t
}

// begin sends BEGIN. ctx can interrupt that, and nothing later.
func (t *transaction) begin(ctx context.Context) (err error) {
	if err := execIfAny(ctx, t.conn, t.session.enter); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, t.abort)
	t.tx, err = t.conn.BeginTx(t.life, &sql.TxOptions{Isolation: t.store.isolation})
	if !stop() {
		return ctx.Err()
	}
	return err
}

// commit returns nil if the transaction is committed, and ErrCommitUnknown unless it is certain
// that it is not.
func (t *transaction) commit() error {
	err := t.end(func() error {
		if err := t.verify(t.session.beforeCommit); err != nil {
			_ = t.tx.Rollback()
			return t.commitError(err, false)
		}
		return t.commitError(t.tx.Commit(), true)
	})
	if errors.Is(err, errNoAnswer) {
		return commitUnknown(fmt.Sprint("no answer within ", t.store.commitTimeout))
	}
	return err
}

// verify fails if the transaction has failed or ended, where COMMIT and ROLLBACK would not say so.
// check is a statement of the session.
func (t *transaction) verify(check string) error {
	if status, _ := pgxStatus(t.conn); status == pgxIdle {
		return sql.ErrTxDone
	}
	err := execIfAny(t.life, t.tx, check)
	if err != nil && t.session.excuses != nil && t.session.excuses(err) {
		return nil
	}
	return err
}

// commitError interprets the driver's error. sent says whether it is that of COMMIT.
func (t *transaction) commitError(err error, sent bool) error {
	switch {
	case err == nil:
		return nil
	case t.endedEarly(err):
		return errEndedEarly
	case isFailedTransaction(err):
		return fmt.Errorf("fencesql: not committed, because a statement has failed; return its error from the function of Tx: %w", err)
	case sent && !t.store.dialect.refusesCommit(err):
		return commitUnknown(t.explainIdle(err, err).Error())
	case !sent && t.store.dialect.lacksAnswer(err):
		return fmt.Errorf("fencesql: not committed: %s: %w", brokenOrBusy, t.explainIdle(err, err))
	}
	return fmt.Errorf("fencesql: not committed: %w", t.explainIdle(err, err))
}

// fail rolls back after an error of the caller's function. It adds ErrCommitUnknown if the
// transaction had ended before, because a part of the work may be committed then.
func (t *transaction) fail(cause error) error {
	err := t.end(func() error {
		var checked error
		if !IsConflict(cause) { // on MySQL that has ended it, with a rollback
			checked = t.verify(t.session.beforeRollback)
		}
		rolledBack := t.tx.Rollback()
		if t.endedEarly(checked) {
			return checked
		}
		return cmp.Or(rolledBack, checked)
	})
	switch {
	case t.endedEarly(err):
		return errors.Join(cause, errEndedEarly)
	case err == nil || errors.Is(cause, context.Canceled) || errors.Is(cause, context.DeadlineExceeded):
		// Drivers hang up when a context ends.
		return cause
	}
	return t.explainIdle(cause, err)
}

// explainIdle adds the idle limit to err if that is the likely reason why our last statement has
// failed. Most drivers only see a closed connection, so it goes by the time.
func (t *transaction) explainIdle(err, last error) error {
	if !t.store.dialect.lacksAnswer(last) || t.idleLimit == 0 || time.Since(t.claimed) < t.idleLimit {
		return err
	}
	return fmt.Errorf("%w (the database ends a transaction that is idle for %v, its idle limit: make slow calls outside of Tx, "+
		"or raise the limit with WithIdleLimit)", err, t.idleLimit)
}

// endedEarly returns whether an error of our last statements says that the transaction was over
// before them.
func (t *transaction) endedEarly(err error) bool {
	return err != nil && (errors.Is(err, sql.ErrTxDone) || t.store.dialect.lacksTransaction(err))
}

// rollback does nothing after commit, fail or rollback. If it fails, the database rolls back when
// the connection closes.
func (t *transaction) rollback() error {
	if t.ended {
		return nil
	}
	return t.end(func() error {
		if t.tx == nil {
			return nil
		}
		return t.tx.Rollback()
	})
}

var errNoAnswer = errors.New("no answer")

// end runs finish, and gives the connection back. Not every driver lets a ctx interrupt that, so it
// has a goroutine, which end leaves behind with errNoAnswer after the commit timeout. The goroutine
// then keeps its connection until the driver gives up.
func (t *transaction) end(finish func() error) error {
	t.ended = true
	defer t.abort()
	outcome, released := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(released)
		err := finish()
		outcome <- err
		t.release(err == nil)
	}()
	select {
	case <-released:
	case <-time.After(t.store.commitTimeout):
	}
	select {
	case err := <-outcome:
		return err
	default:
		return errNoAnswer
	}
}

// release returns the connection to the pool with the settings that it had, or else closes it.
// After a failure a transaction may still be open, and MySQL would commit it when autocommit is
// restored.
func (t *transaction) release(finished bool) {
	if t.session.leave != "" && (!finished || execIfAny(t.life, t.conn, t.session.leave) != nil) {
		t.discard()
	}
	_ = t.conn.Close()
}

// discard closes the connection, which then does not return to the pool.
func (t *transaction) discard() {
	_ = t.conn.Raw(func(any) error { return driver.ErrBadConn })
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
