package move

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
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

type lockerFunc func(ctx context.Context, name string, work func(context.Context) error) error

func (s service) beforeAndAfter() (loop, do lockerFunc) {
	return withLoop(NewOldLocks(s.client).rs), withAdapter(s.newPool(nil))
}

func withLoop(rs *redsync.Redsync) lockerFunc {
	return func(ctx context.Context, name string, work func(context.Context) error) error {
		return runWithLoop(ctx, rs, name, work)
	}
}

func withAdapter(pool *redlock.Pool) lockerFunc {
	return func(ctx context.Context, name string, work func(context.Context) error) error {
		h, err := JobLocks{pool}.Acquire(ctx, name)
		if err != nil {
			return err
		}
		return errors.Join(work(h.Ctx), h.Release(ctx))
	}
}

func nothing(context.Context) error { return nil }

func requireExclusionForLongWork(t *testing.T, a, b lockerFunc) {
	for _, pair := range [][2]lockerFunc{{a, b}, {b, a}} {
		holder, rival := pair[0], pair[1]
		require.NoError(t, holder(t.Context(), "export", func(ctx context.Context) error {
			time.Sleep(5 * time.Minute)
			require.Error(t, rival(t.Context(), "export", nothing))
			return ctx.Err()
		}))
		require.NoError(t, rival(t.Context(), "export", nothing))
	}
}

func TestTheAdapterAndARenewalLoopExcludeEachOther(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		loop, adapter := s.beforeAndAfter()
		requireExclusionForLongWork(t, loop, adapter)
	})
}

func TestTheAdapterExcludesALoopOnSeveralRedsyncPools(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := fakepool.NewPeers(t, 3)
		var old []redsyncredis.Pool
		for _, client := range fakepool.NewClients(t, fakepool.ClientOptions(nodes)) {
			client.AddHook(forFakeServer{client})
			old = append(old, goredis.NewPool(client))
		}
		pool := fakepool.StartPool(t, redlock.New, fakepool.ClientOptions(nodes), new(fakepool.Clock), redlock.WithLogger(nil),
			redlock.WithBestEffort(), redlock.WithKeyPrefix(""), redlock.WithPolling(50*time.Millisecond, 250*time.Millisecond))
		requireExclusionForLongWork(t, withLoop(redsync.New(old...)), withAdapter(pool))
	})
}

func TestAJobThatHangsLosesItsLockAndTheServicesLogSaysSo(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		var logged strings.Builder
		pool := s.newPool(slog.New(slog.NewTextHandler(&logged, nil)))
		rival := withLoop(NewOldLocks(s.client).rs)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h, err := JobLocks{pool}.Acquire(ctx, "export")
		require.NoError(t, err)

		time.Sleep(59 * time.Minute)
		require.ErrorIs(t, context.Cause(h.Ctx), context.DeadlineExceeded, "the job was not told to stop")
		require.Error(t, rival(t.Context(), "export", nothing), "the job still runs")
		time.Sleep(2 * time.Minute)
		require.NoError(t, rival(t.Context(), "export", nothing), "the lock is held for ever")
		require.ErrorIs(t, h.Release(ctx), redlock.ErrLost)
		require.NoError(t, pool.Close())
		require.Contains(t, logged.String(), "WithMaxHold")
	})
}

func TestLockersOfOnePoolExcludeEachOtherUntilACancelledJobReleases(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		pool := s.newPool(nil)
		ctx, cancel := context.WithCancel(t.Context())
		h, err := JobLocks{pool}.Acquire(ctx, "export")
		cancel()
		require.NoError(t, err)
		require.Same(t, h.lock, redlock.FromContext(h.Ctx), "fencesql would find no lock")
		require.ErrorIs(t, withAdapter(pool)(t.Context(), "export", nothing), redlock.ErrHeld)
		require.NoError(t, h.Release(ctx))
		require.NoError(t, withAdapter(pool)(t.Context(), "export", nothing))
	})
}

func TestAJobHasTheDeadlineOfItsCallerAndEndsWithItsError(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		tooSlow, deadline := errors.New("too slow"), time.Now().Add(time.Minute)
		ctx, cancel := context.WithDeadlineCause(t.Context(), deadline, tooSlow)
		defer cancel()
		h, err := JobLocks{s.newPool(nil)}.Acquire(ctx, "export")
		require.NoError(t, err)
		query, cancel := context.WithCancel(h.Ctx)
		defer cancel()

		for _, ctx := range []context.Context{h.Ctx, query} {
			got, _ := ctx.Deadline()
			require.Equal(t, deadline, got)
			<-ctx.Done()
			require.Equal(t, deadline, time.Now())
			require.Equal(t, context.DeadlineExceeded, ctx.Err())
			require.Equal(t, tooSlow, context.Cause(ctx))
		}
		require.NoError(t, h.Release(ctx))
	})
}

func TestAJobsContextSaysWhyItHasEnded(t *testing.T) {
	hungUp := errors.New("the caller has hung up")
	for _, cause := range []error{hungUp, redlock.ErrLost, redlock.ErrUnlocked} {
		inService(t, func(t *testing.T, s service) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			h, err := JobLocks{s.newPool(nil)}.Acquire(ctx, "export")
			require.NoError(t, err)
			switch cause {
			case hungUp:
				cancel(hungUp)
			case redlock.ErrLost:
				s.server.Refuse()
			case redlock.ErrUnlocked:
				require.NoError(t, h.Release(ctx))
			}
			<-h.Ctx.Done()
			require.Equal(t, context.Canceled, h.Ctx.Err())
			require.ErrorIs(t, context.Cause(h.Ctx), cause)
		})
	}
}

func TestAJobHasTheValuesOfItsCallerAndAllItsLocks(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		type key struct{}
		locks, headers := JobLocks{s.newPool(nil)}, map[string]string{"trace": "1"}
		outer, err := locks.Acquire(context.WithValue(t.Context(), key{}, headers), "export")
		require.NoError(t, err)
		inner, err := locks.Acquire(outer.Ctx, "account:1")
		require.NoError(t, err)
		require.Equal(t, headers, inner.Ctx.Value(key{}))
		require.Equal(t, []*redlock.Lock{inner.lock, outer.lock}, redlock.AllFromContext(inner.Ctx))
		_, err = locks.Acquire(inner.Ctx, "export")
		require.ErrorIs(t, err, redlock.ErrWithin)
	})
}

func TestAShortExpiryAsTheTTLKeepsTheTakeoverAfterACrashShort(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		const expiry = 5 * time.Second
		lock, err := s.newPool(nil).Lock(t.Context(), "export", redlock.WithTTL(expiry))
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.True(t, lock.Valid(), "the TTL has limited the job")

		s.server.Refuse() // to the server, a holder that is cut off is one that has crashed
		time.Sleep(expiry)
		s.server.Accept()
		require.NoError(t, NewOldLocks(s.client).rs.NewMutex("export").TryLock())
	})
}

func TestTheAdapterTakesStep3WithOneHandleInsideAnother(t *testing.T) {
	inService(t, func(t *testing.T, s service) {
		nodes := fakepool.ClientOptions(fakepool.NewPeers(t, 3))
		quorum := fakepool.StartPool(t, redlock.New, nodes, new(fakepool.Clock), redlock.WithKeyPrefix("quorum:"), redlock.WithLogger(nil))
		require.NoError(t, quorum.Ready(t.Context()))
		before, after := withAdapter(s.newPool(nil)), withAdapter(quorum)
		both := func(ctx context.Context, name string, work func(context.Context) error) error {
			return before(ctx, name, func(ctx context.Context) error { return after(ctx, name, work) })
		}
		requireExclusionForLongWork(t, before, both)
		requireExclusionForLongWork(t, both, after)

		require.ErrorIs(t, both(t.Context(), "export", func(ctx context.Context) error {
			s.server.Refuse()
			time.Sleep(30 * time.Second)
			require.Error(t, ctx.Err(), "the job goes on without the outer lock")
			return nil
		}), redlock.ErrLost)
	})
}

func TestTheAdapterOutlastsAnOutageThatEndsARenewalLoop(t *testing.T) {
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

func TestTheAdapterEndsItsWorkBeforeTheKeyExpiresAndSaysWhy(t *testing.T) {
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
