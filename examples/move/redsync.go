package move

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/fencesql"
)

// This file has the code of docs/migration.md.

// OldLocks is what the service starts with.
type OldLocks struct{ rs *redsync.Redsync }

// NewOldLocks uses the service's client.
func NewOldLocks(client redis.UniversalClient) *OldLocks {
	return &OldLocks{redsync.New(goredis.NewPool(client))}
}

// Do runs work under a lease of five minutes.
func (l *OldLocks) Do(ctx context.Context, name string, work func(context.Context) error) error {
	mutex := l.rs.NewMutex(name, redsync.WithExpiry(5*time.Minute))
	if err := mutex.LockContext(ctx); err != nil {
		return err
	}
	defer mutex.Unlock()
	return work(ctx)
}

// Locks replaces OldLocks. In step 1, its pool is that of NewPool.
type Locks struct{ Pool *redlock.Pool }

// Do runs work under a lease of five minutes. The ctx of work ends if the lock is lost, or a grace
// after the caller's.
func (l *Locks) Do(ctx context.Context, name string, work func(context.Context) error) error {
	return l.Pool.Do(ctx, name, work, redlock.WithLease(5*time.Minute), redlock.WithMaxWait(5*time.Second))
}

// Begin replaces a LockContext whose Value goes to another process. That one calls Finish.
func (l *Locks) Begin(ctx context.Context, name string) (value string, err error) {
	lock, err := l.Pool.Lock(ctx, name, redlock.WithLease(5*time.Minute), redlock.WithMaxWait(5*time.Second))
	if err != nil {
		return "", err
	}
	defer lock.Unlock(ctx) // does nothing after a handoff
	return lock.Handoff(ctx, 5*time.Minute)
}

// Finish replaces a mutex with WithValue, its work and its Unlock. After ErrHandoffSpent, work has
// not run in this call: the value was used before, or has expired. Retry after ErrHeld and
// ErrNoQuorum.
func (l *Locks) Finish(ctx context.Context, value string, work func(context.Context) error) error {
	lock, err := l.Pool.Adopt(ctx, value, redlock.WithLease(5*time.Minute))
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx) // if work panics
	return errors.Join(lock.Do(work), lock.Unlock(ctx))
}

// NewLocksBesideRing is step 1 for a service whose redsync uses a Ring. url may name one of its
// shards.
func NewLocksBesideRing(url string) (*Locks, error) {
	pool, err := redlock.Open([]string{url}, redlock.WithBestEffort())
	if err != nil {
		return nil, err
	}
	return &Locks{pool}, nil
}

// Locker is the locks of any step.
type Locker interface {
	Do(ctx context.Context, name string, work func(context.Context) error) error
}

// BothLocks is the deploy between two Lockers that do not exclude each other. Shut the pool of
// Outer down first: a call that has the outer lock still needs the inner one.
type BothLocks struct{ Outer, Inner Locker }

// Do takes the old lock second, so that work's ctx ends before redsync's key expires.
func (l BothLocks) Do(ctx context.Context, name string, work func(context.Context) error) error {
	var inner error // Do would hide an ErrHeld or ErrNoQuorum that its work returns
	outer := l.Outer.Do(ctx, name, func(ctx context.Context) error {
		inner = l.Inner.Do(ctx, name, work)
		return inner
	})
	if errors.Is(outer, redlock.ErrLost) {
		return outer
	}
	return cmp.Or(inner, outer)
}

// Transact is step 2.
func Transact(ctx context.Context, locks Locker, store *fencesql.Store, name string, fn func(context.Context, *sql.Tx) error) error {
	committed := false
	err := locks.Do(ctx, name, func(ctx context.Context) error {
		err := store.Tx(ctx, fn)
		committed = err == nil
		return err
	})
	if committed { // even if the lock was lost: the next owner has waited for this transaction
		return nil
	}
	return err
}

// NewQuorumLocks is step 3.
func NewQuorumLocks(urls []string, log *slog.Logger) (*Locks, error) {
	pool, err := redlock.Open(urls, redlock.WithKeyPrefix("quorum:"), redlock.WithLogger(log))
	if err != nil {
		return nil, err
	}
	return &Locks{pool}, nil
}
