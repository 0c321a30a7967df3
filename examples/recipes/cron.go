package recipes

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
)

// OnOneHost makes a job that one host of several runs, though all of them start it. Nobody repeats
// a run that has failed or crashed. interval is the shortest time between two runs.
//
// run's ctx ends if the lock is lost. Take further locks with that ctx, so that Pool.Shutdown lets
// the job finish.
func OnOneHost(pool *redlock.Pool, name string, interval time.Duration, run func(ctx context.Context) error) cron.FuncJob {
	once := redlock.WithOnce(interval - interval/10) // the last tenth allows for a late start
	return func() {
		switch err := pool.Do(context.Background(), name, run, once, redlock.WithRunToCompletion()); {
		case errors.Is(err, redlock.ErrHeld):
			// It is usually held by another host's run, but an extra run by hand looks the same.
			slog.Info("run skipped: the job has already run in this interval", "job", name, "holder", err)
		case err != nil:
			slog.Error("cron job failed", "job", name, "error", err)
		}
	}
}
