package recipes

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
)

// OnOneHost makes a job that one host of several runs, though all of them start it. run's ctx ends if the lock is lost. interval is the
// shortest time between two runs.
func OnOneHost(pool *redlock.Pool, name string, interval time.Duration, run func(ctx context.Context) error) cron.FuncJob {
	return func() {
		ctx := context.Background()
		lock, err := claimRun(ctx, pool, name, interval)
		if errors.Is(err, redlock.ErrHeld) {
			return // claimRun has logged it
		}
		if err == nil {
			defer lock.Unlock(ctx) // if run panics
			err = lock.Do(run)
			if lost := lock.Unlock(ctx); errors.Is(lost, redlock.ErrLost) && !errors.Is(err, lost) {
				err = errors.Join(err, lost) // since the last renewal
			}
		}
		if err != nil {
			slog.Error("cron job failed", "job", name, "error", err)
		}
	}
}
