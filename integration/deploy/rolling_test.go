//go:build linux

package deploy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	heldLocks = 100
	downtime  = 3 * time.Second
)

func TestARollingRestartPacedByTheProbeFailsNoCall(t *testing.T) {
	t.Parallel()
	k := newKubelet(t)
	w := startWorkload(k.fleet)
	for pod := k.Len() - 1; pod >= 0; pod-- {
		started := k.replace(pod)
		assert.NoError(timing.Sensitive(t), k.probe((pod+1)%k.Len()), "the other pods stay ready")
		k.awaitReady(pod, started)
	}
	assert.Empty(timing.Sensitive(t), w.finish(), "calls have failed")
}

func TestAnUnpacedRollingRestartLosesNoLock(t *testing.T) {
	t.Parallel()
	k := newKubelet(t)
	k.scale = newScale(3 * shortTTL) // no majority votes for more than a TTL, also if the servers start slowly
	w := startWorkload(k.fleet)
	var started time.Time
	for pod := range k.Len() {
		started = k.replace(pod)
	}
	k.awaitReady(k.Len()-1, started)
	time.Sleep(k.ttl) // the deadlines now rest on voting nodes again
	w.finish()
}

func TestProbesAloneMakeNewServersReady(t *testing.T) {
	t.Parallel()
	k, started := newKubelet(t), time.Now()
	for pod := range k.Len() {
		k.awaitReady(pod, started)
	}
	requireHealthy(t, k.urls)
}

// replace kills server i, and starts it empty after the downtime. It returns when that was.
func (f *fleet) replace(i int) time.Time {
	f.Server(i).Kill()
	time.Sleep(downtime / f.speedUp)
	started := time.Now()
	f.Server(i).Restart()
	return started
}

// workload is a service that holds locks, a rival that tries to get them, and steady calls of both.
type workload struct {
	*fleet
	held  []*redlock.Lock
	stop  func()        // returns when all calls have ended
	fence atomic.Uint64 // of the last owner of the contended resource

	mu       sync.Mutex // guards the fields below
	calls    int
	failures []error
}

func startWorkload(f *fleet) *workload {
	f.found()
	service, rival := f.pool(), f.pool()
	w := &workload{fleet: f}
	for i := range heldLocks {
		l, err := service.Lock(f.t.Context(), fmt.Sprint("held:", i))
		require.NoError(f.t, err)
		w.held = append(w.held, l)
	}

	var callers sync.WaitGroup
	running, cancel := context.WithCancel(f.t.Context())
	w.stop = func() { cancel(); callers.Wait() }
	f.t.Cleanup(w.stop)
	callers.Go(func() { w.repeat(running, service, w.takeFree) })
	callers.Go(func() { w.repeat(running, service, w.contend) })
	callers.Go(func() { w.repeat(running, rival, w.contend) })
	callers.Go(func() { w.repeat(running, rival, w.tryHeld) })
	return w
}

func (w *workload) repeat(running context.Context, p *redlock.Pool, call func(context.Context, *redlock.Pool, int) error) {
	for n := 0; running.Err() == nil; n++ {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err := call(ctx, p, n)
		cancel()
		w.mu.Lock()
		if w.calls++; err != nil {
			w.failures = append(w.failures, err)
		}
		w.mu.Unlock()
		time.Sleep(25 * time.Millisecond)
	}
}

func (w *workload) takeFree(ctx context.Context, p *redlock.Pool, n int) error {
	l, err := p.TryLock(ctx, fmt.Sprint("free:", n))
	if err != nil {
		return err
	}
	return l.Unlock(ctx)
}

func (w *workload) contend(ctx context.Context, p *redlock.Pool, _ int) error {
	l, err := p.Lock(ctx, "contended")
	if err != nil {
		return err
	}
	before := w.fence.Swap(l.Fence())
	time.Sleep(10 * time.Millisecond)
	if after := w.fence.Load(); l.Valid() {
		assert.Less(w.t, before, l.Fence(), "a fencing token has fallen")
		assert.LessOrEqual(w.t, after, l.Fence(), "two owners")
	}
	return l.Unlock(ctx)
}

func (w *workload) tryHeld(ctx context.Context, p *redlock.Pool, n int) error {
	l, err := p.TryLock(ctx, fmt.Sprint("held:", n%heldLocks))
	switch {
	case errors.Is(err, redlock.ErrHeld):
		return nil
	case err != nil:
		return err
	}
	assert.False(w.t, w.held[n%heldLocks].Valid(), "two owners")
	return l.Unlock(ctx)
}

// finish checks that no lock was lost, and returns the errors of the first calls that have failed.
func (w *workload) finish() (failures []string) {
	w.stop()
	for _, l := range w.held {
		require.NoError(timing.Sensitive(w.t), l.Unlock(w.t.Context()), "a held lock was lost")
	}
	w.t.Logf("%d locks kept; %d of %d calls failed", len(w.held), len(w.failures), w.calls)
	for _, err := range w.failures[:min(5, len(w.failures))] {
		failures = append(failures, err.Error())
	}
	return failures
}
