package fleet

import (
	"context"
	"fmt"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/redlocktest"
)

// pool is what one process of a service has of a lock library.
type pool interface {
	// Try asks for a lock once, and Wait until ctx ends. Both call work under it, and unlock.
	Try(ctx context.Context, resource string, work func()) error
	Wait(ctx context.Context, resource string, work func()) error
	// CheckConnected returns an error if the pool knows that it lacks a node. It sends nothing.
	CheckConnected() error
	Close() error
}

// open returns a pool with default settings, except that redsync gets our TTL.
func (s *Site) open(library worker.Library, rec *redlocktest.Recorder) (pool, error) {
	if library == worker.Redsync {
		client := worker.NewRedsyncClient(s.connect(), rec, "redsync:", harness.Defaults.TTL)
		return redsyncPool{client}, nil
	}
	opts := []redlock.Option{redlock.WithLogger(nil), redlock.WithObserver(rec.Observer())}
	p, err := redlock.Open(s.urls, append(opts, s.options...)...)
	return redlockPool{p, rec}, err
}

type redsyncPool struct{ worker.RedsyncClient }

// CheckConnected finds nothing: go-redis connects only for a call.
func (redsyncPool) CheckConnected() error { return nil }

type redlockPool struct {
	pool *redlock.Pool
	rec  *redlocktest.Recorder
}

func (p redlockPool) Try(ctx context.Context, resource string, work func()) error {
	lock, err := p.rec.TryLock(ctx, p.pool, resource)
	if err != nil {
		return err
	}
	work()
	return lock.Unlock(ctx)
}

func (p redlockPool) Wait(ctx context.Context, resource string, work func()) error {
	lock, err := p.rec.Lock(ctx, p.pool, resource)
	if err != nil {
		return err
	}
	work()
	return lock.Unlock(ctx)
}

func (p redlockPool) CheckConnected() error {
	for _, n := range p.pool.Stats().Nodes {
		if !n.Connected || n.Down != "" {
			return fmt.Errorf("not connected to %s: %s", n.Node, n.Down)
		}
	}
	return nil
}

func (p redlockPool) Close() error { return p.rec.Close(p.pool) }
