package fencesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/redlock/redlock/internal/txscope"
)

// Tx runs fn in a transaction, under all write locks that ctx has: pass the ctx that Pool.Do,
// Pool.MultiDo or Pool.Lead gives its function, or Lock.Context. It returns nil if and only if it
// knows that the transaction is committed.
//
//  1. It begins a transaction.
//  2. It claims the resources, and waits for an earlier owner's transaction to end. If a later
//     owner was here, it returns ErrStale. So it does if another owner has stored an equal token.
//     Claims are made in sorted order, and retried after a serialization failure.
//  3. It checks that all locks of ctx are still held.
//  4. It runs fn, once. If fn returns an error or panics, or ctx has ended by then, it rolls back.
//     Otherwise it commits, and the end of ctx does not interrupt that.
//
// After ErrCommitUnknown the transaction may be committed. After any other error it is not,
// provided that fn has kept the rules below. See IsConflict for when to call Tx again. If the loss
// of a lock has ended ctx, the error matches redlock.ErrLost, and not context.Canceled.
//
// Read what you decide on inside a Tx that commits. A read outside, or in a Tx that was rolled
// back, is not fenced. Close all rows before fn returns, or the transaction can fail. A Tx inside
// fn is refused, even one on another database.
//
// fn must return the errors of its statements, and must not end the transaction. DDL ends it on
// MySQL, and SQLite rolls back by itself after a full disk or a cancelled write. Later statements
// could then be committed without a claim, so Tx returns ErrCommitUnknown. A broken connection can
// hide from Tx that fn has ended the transaction.
//
// Set, release and roll back savepoints with the ctx that fn receives. Drivers send no ROLLBACK TO
// SAVEPOINT with a shorter one that has ended, and Tx does not notice that.
//
// A write lock that fn takes needs the ctx that fn receives, and must be passed to [Store.Claim].
// Otherwise nothing is committed. If the lock protects nothing in this database, take it with
// redlock.Outside(ctx). A goroutine that fn starts, or a handler of its panic, is checked only if
// it uses fn's ctx.
//
// A read lock is refused, in ctx or taken by fn, because a slow commit could land after the next
// writer has read. To keep payments out of an end-of-day close, use a shared lock of the database
// instead: on PostgreSQL at READ COMMITTED, begin fn with pg_advisory_xact_lock_shared in each
// payment, and with pg_advisory_xact_lock in the close. Permits are checked in step 3, but not
// fenced.
//
// Goroutines that share a lock, such as that of Pool.Lead, may each call Tx. Their transactions run
// one after another, and each occupies a connection while it waits. If a worker's own lock protects
// all that it writes, take that lock with redlock.Outside(ctx).
//
// On PostgreSQL at READ COMMITTED, Tx may use a second connection to begin the transaction of the
// call that waits next for the lock. That makes a [busy resource] faster, if ctx is the very ctx
// that Pool.Do or Pool.MultiDo has given its function.
//
// [busy resource]: https://github.com/redlock/redlock/blob/main/docs/fencing.md#a-busy-resource
func (s *Store) Tx(ctx context.Context, fn func(context.Context, *sql.Tx) error) error {
	if fn == nil {
		return errors.New("fencesql: the function of Tx is nil")
	}
	return s.transact(ctx, sqlSource{s}, func(ctx context.Context, l link) error { return fn(ctx, l.(*sqlLink).tx) })
}

// transact is Tx and TxPgx, once their arguments are checked.
func (s *Store) transact(ctx context.Context, from source, fn func(context.Context, link) error) (err error) {
	if ctx == nil {
		return errNilContext
	}
	defer func() { err = settled(ctx, err) }()
	c, err := s.newOutermostClaim(ctx)
	if err != nil {
		return err
	}
	t, err := s.adoptOrBegin(ctx, from, c)
	if err != nil {
		s.catchUp(ctx, c, queryRowOf(s.db), err)
		return err
	}
	defer t.rollback() // after a panic
	sendNextClaim := s.beginAhead(ctx, from, c)
	err = run(ctx, c, t.link, fn)
	sendNextClaim()
	if err != nil {
		return t.fail(err)
	}
	return t.commit()
}

// adoptOrBegin returns a transaction that has made the claim.
func (s *Store) adoptOrBegin(ctx context.Context, from source, c *claim) (*transaction, error) {
	own, done := s.announce(ctx, from, c)
	defer done()
	if own != nil {
		if t := own.adopt(ctx, c); t != nil {
			return t, nil
		}
	}
	return s.begin(ctx, from, c)
}

// run calls fn, and returns why the transaction must not be committed.
func run(ctx context.Context, c *claim, l link, fn func(context.Context, link) error) error {
	inner, err := txscope.Run(ctx, l.identity(), tokensOf(c.locks), func(ctx context.Context) error { return fn(ctx, l) })
	switch {
	case inner.Refused != nil && !errors.Is(err, inner.Refused):
		return errors.Join(inner.Refused, err)
	case err != nil:
		return err
	case len(inner.Unclaimed) > 0:
		return fmt.Errorf("fencesql: not committed: %w", inner.Unclaimed[0].Mistake)
	case ctx.Err() != nil:
		// fn may have stopped halfway, or its ROLLBACK TO SAVEPOINT may not have been sent.
		return withEndOf(ctx, errors.New("fencesql: not committed, because the ctx ended before the function returned"))
	}
	return nil
}

const (
	claimAttempts = 100
	maxLogins     = 3 // of one attempt, as in database/sql
)

// begin returns a transaction that has made the claim. Above READ COMMITTED, a claim that has
// waited for another transaction fails, because its snapshot lacks what that one wrote. Nothing has
// run yet, so begin tries again.
func (s *Store) begin(ctx context.Context, from source, c *claim) (*transaction, error) {
	for attempt := 1; ; attempt++ {
		t, err := s.beginOnLiveConn(ctx, from, c)
		if !IsConflict(err) || attempt == claimAttempts {
			return t, err
		}
		select {
		case <-time.After(rand.N(time.Millisecond << min(attempt-1, 7))):
		case <-ctx.Done(): // the next attempt says so
		}
	}
}

// beginOnLiveConn skips dead connections, which fill the pool after a restart of the database. It
// gives up if new connections are bad, too. A pool does not say whether a connection is new, but
// logs in only when none is idle. Other callers may keep refilling the pool, so the pool's size at
// the start is a second limit.
//
// The error cannot promise that a new connection was tried, because a *sql.DB from pgx's
// OpenDBFromPool never has idle ones: its "logins" draw on the pool below.
func (s *Store) beginOnLiveConn(ctx context.Context, from source, c *claim) (*transaction, error) {
	open, idle := from.size()
	for tries, logins := 1, 0; ; tries++ {
		l, err := from.newLink(ctx, c.idleLimit)
		if err != nil { // database/sql has already repeated a bad login
			return nil, c.failed(ctx, withoutDSN(err))
		}
		t, err := s.beginOn(ctx, l, c)
		if !errors.Is(err, driver.ErrBadConn) {
			return t, err
		}
		if idle == 0 {
			logins++
		}
		if tries == open+maxLogins || logins == maxLogins {
			return nil, fmt.Errorf("%w (%d connections in a row have failed: the database may have just restarted, or be down or read-only)", err, tries)
		}
		_, idle = from.size()
	}
}

// beginOn makes the claim on l. If it fails, it gives the connection back.
func (s *Store) beginOn(ctx context.Context, l link, c *claim) (_ *transaction, err error) {
	t := &transaction{store: s, link: l, idleLimit: c.idleLimit}
	defer func() {
		if err != nil {
			_ = t.rollback()
		}
	}()
	query, err := l.beginWithQuery(ctx)
	if err != nil {
		return nil, c.failed(ctx, err)
	}
	if err := s.raise(ctx, c, query); err != nil {
		return nil, err
	}
	if err := l.mark(ctx); err != nil {
		return nil, c.failed(ctx, err)
	}
	t.claimed = time.Now()
	return t, nil
}

// wasDead returns whether an error of BEGIN shows that the connection had been closed or reset.
// Drivers do not return driver.ErrBadConn then, because the statement might have run; a BEGIN can
// be repeated, though. A timeout does not count, because every other connection would repeat it.
func wasDead(err error, after time.Duration) bool {
	var network *net.OpError
	switch {
	case errors.As(err, &network):
		return !network.Timeout()
	case says(err, "invalid connection", "conn closed"): // the MySQL driver and pgx hide the cause
		return after < time.Second
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || sqlState(err) == postgresTerminated
}
