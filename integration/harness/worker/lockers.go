package worker

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// locker is a lock library under test, in one client process.
type locker interface {
	acquire(ctx context.Context, p plan) (hold, error)
	store(c *redis.Client) redlocktest.Store
	close() error
}

// hold is a held lock whose use is recorded.
type hold interface {
	Check() bool
	Write(ctx context.Context, s redlocktest.Store) error
	Extend(ctx context.Context) error
	Unlock(ctx context.Context) error
	Lost() <-chan struct{}
}

// Library is a lock library that can be tested.
type Library string

// The libraries.
const (
	Redlock Library = "redlock"
	Redsync Library = "redsync"
	Broken  Library = "broken" // keeps no promise, to show that the checks can fail
)

func (l Library) open(a Assignment, rec *redlocktest.Recorder) (locker, error) {
	switch l {
	case Redlock:
		return newRedlock(a, rec)
	case Redsync:
		return newRedsync(a, rec)
	case Broken:
		return newBroken(a, rec)
	}
	return nil, fmt.Errorf("there is no library %q", l)
}

type redlockLocker struct {
	pool *redlock.Pool
	rec  *redlocktest.Recorder
}

func newRedlock(a Assignment, rec *redlocktest.Recorder) (locker, error) {
	opts := []redlock.Option{
		redlock.WithTTL(a.TTL), redlock.WithRestartGuard(a.Guard), redlock.WithFailover(a.Failover),
		redlock.WithLabel(a.Name), redlock.WithLogger(nil),
		redlock.WithObserver(named(rec.Observer(), a.Nodes)),
	}
	if a.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(a.NodeTimeout))
	}
	pool, err := redlock.Open(a.Nodes, opts...)
	return &redlockLocker{pool, rec}, err
}

func (l *redlockLocker) acquire(ctx context.Context, p plan) (hold, error) {
	var opts []redlock.LockOption
	if p.lease > 0 {
		opts = append(opts, redlock.WithLease(p.lease))
	}
	if p.maxHold > 0 {
		opts = append(opts, redlock.WithMaxHold(p.maxHold))
	}
	var h *redlocktest.RecordedLock
	var err error
	switch {
	case p.reads && p.try:
		h, err = l.rec.TryRLock(ctx, l.pool, p.resources[0], opts...)
	case p.reads:
		h, err = l.rec.RLock(ctx, l.pool, p.resources[0], opts...)
	case p.try:
		h, err = l.rec.TryMultiLock(ctx, l.pool, p.resources, opts...)
	default:
		h, err = l.rec.MultiLock(ctx, l.pool, p.resources, opts...)
	}
	if err != nil {
		return nil, err
	}
	return h, nil
}

func (l *redlockLocker) voting() (nodes int) {
	for _, n := range l.pool.Stats().Nodes {
		if n.Connected && n.Votes {
			nodes++
		}
	}
	return nodes
}

func (l *redlockLocker) store(c *redis.Client) redlocktest.Store { return fencedStore{c} }

func (l *redlockLocker) close() error { return l.rec.Close(l.pool) }
