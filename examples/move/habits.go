package move

import (
	"context"
	"time"

	"github.com/redlock/redlock"
)

// This file has the code of docs/migration.md that replaces a habit rather than a library.

// AtMostHourly replaces a lock that is left to expire. ErrHeld means that work has run within the hour.
func AtMostHourly(ctx context.Context, pool *redlock.Pool, name string, work func(context.Context) error) error {
	return pool.Do(ctx, name, work, redlock.WithOnce(time.Hour), redlock.WithMaxWait(0))
}
