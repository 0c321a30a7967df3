package fencesql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"strings"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
)

var (
	// ErrStale says that a later owner has claimed one of the resources. The transaction has
	// written nothing, and no other under this lock will: unlock, and begin anew. It also matches
	// redlock.ErrLost.
	//
	// If tokens have fallen, as they can with redlock.WithBestEffort, a refused transaction raises
	// them again with Lock.ReserveFence, so the next lock is accepted. That fails if the stored
	// token is too far ahead of the nodes' clocks.
	ErrStale = fmt.Errorf("fencesql: stale fencing token: %w", redlock.ErrLost)
	// ErrCommitUnknown says that the transaction may or may not be committed. Look for its
	// idempotency key in the next Tx on the same resources, which waits until the database has
	// decided.
	ErrCommitUnknown = errors.New("fencesql: the outcome of the commit is unknown")
)

var (
	errNilContext = errors.New("fencesql: the ctx is nil")
	errNoLock     = errors.New("fencesql: the ctx has no write lock; pass the ctx that Pool.Do gives its function, or Lock.Context " +
		"of a write lock; a read lock does not count, nor does a permit of a semaphore")
	errNested = errors.New("fencesql: this call is inside the function of a Tx, so use its transaction; if this is a second database, the two cannot " +
		"commit together: write to it after the first Tx has returned")
)

// brokenOrBusy explains an error that is no answer of the server. Drivers have many for a statement
// that is sent while a result is unread.
const brokenOrBusy = "close all rows first; if none were open, the connection is broken"

// IsConflict returns whether the database has rolled a transaction back because of a concurrent
// one: a serialization failure or a deadlock. Call Tx again then, under the same lock. PostgreSQL
// can report a serialization failure even between transactions on different resources.
func IsConflict(err error) bool {
	return !errors.Is(err, ErrCommitUnknown) && (isPostgresConflict(err) || isMySQLConflict(err))
}

// refusal returns the error of a call that would be unsafe.
func refusal(danger, cure string) error {
	return fmt.Errorf("%s (%s); %s", danger, callersLine(), cure)
}

func callersLine() string { return reason.CallerOutside(reflect.TypeFor[Store]().PkgPath()) }

// commitUnknown takes the cause as text: as an error it might invite a blind retry, such as
// driver.ErrBadConn.
func commitUnknown(cause string) error {
	return fmt.Errorf("%w: %s; look for the idempotency key in the next Tx", ErrCommitUnknown, cause)
}

// withEndOf makes err match the error and the cause of a ctx that has ended, whatever the driver
// has made of these.
func withEndOf(ctx context.Context, err error) error {
	for _, ended := range []error{ctx.Err(), context.Cause(ctx)} {
		if ended != nil && !errors.Is(err, ended) {
			err = fmt.Errorf("%w: %w", err, ended)
		}
	}
	return err
}

// withLoss makes err match ErrLost if a loss has ended ctx. A loss never matches
// context.Canceled, which programs take for a shutdown.
func withLoss(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, redlock.ErrLost) && !errors.Is(err, redlock.ErrLost) {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	if errors.Is(err, redlock.ErrLost) && errors.Is(err, context.Canceled) {
		return reason.NotCanceled{Err: err}
	}
	return err
}

// settled returns the result of Tx or Claim for err, which may be nil. It tells Pool.Do that an
// interrupted or stale transaction need not keep its lock: the next owner's claim waits for the
// outcome anyway.
func settled(ctx context.Context, err error) error {
	if err == nil || ctx == nil {
		return err
	}
	// Callers compare io.EOF with ==, so it stays as it is.
	isInterruption := err != io.EOF && reason.InterruptionOf(err) != reason.NotInterrupted
	if ctx.Err() != nil || isInterruption || errors.Is(err, redlock.ErrLost) {
		return reason.Settled{Err: withLoss(ctx, err)}
	}
	return err
}

// isEndOfCtx returns whether err comes from a ctx that has ended. Drivers hang up then.
func isEndOfCtx(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// withoutDSN replaces the errors in which lib/pq quotes a malformed DSN, password included.
func withoutDSN(err error) error {
	var u *url.Error
	if errors.As(err, &u) && u.Op == "parse" || strings.Contains(err.Error(), "in connection info string") {
		return errors.New("the DSN of sql.Open is malformed; check its form, and escape special characters in the password")
	}
	return err
}
