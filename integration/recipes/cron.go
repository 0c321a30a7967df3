package recipes

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/robfig/cron/v3"
	"github.com/redlock/redlock"
)

// OnOneHost makes a job that one host of several runs, though all of them start it. run's ctx ends if the lock is lost. minHold
// keeps the other hosts out, however short the job is. It must be longer than twice the difference between the hosts' clocks, and
// shorter than the time between two runs.
func OnOneHost(pool *redlock.Pool, name string, minHold time.Duration, run func(ctx context.Context) error) cron.FuncJob {
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), minHold/2) // the other hosts give up before the lock is free
		defer cancel()
		lock, err := pool.Lock(ctx, name, redlock.WithMinHold(minHold))
		if errors.Is(err, redlock.ErrHeld) {
			return // another host runs it
		}
		if err == nil {
			defer lock.Unlock(ctx) // if run panics
			err = lock.Do(run)
			_ = lock.Extend(context.Background()) // within minHold, Unlock asks no node, but reports a loss that this finds
			if lost := lock.Unlock(ctx); errors.Is(lost, redlock.ErrLost) && !errors.Is(err, lost) {
				err = errors.Join(err, lost) // since the last renewal
			}
		}
		if err != nil {
			slog.Error("cron job failed", "job", name, "error", err)
		}
	}
}
