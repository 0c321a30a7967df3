package recipes

import (
	"context"

	"github.com/hibiken/asynq"
	"github.com/redlock/redlock"
)

// RunAsynqScheduler runs a scheduler in one process of all that call it, until ctx ends. It calls
// create for each term, because a scheduler that was shut down cannot start again. create must also
// register the tasks.
func RunAsynqScheduler(ctx context.Context, pool *redlock.Pool, name string, create func() (*asynq.Scheduler, error)) error {
	err := pool.Lead(ctx, name, func(ctx context.Context) error {
		scheduler, err := create()
		if err != nil {
			return err
		}
		if err := scheduler.Start(); err != nil { // not Run, which stops only on signals
			return err
		}
		defer scheduler.Shutdown()
		// ctx ends when we are asked to stop, or the lock is about to end: Shutdown has the grace
		// of Lead.
		<-ctx.Done()
		return nil
	})
	if ctx.Err() != nil {
		return nil // we were asked to stop, perhaps while another process led
	}
	return err
}
