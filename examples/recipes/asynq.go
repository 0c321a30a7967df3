package recipes

import (
	"context"
	"log/slog"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redlock/redlock"
)

// RunAsynqScheduler runs a scheduler in one process of all that call it, until ctx ends. It calls
// create for each term, because a scheduler that was shut down cannot start again. create must also
// register the tasks, and should set a PostEnqueueFunc: asynq does not log a failure to enqueue.
//
// If create fails, RunAsynqScheduler logs the error, and campaigns again after a second.
func RunAsynqScheduler(ctx context.Context, pool *redlock.Pool, name string, create func() (*asynq.Scheduler, error)) error {
	for {
		var failed error
		err := pool.Lead(ctx, name, func(ctx context.Context) error {
			if failed = runAsynqTerm(ctx, create); failed != nil {
				slog.Error("asynq scheduler failed", "name", name, "error", failed)
			}
			return nil
		})
		if ctx.Err() != nil {
			return nil // we were asked to stop, perhaps while another process led
		}
		if failed == nil {
			return err // the pool has ended, or the name is invalid
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

func runAsynqTerm(ctx context.Context, create func() (*asynq.Scheduler, error)) error {
	scheduler, err := create()
	if err != nil {
		return err
	}
	if err := scheduler.Start(); err != nil { // not Run, which stops only on signals
		return err
	}
	defer scheduler.Shutdown()
	// ctx ends when we are asked to stop, or the lock is about to end: Shutdown has the grace of
	// Lead.
	<-ctx.Done()
	return nil
}
