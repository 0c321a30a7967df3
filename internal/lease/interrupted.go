package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// A function that is interrupted may return while its last write is still under way, and the next
// owner must not read before that write has landed. So the keys stay for a lock delay, as a minimum
// hold (hold.go) that begins late.

// BeginWork records that a function of Do or Lead runs under the handle. If the handle has ended,
// BeginWork returns why instead.
func (h *Handle) BeginWork() error {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	if h.err == nil {
		h.running++
	}
	return h.err
}

// EndWork records that a function counted by BeginWork has returned. delay is for how long its last
// write may still be under way. kept is the lock delay that follows from now; 0 if the keys stay no
// longer for it. After Retire, the last such function must unlock the handle.
func (h *Handle) EndWork(delay time.Duration) (kept time.Duration, mustUnlock bool) {
	a := h.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	h.running--
	switch long := a.proof.long; {
	case delay > 0 && !h.left:
		kept = a.keepForWrite(a.env.Clock.Now(), delay)
	case long.orZero().stopping > 0 && delay > 0:
		long.stopping, kept = 0, max(0, long.keep.left(a.env.Clock.Now()))
	case long.orZero().stopping > 0 && h.endedBy != nil:
		if long.stopping--; long.stopping == 0 {
			long.keep, long.lockDelay = Span{}, 0
		}
	}
	return kept, h.retired && h.running == 0
}

// keepPastMaxHold keeps the keys for a grace beyond the end of WithMaxHold, if that end interrupts
// a function. The hold is called off again if all such functions stop in good order.
func (a *Acquisition) keepPastMaxHold(now clock.Instant) {
	var running int32
	for h := a.handles; h != nil; h = h.next {
		running += h.running
	}
	// Count from the deadline, or a process that was frozen would block the resource anew.
	wasKept, rest := a.proof.keep().left(now) > 0, a.WriteGrace+a.proof.lifeLeft(now)
	if running > 0 && a.keepForWrite(now, rest) > 0 && !wasKept {
		a.proof.long.stopping = running
	}
}

// keepForWrite keeps the keys of a held write lock for d, but not past its lease, and returns
// that time; 0 if they were kept as long anyway. Read locks and permits exclude no other writer.
func (a *Acquisition) keepForWrite(now clock.Instant, d time.Duration) time.Duration {
	p := &a.proof
	if p.IsLease() {
		d = min(d, p.lifeLeft(now))
	}
	if a.phase != held || a.Mode != Exclusive || a.Permits > 0 || d <= max(0, p.keep().left(now)) {
		return 0
	}
	a.gates().next.dismiss()
	p.long = cmp.Or(p.long, &longKeys{})
	p.long.keep, p.long.lockDelay = Span{now, d}, d
	return d
}
