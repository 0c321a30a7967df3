package move

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// service is one server in virtual time, and a client of it.
type service struct {
	t      *testing.T
	server *peer.Faulty
	client *redis.Client
}

func inService(t *testing.T, test func(t *testing.T, s service)) {
	synctest.Test(t, func(t *testing.T) { test(t, newService(t)) })
}

func newService(t *testing.T) service {
	nodes := fakepool.NewPeers(t, 1)
	client := fakepool.NewClients(t, fakepool.ClientOptions(nodes))[0]
	client.AddHook(forFakeServer{client})
	return service{t, nodes[0], client}
}

// forFakeServer rewrites the two commands of redsync that a fake server lacks: EVAL, and SET with
// EX.
type forFakeServer struct{ client *redis.Client }

func (forFakeServer) DialHook(next redis.DialHook) redis.DialHook { return next }
func (forFakeServer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (h forFakeServer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		switch args := cmd.Args(); {
		case args[0] == "eval":
			args[0], args[1] = "evalsha", h.client.ScriptLoad(ctx, args[1].(string)).Val()
		case args[0] == "set" && args[3] == "ex":
			args[3], args[4] = "px", args[4].(int64)*1000
		}
		return next(ctx, cmd)
	}
}

// newPool returns the pool of NewPool, on the virtual clock.
func (s service) newPool(log *slog.Logger) *redlock.Pool {
	newPool := func(clients []*redis.Client, _ ...redlock.Option) (*redlock.Pool, error) {
		return NewPool(clients[0], log)
	}
	return fakepool.StartPool(s.t, newPool, fakepool.ClientOptions(fakepool.Peers{s.server}), new(fakepool.Clock))
}

func TestDoWithOnceExpiresByItselfAndLogsNoError(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		var logged strings.Builder
		pool := s.newPool(slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError})))
		require.NoError(t, AtMostHourly(t.Context(), pool, "reminders", nothing))
		time.Sleep(59 * time.Minute)
		require.ErrorIs(t, AtMostHourly(t.Context(), pool, "reminders", nothing), redlock.ErrHeld)
		require.ErrorContains(t, NewOldLocks(s.client).Do(t.Context(), "reminders", nothing), "taken")
		time.Sleep(2 * time.Minute)
		require.NoError(t, AtMostHourly(t.Context(), pool, "reminders", nothing))

		require.NoError(t, pool.Close())
		require.ErrorIs(t, AtMostHourly(t.Context(), s.newPool(nil), "reminders", nothing), redlock.ErrHeld, "after a deploy")
		require.Empty(t, logged.String())
	})
}

func TestAnHourlyJobOutlastsItsCallerButNotItsHour(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		ctx, cancel := context.WithCancel(t.Context())
		began := time.Now()
		err := AtMostHourly(ctx, s.newPool(nil), "billing", func(ctx context.Context) error {
			cancel()
			select {
			case <-ctx.Done():
			case <-time.After(2 * time.Hour):
			}
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Equal(t, time.Hour, time.Since(began).Round(time.Minute))
	})
}

func TestLockUnlessDownWaitsForAHolder(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		pool, holder := s.newPool(nil), NewOldLocks(s.client).rs.NewMutex("export")
		require.NoError(t, holder.Lock())
		_, err := LockUnlessDown(t.Context(), pool, "export", redlock.WithMaxWait(time.Second))
		require.ErrorIs(t, err, redlock.ErrHeld)

		time.AfterFunc(3*time.Second, func() { _, _ = holder.Unlock() })
		lock, err := LockUnlessDown(t.Context(), pool, "export", redlock.WithMaxWait(5*time.Second))
		require.NoError(t, err)
		require.NoError(t, lock.Unlock(t.Context()))
	})
}

func TestLockUnlessDownDoesNotWaitOutAnOutageAsLockDoes(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		pool, wait := s.newPool(nil), redlock.WithMaxWait(time.Minute)
		require.NoError(t, pool.Ready(t.Context()))
		s.server.Refuse()
		began := time.Now()
		_, err := LockUnlessDown(t.Context(), pool, "export", wait)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Less(t, time.Since(began), 2*time.Second)

		_, err = pool.Lock(t.Context(), "export", wait)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.GreaterOrEqual(t, time.Since(began), time.Minute)
	})
}

func TestBothLocksFinishACallOnlyIfTheOuterPoolShutsDownFirst(t *testing.T) {
	for outerFirst, want := range map[bool]error{true: nil, false: redlock.ErrClosed} {
		inService(t, func(t *testing.T, s service) {
			ctx, nodes := t.Context(), fakepool.ClientOptions(fakepool.NewPeers(t, 3))
			newQuorum := func() *redlock.Pool {
				return fakepool.StartPool(t, redlock.New, nodes, new(fakepool.Clock),
					redlock.WithKeyPrefix("quorum:"), redlock.WithLogger(nil))
			}
			outer, inner := s.newPool(nil), newQuorum()
			rival, err := newQuorum().Lock(ctx, "account:1", redlock.WithMaxWait(time.Hour))
			require.NoError(t, err)
			time.AfterFunc(2*time.Second, func() { _ = rival.Unlock(ctx) })
			result := make(chan error)
			go func() { result <- BothLocks{&Locks{outer}, &Locks{inner}}.Do(ctx, "account:1", nothing) }()
			time.Sleep(time.Second) // the call has the outer lock, and waits for the inner one

			first, second := inner, outer
			if outerFirst {
				first, second = outer, inner
			}
			require.NoError(t, first.Shutdown(ctx))
			require.NoError(t, second.Shutdown(ctx))
			require.ErrorIs(t, <-result, want)
		})
	}
}

func TestBothLocksKeepInterruptedWorkLockedThoughRedsyncUnlocks(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		old, locks := NewOldLocks(newService(t).client), &Locks{s.newPool(nil)}
		ctx, hangUp := context.WithCancel(t.Context())
		err := BothLocks{locks, old}.Do(ctx, "account:1", func(ctx context.Context) error {
			hangUp()
			<-ctx.Done()
			return ctx.Err()
		})
		require.ErrorIs(t, err, context.Canceled)
		_, err = s.newPool(nil).TryLock(t.Context(), "account:1")
		require.ErrorIs(t, err, redlock.ErrHeld, "the last write may still be under way")
	})
}

func TestBothLocksReportALossAsNoShutdown(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		both := BothLocks{&Locks{s.newPool(nil)}, NewOldLocks(newService(t).client)}
		err := both.Do(t.Context(), "account:1", func(ctx context.Context) error {
			<-ctx.Done() // until the lease is over
			return ctx.Err()
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, context.Canceled)
	})
}

func TestInspectTellsWhetherEitherLibraryHasALock(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		pool := s.newPool(nil)
		isLocked := func() bool {
			h, err := pool.Inspect(t.Context(), "export")
			require.NoError(t, err)
			return len(h.Holders) > 0
		}
		loop, do := s.beforeAndAfter()
		for _, holder := range []lockerFunc{loop, do} {
			require.NoError(t, holder(t.Context(), "export", func(context.Context) error {
				require.True(t, isLocked())
				return nil
			}))
			require.False(t, isLocked())
		}
	})
}
