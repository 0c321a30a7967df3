package recipes

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
)

// OnOneHost makes a job that one host of several runs, though all of them start it. interval is the
// shortest time between two runs. run's ctx ends if the lock is lost. Take further locks with that
// ctx, so that Pool.Shutdown lets the job finish.
func OnOneHost(pool *redlock.Pool, name string, interval time.Duration, run func(ctx context.Context) error) cron.FuncJob {
	return func() {
		ctx, began := context.Background(), false
		job := func(ctx context.Context) error {
			began = true
			return run(ctx)
		}
		err := claimRun(ctx, name, interval, func(once redlock.LockOption) error {
			err := pool.Do(ctx, name, job, once, redlock.WithMaxWait(0), redlock.WithRunToCompletion())
			if began && err != nil {
				slog.Error("cron job failed", "job", name, "error", err)
				return nil // claimRun must not take the error of an inner lock for a refusal
			}
			return err
		})
		if err != nil && !errors.Is(err, redlock.ErrHeld) { // claimRun has logged ErrHeld
			slog.Error("cron job failed", "job", name, "error", err)
		}
	}
}
