package move

import (
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock"
)

// This file has the code for docs/migration.md that replaces a habit rather than a library.

// AtMostHourly replaces a job's lock that is left to expire. ErrHeld means that work has run within
// the hour. Two runs can be 10 s closer than that, or minutes after an outage. ctx limits only the
// wait. It is not meant for a name per message or user: the pool may renew each for that hour.
func AtMostHourly(ctx context.Context, pool *redlock.Pool, name string, work func(context.Context) error) error {
	return pool.Do(ctx, name, work, redlock.WithOnce(time.Hour), redlock.WithMaxHold(time.Hour), redlock.WithRunToCompletion())
}

// LockUnlessDown waits for a holder, but fails within seconds in an outage, which Lock alone would
// wait out. An outage that begins during the wait does not end the call, so give it WithMaxWait.
func LockUnlessDown(ctx context.Context, pool *redlock.Pool, name string, opts ...redlock.LockOption) (*redlock.Lock, error) {
	lock, err := pool.TryLock(ctx, name, opts...)
	if errors.Is(err, redlock.ErrHeld) {
		lock, err = pool.Lock(ctx, name, opts...)
	}
	return lock, err
}
