package redlocktest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/permit"
)

// RecordedLock is a lock whose events are recorded. Call its own Unlock, Extend and ExtendFor, not
// those of the Lock inside. Renewals and losses are recorded by themselves.
type RecordedLock struct {
	*redlock.Lock
	recorder  *Recorder // this group is set by addLock, then read-only
	resources []string
	hold      string // identifies it in the records

	mu       sync.Mutex // guards the fields below
	deadline time.Duration
	resizing int // calls of ExtendFor whose deadline is not recorded
	ended    bool
	unlocked chan struct{} // closed when Unlock is called
}

// Check returns whether the lock is valid. If it is, Check records that, with the deadline that the
// lock shows. [History.CheckHonest] finds a lock that is valid after its deadline.
func (l *RecordedLock) Check() bool {
	at, deadline := l.readDeadline() // a lock that is valid after this was valid at this time, too
	ok := l.Valid()
	if ok {
		if l.recorder.history.Now()-at > clockError {
			deadline = 0 // we were interrupted, so the deadline may belong to another moment
		}
		l.add(Record{At: at, Kind: Checked, Deadline: deadline})
	}
	return ok
}

// Extend is [redlock.Lock.Extend]. It records the new deadline.
func (l *RecordedLock) Extend(ctx context.Context) error {
	err := l.Lock.Extend(ctx)
	l.recordDeadline()
	return err
}

// ExtendFor is [redlock.Lock.ExtendFor]. It records the new deadline.
func (l *RecordedLock) ExtendFor(ctx context.Context, d time.Duration) error {
	l.mu.Lock()
	l.resizing++
	l.mu.Unlock()
	err := l.Lock.ExtendFor(ctx, d)
	if l.recordDeadline() > l.recorder.history.Now() {
		l.mu.Lock()
		l.resizing--
		l.mu.Unlock()
	}
	return err
}

// recordCut records the deadline of a lock that ends before ExtendFor could do so. Otherwise it
// would seem held for its old lease. l.mu must be held.
func (l *RecordedLock) recordCut(at, deadline time.Duration) {
	if l.resizing > 0 && deadline < l.deadline-clockError {
		l.add(Record{At: at, Kind: Extended, Deadline: deadline})
	}
}

// Unlock is [redlock.Lock.Unlock]. It records the call and its result.
func (l *RecordedLock) Unlock(ctx context.Context) error {
	began := l.recordReleasing()
	err := l.Lock.Unlock(ctx)
	rec := Record{Kind: Released, Began: began}
	if err != nil {
		rec.Text = err.Error()
	}
	l.add(rec)
	return err
}

// Write adds one to the store's counter for each of the lock's resources, with the lock's fence. It
// writes even if the lock was lost, because the store must refuse a late writer. It returns the
// first error. Each permit of a semaphore has a counter of its own.
func (l *RecordedLock) Write(ctx context.Context, store Store) error {
	for _, resource := range l.resources {
		resource = permit.Name(resource, l.Permit())
		rec := Record{Began: l.recorder.history.Now(), Resources: []string{resource}}
		value, err := store.Increment(ctx, resource, l.Fence())
		switch {
		case err == nil:
			rec.Kind, rec.Value = Wrote, value
		case errors.Is(err, ErrStale):
			rec.Kind = WriteRefused
		default:
			rec.Kind, rec.Text = WriteUnknown, err.Error()
		}
		l.add(rec)
		if err != nil {
			return err
		}
	}
	return nil
}

// add records rec for this lock.
func (l *RecordedLock) add(rec Record) {
	rec.Hold, rec.Fence = l.hold, l.Fence()
	if rec.Resources == nil {
		rec.Resources = l.resources
	}
	l.recorder.Add(rec)
}

// readDeadline returns the lock's deadline, and a time at which it was known already. The lock
// shows wall time, so this also reads the history's clock and converts. Usually the two readings
// are at most 0.1 ms apart. The result is never later than the true deadline.
func (l *RecordedLock) readDeadline() (at, deadline time.Duration) {
	const tries, close = 20, 100 * time.Microsecond
	for range tries {
		at = l.recorder.history.Now()
		deadline = at + time.Until(l.ValidUntil())
		if l.recorder.history.Now()-at <= close {
			break
		}
	}
	return at, deadline
}

// recordDeadline records the deadline if it has moved.
func (l *RecordedLock) recordDeadline() time.Duration {
	at, deadline := l.readDeadline()
	if deadline <= at {
		return deadline // it has expired; watch records the loss
	}
	l.mu.Lock()
	moved := !l.ended && ((deadline - l.deadline).Abs() > clockError)
	if moved {
		l.deadline = deadline
	}
	l.mu.Unlock()
	if moved {
		l.add(Record{At: at, Kind: Extended, Deadline: deadline})
	}
	return deadline
}

// recordReleasing records the call of Unlock, and returns its time.
func (l *RecordedLock) recordReleasing() time.Duration {
	at, deadline := l.readDeadline()
	rec := Record{At: at, Kind: Releasing}
	if deadline > at {
		rec.Deadline = deadline
	}
	l.mu.Lock()
	first := !l.ended
	if l.ended = true; first {
		close(l.unlocked)
		l.recordCut(at, deadline)
	}
	l.mu.Unlock()
	l.recorder.remove(l)
	if first && l.isLossReported() {
		l.add(Record{At: at, Kind: Lost, Deadline: deadline, Text: lossText(l.Err())})
	}
	l.add(rec)
	return at
}

// isLossReported returns whether Lost or Context has reported the loss. A client that calls Unlock
// as soon as it sees that is faster than watch.
func (l *RecordedLock) isLossReported() bool {
	select {
	case <-l.Lost():
		return true
	case <-l.Context().Done():
		return errors.Is(l.Err(), redlock.ErrLost)
	default:
		return false
	}
}

// watch records the loss. It also records renewals if the pool has no observer. It ends with the
// lock, or soon after the deadline if only one of Lost and Context reports the loss.
func (l *RecordedLock) watch(lost, dead <-chan struct{}) {
	defer l.recorder.remove(l)
	timer := time.NewTimer(l.nextCheck())
	defer timer.Stop()
	for {
		select {
		case <-l.unlocked:
			return
		case <-lost:
		case <-dead:
			if l.Valid() { // its grace has begun
				dead = nil
				continue
			}
			if !errors.Is(l.Err(), redlock.ErrLost) {
				return // the pool was closed
			}
		case <-timer.C:
			l.recordDeadline()
			if wait := l.nextCheck(); wait > 0 {
				timer.Reset(wait)
			} else if errors.Is(l.Err(), redlock.ErrUnlocked) {
				return // the pool was closed during a grace
			}
			continue
		}
		if missing, unlocked := l.waitForBoth(lost, dead); !unlocked {
			l.recordLoss(missing)
		}
		return
	}
}

// waitForBoth waits until Lost is closed and Context has ended, because a client may use either. It
// gives up a while after the deadline, and returns which one is missing. The loss then counts as
// reported that late.
func (l *RecordedLock) waitForBoth(lost, dead <-chan struct{}) (missing string, unlocked bool) {
	const enough = time.Second // longer than any slack of CheckHonest
	l.mu.Lock()
	left := l.deadline - l.recorder.history.Now()
	l.mu.Unlock()
	timer := time.NewTimer(max(left, 0) + enough)
	defer timer.Stop()
	for lost != nil || dead != nil {
		select {
		case <-lost:
			lost = nil
		case <-dead:
			dead = nil
		case <-l.unlocked:
			return "", true
		case <-timer.C:
			if lost != nil {
				return ", and Lost was not closed", false
			}
			return ", and Context did not end", false
		}
	}
	return "", false
}

// nextCheck returns how long to wait before the deadline is read again. 0 means never: it passed
// long ago, and only the loss is missing.
func (l *RecordedLock) nextCheck() time.Duration {
	const poll, enough = 10 * time.Millisecond, time.Second
	l.mu.Lock()
	defer l.mu.Unlock()
	left := l.deadline - l.recorder.history.Now()
	if left < -enough {
		return 0
	}
	return max(left, poll)
}

// recordLoss records the loss, unless Unlock was called before.
func (l *RecordedLock) recordLoss(missing string) {
	told := l.recorder.history.Now()
	_, deadline := l.readDeadline()
	l.mu.Lock() // held until the loss is recorded, so that Unlock comes after it
	defer l.mu.Unlock()
	if !l.ended {
		l.ended = true
		l.recordCut(told, deadline)
		l.add(Record{At: told, Kind: Lost, Deadline: deadline, Text: lossText(l.Err()) + missing})
	}
}
