package recipes

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/redlock/redlock"
)

type gocronLocker struct {
	pool     *redlock.Pool
	interval time.Duration
}

// NewGocronLocker lets one host of several run each job. Nobody repeats a run that has failed
// or crashed. interval is the shortest time between two runs of a job.
func NewGocronLocker(pool *redlock.Pool, interval time.Duration) gocron.Locker {
	return gocronLocker{pool, interval}
}

func (l gocronLocker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	once := redlock.WithOnce(l.interval - l.interval/10) // the last tenth allows for a late start
	lock, err := l.pool.Lock(ctx, "gocron:"+job, once)
	switch {
	case err == nil:
		return gocronLock{lock, job}, nil
	case errors.Is(err, redlock.ErrHeld):
		// It is usually held by another host's run, but an extra run by hand looks the same.
		slog.Info("run skipped: the job has already run in this interval", "job", job, "holder", err)
	default:
		slog.Error("gocron job skipped", "job", job, "error", err)
	}
	return nil, err
}

type gocronLock struct {
	lock *redlock.Lock
	job  string
}

// Unlock logs a loss, because gocron drops its error.
func (l gocronLock) Unlock(ctx context.Context) error {
	err := l.lock.Unlock(ctx)
	if errors.Is(err, redlock.ErrLost) {
		slog.Error("gocron job ran without its lock", "job", l.job, "error", err)
	}
	return err
}

// GocronElector lets one scheduler of several run all jobs. Close it after the scheduler, and
// before the pool.
type GocronElector struct {
	lock atomic.Pointer[redlock.Lock] // of the last term; nil before the first one
	stop context.CancelFunc
	done chan struct{}
}

func NewGocronElector(pool *redlock.Pool, name string) *GocronElector {
	ctx, stop := context.WithCancel(context.Background())
	e := &GocronElector{stop: stop, done: make(chan struct{})}
	go func() {
		defer close(e.done)
		err := pool.Lead(ctx, name, func(term context.Context) error {
			lock := redlock.FromContext(term)
			e.lock.Store(lock)
			// Pass ctx, not term, which also ends when the pool shuts down: jobs may still run
			// then.
			keepForJobs(ctx, lock)
			return nil
		})
		if err != nil && ctx.Err() == nil {
			slog.Error("this gocron scheduler can never lead", "name", name, "error", err)
		}
	}()
	return e
}

// keepForJobs returns when ctx ends, or when the lock's grace is over. gocron does not say whether
// jobs run, so they get all of it.
func keepForJobs(ctx context.Context, lock *redlock.Lock) {
	select {
	case <-ctx.Done():
	case <-lock.Context().Done():
	}
	// graceOver never fires if the pool was closed: the keys then stay until they expire.
	var graceOver <-chan time.Time
	if errors.Is(context.Cause(lock.Context()), redlock.ErrLost) {
		graceOver = time.After(time.Until(lock.ValidUntil()))
	}
	select {
	case <-ctx.Done():
	case <-graceOver:
	}
}

// IsLeader lets no job start during the grace of Lead, so each has that long to end before another
// scheduler can lead.
func (e *GocronElector) IsLeader(context.Context) error {
	// Neither Valid nor Context asks a server.
	if lock := e.lock.Load(); lock == nil || !lock.Valid() || lock.Context().Err() != nil {
		// gocron drops the error, also after RunNow.
		slog.Info("run skipped: this gocron scheduler does not lead")
		return errors.New("another scheduler leads")
	}
	return nil
}

func (e *GocronElector) Close() {
	e.stop()
	<-e.done
}
