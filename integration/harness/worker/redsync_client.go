package worker

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/redlocktest"
)

// RedsyncClient is a recorded client of redsync, for workloads in the harness's own process.
type RedsyncClient struct{ locker *redsyncLocker }

// NewRedsyncClient returns a client with redsync's own timeout, a twentieth of the TTL. Its keys
// begin with prefix.
func NewRedsyncClient(conns []redis.UniversalClient, rec *redlocktest.Recorder, prefix string, ttl time.Duration) RedsyncClient {
	return RedsyncClient{redsyncOn(conns, rec, prefix, ttl, ttl/20)}
}

// Try asks for a resource once. If it gets the lock, it calls work and extends the lock until that
// returns.
func (c RedsyncClient) Try(ctx context.Context, resource string, work func()) error {
	return c.do(ctx, plan{resources: []string{resource}, try: true}, work)
}

// Wait is Try, but it keeps asking until ctx ends.
func (c RedsyncClient) Wait(ctx context.Context, resource string, work func()) error {
	return c.do(ctx, plan{resources: []string{resource}}, work)
}

func (c RedsyncClient) do(ctx context.Context, p plan, work func()) error {
	h, err := c.locker.acquire(ctx, p)
	if err != nil {
		return err
	}
	work()
	return h.Unlock(ctx)
}

// Close closes the connections, and records that the client has ended.
func (c RedsyncClient) Close() error { return c.locker.close() }
