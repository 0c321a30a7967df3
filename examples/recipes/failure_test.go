package recipes

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/hibiken/asynq"
	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

var errDatabase = errors.New("the database is down")

// failingJobs returns a job that works, one that fails once, and one that always fails. They note
// only their successful runs.
func (f *fleet) failingJobs() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"never": f.job("never"),
		"once": func(ctx context.Context) error {
			if time.Since(f.began) < 2*time.Minute {
				return errDatabase
			}
			return f.job("once")(ctx)
		},
		"always": func(context.Context) error { return errDatabase },
	}
}

func TestACronJobThatFailsIsLoggedAndStopsNoLaterRun(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		logged, pool, c := logMessages(t), f.newHost(), cron.New()
		for name, job := range f.failingJobs() {
			c.Schedule(cron.Every(time.Minute), OnOneHost(pool, name, time.Minute, job))
		}
		c.Start()
		time.Sleep(3*time.Minute + 30*time.Second)
		<-c.Stop().Done()
		require.Len(t, f.runsOf("never"), 3)
		require.Len(t, f.runsOf("once"), 2)
		require.Len(t, logged, 4)
		require.Contains(t, <-logged, errDatabase.Error())
	})
}

func TestAGocronJobThatFailsTellsOnlyItsListenerAndStopsNoLaterRun(t *testing.T) {
	for name, adapter := range map[string]func(*testing.T, *redlock.Pool) gocron.SchedulerOption{
		"locker": func(_ *testing.T, pool *redlock.Pool) gocron.SchedulerOption {
			return gocron.WithDistributedLocker(NewGocronLocker(pool, time.Minute))
		},
		"elector": func(t *testing.T, pool *redlock.Pool) gocron.SchedulerOption {
			elector := NewGocronElector(pool, "gocron")
			t.Cleanup(elector.Close)
			return gocron.WithDistributedElector(elector)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				logged, failures := logMessages(t), make(chan error, 100)
				s, err := gocron.NewScheduler(adapter(t, f.newHost()), gocron.WithGlobalJobOptions(gocron.WithEventListeners(
					gocron.AfterJobRunsWithError(func(_ uuid.UUID, _ string, err error) { failures <- err }))))
				require.NoError(t, err)
				for name, job := range f.failingJobs() {
					_, err := s.NewJob(gocron.DurationJob(time.Minute), gocron.NewTask(job), gocron.WithName(name))
					require.NoError(t, err)
				}
				s.Start()
				time.Sleep(3*time.Minute + 30*time.Second)
				require.NoError(t, s.Shutdown())
				require.Len(t, f.runsOf("never"), 3)
				require.Len(t, f.runsOf("once"), 2)
				require.Len(t, failures, 4)
				require.ErrorIs(t, <-failures, errDatabase)
				require.Empty(t, logged)
			})
		})
	}
}

func TestAnAsynqSchedulerThatCannotBeCreatedIsLoggedAndTriedEverySecond(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		const life = 10*time.Second + 500*time.Millisecond
		logged, pool, began := logMessages(t), f.newHost(), time.Now()
		ctx, stop := context.WithTimeout(t.Context(), life)
		defer stop()
		require.NoError(t, RunAsynqScheduler(ctx, pool, "asynq", func() (*asynq.Scheduler, error) { return nil, errDatabase }))
		require.Equal(t, life, time.Since(began))
		require.Len(t, logged, 11)
		require.Contains(t, <-logged, errDatabase.Error())
	})
}

func TestAnAsynqSchedulerReturnsForAnInvalidNameOrAClosedPool(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		pool := f.newHost()
		create := func() (*asynq.Scheduler, error) { return nil, errDatabase }
		require.Error(t, RunAsynqScheduler(ctx, pool, "", create))
		time.AfterFunc(1500*time.Millisecond, func() { _ = pool.Close() })
		require.ErrorIs(t, RunAsynqScheduler(ctx, pool, "asynq", create), redlock.ErrClosed)
	})
}
