package move

import (
	"context"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
)

// This file has the three steps of docs/migration.md: the locks of a service on redsync, on both libraries, and on this one.

// OldLocks is step 1.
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

// Locks is step 3.
type Locks struct{ pool *redlock.Pool }

// NewLocks uses the service's client. Call it once, and Shutdown at the end.
func NewLocks(client redis.UniversalClient) (*Locks, error) {
	var opts []redlock.Option
	if _, ok := client.(*redis.ClusterClient); ok {
		opts = append(opts, redlock.WithClusterVotes(3)) // needs three shards to be of use
	}
	pool, err := redlock.NewUniversal([]redis.UniversalClient{client}, opts...)
	if err != nil {
		return nil, err
	}
	return &Locks{pool}, nil
}

// Do runs work under a lease of five minutes. ctx limits only the wait; that of work ends if the lock is lost.
func (l *Locks) Do(ctx context.Context, name string, work func(context.Context) error) error {
	return l.pool.Do(ctx, name, work,
		redlock.WithLease(5*time.Minute), redlock.WithMaxWait(5*time.Second), redlock.WithRunToCompletion())
}

// Shutdown lets running work finish, until ctx ends. It closes the pool's connections, but not the client.
func (l *Locks) Shutdown(ctx context.Context) error { return l.pool.Shutdown(ctx) }

// BothLocks is step 2.
type BothLocks struct {
	*Locks
	Old *OldLocks
}

// Do takes redsync's lock second, so that work's ctx ends before redsync's key expires.
func (l BothLocks) Do(ctx context.Context, name string, work func(context.Context) error) error {
	return l.Locks.Do(ctx, name, func(ctx context.Context) error {
		return l.Old.Do(ctx, name, work)
	})
}
