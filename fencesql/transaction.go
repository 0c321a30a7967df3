package fencesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"
)

var errEndedEarly = commitUnknown("the transaction ended while the function of Tx ran: by its own COMMIT or ROLLBACK, by DDL, " +
	"or by an error that it did not return")

// source is where Tx and TxPgx get their connections.
type source interface {
	// size returns how many connections the pool has, and how many of them are idle.
	size() (open, idle int)
	newLink(ctx context.Context, idleLimit time.Duration) (link, error)

	// spare returns how many more connections the pool can lend without waiting. It returns 0 if
	// that is unknown, or the pool is unfit for a transaction that is begun ahead.
	spare() int
	// pool is equal for the sources of one pool. It is comparable if spare is positive.
	pool() any
	// preparesEachQuery returns whether the driver may spend a round trip on a query's parameters.
	preparesEachQuery() bool
}

// link is one transaction of database/sql or of pgx, with the connection that it runs on. Its user
// must call end, even if begin fails.
type link interface {
	// begin sends BEGIN. The end of ctx does not end the transaction. The error matches
	// driver.ErrBadConn if the connection was dead, and the source may have a better one.
	begin(ctx context.Context) error
	// beginWithQuery is begin for a caller that sends the claim at once, through the result. BEGIN
	// may be sent with the claim, whose error is then a beginError if BEGIN has failed.
	beginWithQuery(ctx context.Context) (queryRow, error)
	queryRow(ctx context.Context, query string, args ...any) Row
	// mark comes between the claim and the caller's function.
	mark(ctx context.Context) error
	// identity is the value by which a claim inside the function finds its transaction.
	identity() any

	// end calls finish with a ctx that the caller cannot cancel, and gives the connection back. It
	// returns errNoAnswer after the commit timeout. Only finish calls the methods below.
	end(finish func(context.Context) error) error
	// The checks fail if the transaction has ended, where COMMIT and ROLLBACK would not say so.
	// checkCommit also fails if the transaction cannot be committed.
	checkCommit(ctx context.Context) error
	checkRollback(ctx context.Context) error
	commit(ctx context.Context) error
	rollback(ctx context.Context) error
}

var errNoAnswer = errors.New("no answer")

// transaction ends a link, and says what is known of the outcome.
type transaction struct {
	store     *Store
	link      link
	idleLimit time.Duration // 0: none
	claimed   time.Time     // when the caller's function could begin
	ended     bool
}

// commit returns nil if the transaction is committed, and ErrCommitUnknown unless it is certain
// that it is not.
func (t *transaction) commit() error {
	err := t.end(func(ctx context.Context) error {
		if err := t.link.checkCommit(ctx); err != nil {
			if rolledBack := t.link.rollback(ctx); t.endedEarly(rolledBack) {
				err = rolledBack
			}
			return t.commitError(err, false)
		}
		return t.commitError(t.link.commit(ctx), true)
	})
	if errors.Is(err, errNoAnswer) {
		return commitUnknown(fmt.Sprint("no answer within ", t.store.commitTimeout))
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
	case !sent && t.store.dialect.lacksAnswer(err) && !isEndOfCtx(err):
		return fmt.Errorf("fencesql: not committed: %s: %w", brokenOrBusy, t.explainIdle(err, err))
	}
	return fmt.Errorf("fencesql: not committed: %w", t.explainIdle(err, err))
}

// fail rolls back after an error of the caller's function. It adds ErrCommitUnknown if the
// transaction had ended before, because a part of the work may be committed then.
func (t *transaction) fail(cause error) error {
	err := t.end(func(ctx context.Context) error {
		var checked error
		// On MySQL these errors have ended it, with a rollback.
		if !IsConflict(cause) && !t.store.dialect.hasRolledBack(ctx, t.link.queryRow, cause) {
			checked = t.link.checkRollback(ctx)
		}
		rolledBack := t.link.rollback(ctx)
		if t.endedEarly(checked) {
			return checked
		}
		return cmp.Or(rolledBack, checked)
	})
	switch {
	case t.endedEarly(err):
		return errors.Join(cause, errEndedEarly)
	case err == nil || isEndOfCtx(cause):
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
	return t.end(t.link.rollback)
}

func (t *transaction) end(finish func(context.Context) error) error {
	t.ended = true
	return t.link.end(finish)
}
