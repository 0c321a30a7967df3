package roundtrips

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
)

// plainServer is a Redis server for redsync, a round trip away. Its keys do not expire.
type plainServer struct {
	redis.Conn // has the commands that Lock and Unlock do not need
	keys       *sync.Map
}

func (s plainServer) Close() error { return nil }

func (s plainServer) SetNX(key, value string, _ time.Duration) (bool, error) {
	defer travel()()
	_, exists := s.keys.LoadOrStore(key, value)
	return !exists, nil
}

// Eval runs the script of Unlock.
func (s plainServer) Eval(_ *redis.Script, keyAndValue ...any) (any, error) {
	defer travel()()
	if s.keys.CompareAndDelete(keyAndValue[0], keyAndValue[1]) {
		return int64(1), nil
	}
	return int64(0), nil
}

// travel waits for a request to arrive, and returns the same for its reply.
func travel() (back func()) {
	back = func() { time.Sleep(roundTrip / 2) }
	back()
	return back
}

type plainPool struct{ plainServer }

func (p plainPool) Get(context.Context) (redis.Conn, error) { return p.plainServer, nil }

// redsyncGuards returns instances that share three new servers, set up as in BenchmarkPayments: the
// callers of an instance queue in front of redsync, so that only one of them polls, and often.
func redsyncGuards(instances int) (guards []guard) {
	var servers []redis.Pool
	for range nodes {
		servers = append(servers, plainPool{plainServer{keys: new(sync.Map)}})
	}
	for range instances {
		locks, queues := redsync.New(servers...), new(lockTable)
		guards = append(guards, func(ctx context.Context, accounts []string, work func(context.Context) error) error {
			for _, account := range slices.Sorted(slices.Values(accounts)) {
				defer queues.lock(account)()
				m := locks.NewMutex(account, redsync.WithExpiry(time.Minute), redsync.WithTries(1<<30),
					redsync.WithRetryDelayFunc(func(int) time.Duration { return rand.N(10 * time.Millisecond) }))
				if err := m.LockContext(ctx); err != nil {
					return err
				}
				defer m.UnlockContext(ctx)
			}
			return work(ctx)
		})
	}
	return guards
}
