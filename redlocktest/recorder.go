package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
)

// Recorder records what one client does: one pool in one process. Any number of goroutines may use
// it.
type Recorder struct {
	history *History // this group is set by Client, then read-only
	name    string

	mu      sync.Mutex                 // guards the fields below
	locks   map[string][]*RecordedLock // by resources
	readers int                        // handles of read locks so far
}

// Client returns a recorder for the client with that name. Each client needs its own name. A client
// that starts again after [ClientEnded] may use its old one.
func (h *History) Client(name string) *Recorder {
	return &Recorder{history: h, name: name, locks: map[string][]*RecordedLock{}}
}

// Name returns the client's name.
func (r *Recorder) Name() string { return r.name }

// Add records rec for this client.
func (r *Recorder) Add(rec Record) {
	rec.Client = r.name
	r.history.Add(rec)
}

// Observer returns an observer for the pool ([redlock.WithObserver]). It records renewals and the
// library's events about nodes. Without it, a renewal is recorded only when the old deadline comes.
func (r *Recorder) Observer() redlock.Observer {
	says := func(text string) func(redlock.Event) {
		return func(e redlock.Event) { r.Add(Record{Kind: NodeEvent, Node: e.Node, Text: text}) }
	}
	return redlock.Observer{
		Renewed:      func(e redlock.Event) { r.recordRenewal(e.Resources) },
		NodeLost:     says("lost"),
		NodeBack:     says("back"),
		VoteLost:     says("vote lost"),
		VoteBack:     says("vote back"),
		ClockStepped: says("clock"),
	}
}

// recordRenewal records the renewal of a lock on these resources. The event does not say which
// lock, so this checks all of them.
func (r *Recorder) recordRenewal(resources []string) {
	r.mu.Lock()
	all := append([]*RecordedLock(nil), r.locks[resourcesKey(resources)]...)
	r.mu.Unlock()
	for _, l := range all {
		l.recordDeadline()
	}
}

// Lock is [redlock.Pool.Lock]. It records the call.
func (r *Recorder) Lock(ctx context.Context, pool *redlock.Pool, resource string, opts ...redlock.LockOption) (*RecordedLock, error) {
	return r.acquire([]string{resource}, func() (*redlock.Lock, error) { return pool.Lock(ctx, resource, opts...) })
}

// TryLock is [redlock.Pool.TryLock]. It records the call.
func (r *Recorder) TryLock(ctx context.Context, pool *redlock.Pool, resource string, opts ...redlock.LockOption) (*RecordedLock, error) {
	return r.acquire([]string{resource}, func() (*redlock.Lock, error) { return pool.TryLock(ctx, resource, opts...) })
}

// MultiLock is [redlock.Pool.MultiLock]. It records the call.
func (r *Recorder) MultiLock(ctx context.Context, pool *redlock.Pool, resources []string, opts ...redlock.LockOption) (*RecordedLock, error) {
	return r.acquire(resources, func() (*redlock.Lock, error) { return pool.MultiLock(ctx, resources, opts...) })
}

// TryMultiLock is [redlock.Pool.TryMultiLock]. It records the call.
func (r *Recorder) TryMultiLock(ctx context.Context, pool *redlock.Pool, resources []string, opts ...redlock.LockOption) (*RecordedLock, error) {
	return r.acquire(resources, func() (*redlock.Lock, error) { return pool.TryMultiLock(ctx, resources, opts...) })
}

// RLock is [redlock.Pool.RLock]. It records the call. Do not write under a read lock: other readers
// may have the same fence.
func (r *Recorder) RLock(ctx context.Context, pool *redlock.Pool, resource string, opts ...redlock.LockOption) (*RecordedLock, error) {
	return r.acquire([]string{resource}, func() (*redlock.Lock, error) { return pool.RLock(ctx, resource, opts...) })
}

// TryRLock is [redlock.Pool.TryRLock]. It records the call.
func (r *Recorder) TryRLock(ctx context.Context, pool *redlock.Pool, resource string, opts ...redlock.LockOption) (*RecordedLock, error) {
	return r.acquire([]string{resource}, func() (*redlock.Lock, error) { return pool.TryRLock(ctx, resource, opts...) })
}

func (r *Recorder) acquire(resources []string, acquire func() (*redlock.Lock, error)) (*RecordedLock, error) {
	began := r.history.Now()
	l, err := acquire()
	if err != nil {
		r.Add(Record{Kind: Failed, Resources: resources, Began: began, Text: err.Error()})
		return nil, err
	}
	return r.addLock(l, began), nil
}

// addLock records a lock that has just been acquired. began is the time on [History.Now] when the
// call began.
func (r *Recorder) addLock(lock *redlock.Lock, began time.Duration) *RecordedLock {
	l := &RecordedLock{Lock: lock, recorder: r, resources: lock.Resources(), hold: lock.Token(), unlocked: make(chan struct{})}
	reads := strings.HasPrefix(l.hold, protocol.ReaderMark)
	if reads { // calls of one pool may share a token
		r.mu.Lock()
		r.readers++
		l.hold += fmt.Sprintf(" #%d", r.readers)
		r.mu.Unlock()
	}
	at, deadline := l.readDeadline()
	l.deadline = deadline
	r.Add(Record{At: at, Kind: Acquired, Hold: l.hold, Resources: l.resources, Fence: lock.Fence(), Reads: reads,
		Permit: lock.Permit(), Permits: lock.Permits(), Began: began, Deadline: deadline})
	key := resourcesKey(l.resources)
	r.mu.Lock()
	r.locks[key] = append(r.locks[key], l)
	r.mu.Unlock()
	go l.watch(lock.Lost(), lock.Context().Done()) // ends with the lock
	return l
}

// remove removes a lock that has ended.
func (r *Recorder) remove(l *RecordedLock) {
	key := resourcesKey(l.resources)
	r.mu.Lock()
	defer r.mu.Unlock()
	var kept []*RecordedLock
	for _, other := range r.locks[key] {
		if other != l {
			kept = append(kept, other)
		}
	}
	if len(kept) == 0 {
		delete(r.locks, key)
		return
	}
	r.locks[key] = kept
}

// Close closes the client's pool, which ends its locks and leaves their keys to expire. It records
// [Releasing] for each lock, and then [ClientEnded].
func (r *Recorder) Close(pool *redlock.Pool) error {
	r.mu.Lock()
	var all []*RecordedLock
	for _, some := range r.locks {
		all = append(all, some...)
	}
	r.mu.Unlock()
	for _, l := range all {
		l.recordReleasing()
	}
	err := pool.Close()
	r.Add(Record{Kind: ClientEnded})
	return err
}

// MeasureDelay measures how late this process's timers are, until ctx ends. Once a second it
// records the worst delay as [Delayed]. If a timer is more than a tenth of a second late, it
// records [Frozen]: the process or the whole machine stood still. [History.CheckHonest] accepts
// late reports for these reasons, so run MeasureDelay in every process of a test with real time. A
// slow write to the history counts as a delay too, and so does the wait behind other goroutines.
func (r *Recorder) MeasureDelay(ctx context.Context) {
	const (
		every  = 10 * time.Millisecond
		report = time.Second
		still  = 100 * time.Millisecond
	)
	ticker := time.NewTimer(every)
	defer ticker.Stop()
	began, worst := r.history.Now(), time.Duration(0)
	flush := func(now time.Duration) {
		r.Add(Record{At: now, Kind: Delayed, Began: began, Late: worst})
		began, worst = now, 0
	}
	for before := began; ; {
		select {
		case <-ctx.Done(): // record the last part, too
		case <-ticker.C:
		}
		// A timer lets its goroutine run next, but the report of a loss may stand in line.
		runtime.Gosched()
		now := r.history.Now()
		if late := now - before - every; late < still {
			worst = max(worst, late)
		} else {
			r.Add(Record{At: now, Kind: Frozen, Began: before})
		}
		over := ctx.Err() != nil
		if over || now-began >= report {
			flush(now)
		}
		if over {
			return
		}
		before = now // with a new reading, a pause since this one would go unseen
		ticker.Reset(every)
	}
}

// lossText returns the Text of a [Lost] record.
func lossText(err error) string {
	if lost, ok := errors.AsType[*redlock.LostError](err); ok {
		switch lost.Reason {
		case redlock.LossMaxHold:
			return MaxHoldReached
		case redlock.LossLease:
			return LeaseEnded
		}
	}
	return err.Error()
}

func resourcesKey(resources []string) string { return strings.Join(resources, "\x00") }
