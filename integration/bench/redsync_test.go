package bench

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	redsyncrueidis "github.com/go-redsync/redsync/v4/redis/rueidis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidiscompat"
	"github.com/stretchr/testify/require"
)

const (
	redsyncName    = "redsync"
	failFastSuffix = " FailFast"
)

// redsyncVariants returns redsync on both drivers, with and without FailFast, as far as onlyEnv
// selects them. The two variants of a driver share its connections.
func redsyncVariants(b testing.TB, urls []string, concurrent int) []locker {
	var ls []locker
	for _, driver := range []struct {
		name string
		open func() *redsync.Redsync
	}{
		{"go-redis", func() *redsync.Redsync { return onGoRedis(b, urls, concurrent) }},
		{"rueidis", func() *redsync.Redsync { return onRueidis(b, urls) }},
	} {
		open := sync.OnceValue(driver.open)
		for _, failFast := range []bool{false, true} {
			name := redsyncName + " " + driver.name
			if failFast {
				name += failFastSuffix
			}
			if selected(b, name) {
				ls = append(ls, locker{name, redsyncLocker(open(), redsync.WithExpiry(defaultTTL), redsync.WithFailFast(failFast)).lock})
			}
		}
	}
	return ls
}

func (l locker) isRedsync() bool { return strings.HasPrefix(l.name, redsyncName) }

func (l locker) failsFast() bool { return strings.HasSuffix(l.name, failFastSuffix) }

// onGoRedis returns redsync with a client of openGoRedis for each node.
func onGoRedis(b testing.TB, urls []string, concurrent int) *redsync.Redsync {
	var pools []redsyncredis.Pool
	for _, u := range urls {
		pools = append(pools, goredis.NewPool(openGoRedis(b, u, concurrent)))
	}
	return redsync.New(pools...)
}

// openGoRedis returns a client with an open connection for each concurrent call. It may open as
// many again, as FailFast leaves requests behind, and at least as many as go-redis allows by
// default on a machine with six cores.
func openGoRedis(b testing.TB, url string, concurrent int) *redis.Client {
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	c := redis.NewClient(&redis.Options{Addr: hostPort(b, url), PoolSize: max(60, 2*concurrent)})
	b.Cleanup(func() { _ = c.Close() })
	conns := make([]*redis.Conn, concurrent)
	for i := range conns {
		conns[i] = c.Conn()
	}

	// A Conn keeps its connection until Close returns it to the pool, so each PING opens a new one.
	errs := make([]error, len(conns))
	var wg sync.WaitGroup
	for i, conn := range conns {
		wg.Go(func() { errs[i] = conn.Ping(ctx).Err() })
	}
	wg.Wait()
	for i, conn := range conns {
		require.NoError(b, errors.Join(errs[i], conn.Close()))
	}
	return c
}

// onRueidis returns redsync with one open connection to each node, on which rueidis pipelines
// concurrent requests.
func onRueidis(b testing.TB, urls []string) *redsync.Redsync {
	var pools []redsyncredis.Pool
	for _, u := range urls {
		c, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: []string{hostPort(b, u)}, PipelineMultiplex: -1, ForceSingleClient: true, DisableCache: true,
		})
		require.NoError(b, err)
		b.Cleanup(c.Close)
		pools = append(pools, redsyncrueidis.NewPool(rueidiscompat.NewAdapter(c)))
	}
	return redsync.New(pools...)
}

func redsyncLocker(rs *redsync.Redsync, opts ...redsync.Option) locker {
	return locker{redsyncName, func(ctx context.Context, resource string) (func() error, error) {
		m := rs.NewMutex(resource, opts...)
		if err := m.LockContext(ctx); err != nil {
			return nil, err
		}
		return func() error {
			ok, err := m.UnlockContext(ctx)
			if !ok && err == nil {
				err = errors.New("not unlocked")
			}
			return err
		}, nil
	}}
}
