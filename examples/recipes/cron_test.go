package recipes

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// once is a schedule with a single time.
type once time.Time

func (o once) Next(now time.Time) time.Time {
	if at := time.Time(o); at.After(now) {
		return at
	}
	return time.Time{}
}

func TestCronRunsAShortJobOnOneHostThoughClocksDiffer(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		var ran atomic.Int32
		ended := make(chan bool)
		tell := cron.NewChain(func(job cron.Job) cron.Job {
			return cron.FuncJob(func() { job.Run(); ended <- true })
		})
		hosts := f.newHosts()
		for i, pool := range hosts {
			c := cron.New()
			c.Schedule(once(time.Now().Add(time.Duration(i+1)*100*time.Millisecond)),
				tell.Then(OnOneHost(pool, "report", 10*time.Second, func(context.Context) error { ran.Add(1); return nil })))
			c.Start()
			defer c.Stop()
		}
		for range hosts {
			<-ended
		}
		require.Equal(t, int32(1), ran.Load())
	})
}

// gocron can run such a job, too.
func TestAJobStopsWhenItsLockIsLost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		causes := make(chan error, 1)
		pool := f.newHost(redlock.WithMaxHold(4 * time.Second))
		job := OnOneHost(pool, "report", 4*time.Second, func(ctx context.Context) error {
			<-ctx.Done()
			causes <- context.Cause(ctx)
			return nil
		})
		startGocron(t, gocron.OneTimeJob(gocron.OneTimeJobStartImmediately()), job)
		require.ErrorIs(t, <-causes, redlock.ErrLost)
	})
}

func TestShutdownLetsACronJobMakeAllItsPayments(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		pool := f.newHost()
		go OnOneHost(pool, "report", time.Hour, func(ctx context.Context) error {
			for range 40 {
				if err := pool.Do(ctx, "account:a", f.job("payment")); err != nil {
					return err
				}
			}
			return nil
		}).Run()
		time.Sleep(10 * time.Second)
		require.NoError(t, pool.Shutdown(t.Context()))
		require.Len(t, f.runsOf("payment"), 40)
	})
}

func TestTheRefusalOfAnInnerLockFailsACronJobOnce(t *testing.T) {
	for _, refusal := range []error{redlock.ErrHeld, redlock.ErrNoQuorum} {
		inFleet(t, func(t *testing.T, f *fleet) {
			logged := logMessages(t)
			OnOneHost(f.newHost(), "report", time.Hour, func(context.Context) error { return refusal }).Run()
			require.Len(t, logged, 1)
			require.Contains(t, <-logged, "cron job failed")
		})
	}
}
