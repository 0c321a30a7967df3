package run

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
)

// acquire waits for the lock. It returns early if the time of --wait is over, if a signal comes, or if the nodes have other settings.
func (r *runner) acquire(pool *redlock.Pool, keys []string, signals <-chan os.Signal) (*redlock.Lock, error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	r.observer.onRefusal(cancel)
	stop := endOnSignal(signals, cancel)
	lock, err := r.lockKeys(ctx, pool, keys)
	stop()
	if err = r.notAcquired(ctx, err); err != nil && lock != nil {
		_ = lock.Unlock(context.Background())
	}
	return lock, err
}

// notAcquired returns the error with redlock's exit code; nil if there is none. A signal that has ended ctx comes first.
func (r *runner) notAcquired(ctx context.Context, err error) error {
	if by, ok := errors.AsType[signalError](context.Cause(ctx)); ok {
		number, _ := by.Signal.(syscall.Signal)
		return cli.Exitf(cli.ExitSignal+int(number), "not acquired: %v while waiting", by.Signal)
	}
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, redlock.ErrSettings) {
		err = cause
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, redlock.ErrSettings):
		return cli.Usagef("not acquired: %s", cli.Explain(err))
	case errors.Is(err, redlock.ErrHeld) && r.heldExit == cli.ExitOK:
		return &cli.ExitError{} // no message, or cron would send a mail
	case errors.Is(err, redlock.ErrHeld):
		return cli.Exitf(r.heldExit, "not acquired: %s", cli.Explain(err))
	case errors.Is(err, redlock.ErrNoQuorum):
		return cli.Exitf(cli.ExitNoQuorum, "not acquired: %s", cli.Explain(err))
	}
	return cli.ExitWith(cli.ExitUsage, err)
}

// lockKeys calls the pool as --shared, --wait and --min-hold say.
func (r *runner) lockKeys(ctx context.Context, pool *redlock.Pool, keys []string) (*redlock.Lock, error) {
	lock := func(ctx context.Context) (*redlock.Lock, error) { return pool.MultiLock(ctx, keys) }
	tryLock := func() (*redlock.Lock, error) { return pool.TryMultiLock(ctx, keys) }
	if r.shared {
		lock = func(ctx context.Context) (*redlock.Lock, error) { return pool.RLock(ctx, keys[0]) }
		tryLock = func() (*redlock.Lock, error) { return pool.TryRLock(ctx, keys[0]) }
	}
	lockWithin := func(d time.Duration) (*redlock.Lock, error) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return lock(ctx)
	}
	switch {
	case r.triesOnce():
		return tryLock()
	case r.waitGiven:
		return lockWithin(r.wait)
	case !r.minHoldGiven:
		return lock(ctx)
	}
	// The job must run once, not never. So a host gives up when another one has the lock, but not while the nodes do not answer.
	// A host that has had the lock keeps it for longer than this takes.
	for began := time.Now(); ; {
		l, err := lockWithin(min(time.Second, r.minHold/10))
		if !errors.Is(err, redlock.ErrNoQuorum) || ctx.Err() != nil || time.Since(began) > min(10*time.Second, r.minHold/3) {
			return l, err
		}
	}
}
