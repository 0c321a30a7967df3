package recipes

import (
	"context"

	"github.com/pressly/goose/v3"
	"github.com/redlock/redlock"
)

// GooseUp brings a database up to date. If several processes call it, the first one does the work,
// and the others find it done. ctx limits only the wait: a deploy that cancels it must not cut a
// migration in half.
//
// A lost lock can leave a NO TRANSACTION migration half applied. On PostgreSQL and MySQL, prefer
// goose's own locks.
func GooseUp(ctx context.Context, pool *redlock.Pool, name string, provider *goose.Provider) error {
	return pool.Do(ctx, name, func(ctx context.Context) error {
		// If the lock is lost, ctx ends, and the open transaction is rolled back.
		_, err := provider.Up(ctx)
		return err
	}, redlock.WithRunToCompletion())
}
