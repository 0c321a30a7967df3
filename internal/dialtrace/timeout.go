package dialtrace

import (
	"context"
	"sync"
	"time"
)

// LongestDNS is the most by which DNS prolongs a Timeout. It is for a resolver that never gives up.
const LongestDNS = 30 * time.Second

// Timeout is the context of a dial. Its time stands still while a Trace that is attached below it
// waits for nothing but DNS.
//
// A resolver asks its second name server after 5 s, which is also the usual dial timeout. So if DNS
// counted, one silent name server would fail every dial just before its answer.
type Timeout struct {
	context.Context // read-only, like the others of this group
	parent          context.Context
	unmoved         time.Time // the deadline if DNS takes no time
	timer           *time.Timer

	mu       sync.Mutex    // guards the fields below
	waiting  int           // traces
	pausedAt time.Time     // since when any trace is waiting
	paused   time.Duration // the sum of the pauses that have ended
}

type timeoutKey struct{}

// WithTimeout is context.WithTimeout, except that DNS does not count.
func WithTimeout(parent context.Context, d time.Duration) (*Timeout, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	t := &Timeout{Context: ctx, parent: parent, unmoved: time.Now().Add(d)}
	t.timer = time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return t, func() {
		cancel(nil)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.timer.Stop()
	}
}

// TimeoutOf returns the Timeout from which ctx is derived; nil if there is none.
func TimeoutOf(ctx context.Context) *Timeout {
	t, _ := ctx.Value(timeoutKey{}).(*Timeout)
	return t
}

// DNSTime returns for how long t has stood still so far; 0 if t is nil.
func (t *Timeout) DNSTime() time.Duration {
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting > 0 {
		return t.paused + time.Since(t.pausedAt)
	}
	return t.paused
}

// Deadline changes when a pause begins or ends, unlike that of other contexts. A fixed, late one
// would not do: net.Dialer reads the deadline after its lookup, to share the rest of the time among
// a name's addresses. A dialer that keeps an earlier reading only has DNS counted.
func (t *Timeout) Deadline() (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.deadlineLocked(), true
}

// Err tells a timeout from a cancellation.
func (t *Timeout) Err() error {
	err := t.Context.Err()
	if err != nil && context.Cause(t.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value hides the embedded context, so that derived ones take their error from Err.
func (t *Timeout) Value(key any) any {
	if key == (timeoutKey{}) {
		return t
	}
	return t.parent.Value(key)
}

// addWaiting takes 1 for a trace that begins to wait for DNS, and -1 for one that ceases to.
func (t *Timeout) addWaiting(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting == 0 {
		t.pausedAt = time.Now()
	}
	if t.waiting += n; t.waiting == 0 {
		t.paused += time.Since(t.pausedAt)
	}
	if t.Err() == nil {
		t.timer.Reset(time.Until(t.deadlineLocked()))
	}
}

func (t *Timeout) deadlineLocked() time.Time {
	if t.waiting > 0 {
		return t.unmoved.Add(LongestDNS)
	}
	return t.unmoved.Add(min(t.paused, LongestDNS))
}
