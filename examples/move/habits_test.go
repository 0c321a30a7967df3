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
