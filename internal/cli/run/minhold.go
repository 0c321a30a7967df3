package run

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
)

// --min-hold and --once run a job once although several hosts start it: neither twice nor never.
// The library decides what such a call waits for. The flags differ in when the nodes get the hold:
// --min-hold stores it after the job, and --once before it.

const (
	maxSilence = 10 * time.Second       // how long nodes that do not answer are asked again
	retryPause = 250 * time.Millisecond // between two attempts
)

// storeHold is release for a lock whose minimum hold ends at until. Nobody renews it after us, so
// the nodes are asked until a majority has stored the hold. A failure is a warning: the job has
// run, and another exit code could make a scheduler repeat it.
func (r *runner) storeHold(pool *redlock.Pool, lock *redlock.Lock, until time.Time, signals <-chan os.Signal) (lost error) {
	limit := min(maxSilence, r.ttl, time.Until(until))
	r.log.BeginWait(cli.Wait{For: "the nodes to store the --min-hold", Limit: limit})
	defer r.log.EndWait()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	defer endOnSignal(signals, endsWait, func(error) { cancel() })()

	err := lock.Unlock(context.Background())
	for errors.Is(err, redlock.ErrNotReleased) && sleep(ctx, retryPause) {
		err = lock.Unlock(context.Background())
	}
	switch {
	case isMaxHold(err): // that has ended the work alone, and the pool has taken the hold over
		lost, err = err, pool.Close()
	case errors.Is(err, redlock.ErrLost):
		return err
	}
	if errors.Is(err, redlock.ErrNotReleased) {
		r.log.Printf("warning: too few nodes have stored the --min-hold, so another host may run the job again: %s", cli.Reason(err))
	}
	return lost
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
