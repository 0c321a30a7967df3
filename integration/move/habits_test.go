package move

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// runWithLoop is a service's own renewal loop around redsync.
func runWithLoop(ctx context.Context, rs *redsync.Redsync, name string, work func(context.Context) error) error {
	mutex := rs.NewMutex(name, redsync.WithExpiry(30*time.Second))
	if err := mutex.LockContext(ctx); err != nil {
		return err
	}
	defer mutex.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(10 * time.Second):
				if ok, _ := mutex.ExtendContext(ctx); !ok {
					return
				}
			}
		}
	}()
	return work(ctx)
}

// service is one server in virtual time, and a client of it.
type service struct {
	t      *testing.T
	server *peer.Faulty
	client *redis.Client
}

func inService(t *testing.T, test func(t *testing.T, s service)) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fakepool.NewPeers(t, 1)
		client := fakepool.NewClients(t, fakepool.ClientOptions(nodes))[0]
		client.AddHook(forFakeServer{client})
		test(t, service{t, nodes[0], client})
	})
}

// forFakeServer rewrites the two commands of redsync that a fake server lacks: EVAL, and SET with EX.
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

// newPool returns a pool with the options of step 1.
func (s service) newPool(log *slog.Logger) *redlock.Pool {
	return fakepool.StartPool(s.t, redlock.New, fakepool.ClientOptions(fakepool.Peers{s.server}), new(fakepool.Clock), redlock.WithLogger(log),
		redlock.WithBestEffort(), redlock.WithKeyPrefix(""), redlock.WithPolling(50*time.Millisecond, 250*time.Millisecond))
}

type lockerFunc func(ctx context.Context, name string, work func(context.Context) error) error

func (s service) beforeAndAfter() (loop, do lockerFunc) {
	rs, pool := NewOldLocks(s.client).rs, s.newPool(nil)
	loop = func(ctx context.Context, name string, work func(context.Context) error) error {
		return runWithLoop(ctx, rs, name, work)
	}
	do = func(ctx context.Context, name string, work func(context.Context) error) error {
		return Run(ctx, pool, name, work)
	}
	return loop, do
}

func nothing(context.Context) error { return nil }

func TestDoAndARenewalLoopExcludeEachOtherForLongWork(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		loop, do := s.beforeAndAfter()
		for _, pair := range [][2]lockerFunc{{loop, do}, {do, loop}} {
			holder, rival := pair[0], pair[1]
			require.NoError(t, holder(t.Context(), "export", func(ctx context.Context) error {
				time.Sleep(5 * time.Minute)
				require.Error(t, rival(t.Context(), "export", nothing))
				return ctx.Err()
			}))
			require.NoError(t, rival(t.Context(), "export", nothing))
		}
	})
}

func TestDoOutlastsAnOutageThatEndsARenewalLoop(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		work := func(ctx context.Context) error {
			s.server.Refuse()
			time.Sleep(15 * time.Second)
			s.server.Accept()
			time.Sleep(time.Minute)
			return ctx.Err()
		}
		loop, do := s.beforeAndAfter()
		require.ErrorIs(t, loop(t.Context(), "before", work), context.Canceled)
		require.NoError(t, do(t.Context(), "after", work))
	})
}

func TestDoEndsItsWorkBeforeTheKeyExpiresAndSaysWhy(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		_, do := s.beforeAndAfter()
		began := time.Now()
		require.ErrorIs(t, do(t.Context(), "export", func(ctx context.Context) error {
			s.server.Refuse()
			<-ctx.Done()
			require.Less(t, time.Since(began), 30*time.Second)
			return nil
		}), redlock.ErrLost)
	})
}

func TestDoWithOnceExpiresByItselfAndLogsNoError(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		var logged strings.Builder
		pool := s.newPool(slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError})))
		require.NoError(t, AtMostHourly(t.Context(), pool, "reminder:42", nothing))
		time.Sleep(59 * time.Minute)
		require.ErrorIs(t, AtMostHourly(t.Context(), pool, "reminder:42", nothing), redlock.ErrHeld)
		require.ErrorContains(t, NewOldLocks(s.client).Do(t.Context(), "reminder:42", nothing), "taken")
		time.Sleep(2 * time.Minute)
		require.NoError(t, AtMostHourly(t.Context(), pool, "reminder:42", nothing))

		require.NoError(t, pool.Close())
		require.ErrorIs(t, AtMostHourly(t.Context(), s.newPool(nil), "reminder:42", nothing), redlock.ErrHeld, "after a deploy")
		require.Empty(t, logged.String())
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
