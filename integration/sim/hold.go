package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock/redlock"
)

// hold is a handle that a client has got.
type hold struct {
	*redlock.Lock
	call
	c        *client
	pool     *pool
	began    time.Duration // when the call began; of a nested handle, the outermost call
	called   time.Duration // when its own call began, by its machine's clock
	extended moment        // Extend or ExtendFor was last called
	resized  leaseRange    // of the outermost handle

	// Only the goroutine of its call touches these.
	caller  context.Context // of its call
	work    context.Context // of its function; nil if none runs
	failure error           // what its function returns
	// hadCaller says that the ctx of its call had not ended when its function began.
	hadCaller bool
	// driverError is the failure if the ctx of a write ends; nil: that ctx's error.
	driverError error

	// Set by checker.took, then read-only.
	root      *hold // the outermost handle of its lock: nested handles are one owner
	resources []string
	got       time.Duration // when the call returned
	firstTTL  time.Duration // ExtendFor may change the TTL
	fence     uint64
	follows   string // the token of its predecessor; empty if it is no follower
	missed    int64  // how much time the machine's clocks had missed by then

	// Guarded by the checker's mutex.
	deadline     time.Duration // the latest that the handle has shown, by its machine's clock
	keepUntil    time.Duration // the end of its minimum hold, by the same clock
	onceUntil    time.Duration // the end of its WithOnce, by the same clock
	lands        time.Duration // when its interrupted write lands, by the same clock; 0: it has none
	freeAt       time.Duration // the latest end of its minimum hold or lock delay; 0: it has neither
	longestDelay time.Duration // of the lock delays that its functions may have caused
	reserved     uint64        // the highest fence that ReserveFence has confirmed
	ended        bool          // its caller is done with it, or its process is gone
	// handsOff means that Handoff is under way, and keeps the keys even after it has ended the
	// handle.
	handsOff  bool
	passedOn  bool   // Handoff was called
	abandoned bool   // its pool was closed under its work
	late      bool   // its lateness was reported
	over      bool   // a check has found that its time was up
	owesLoss  string // why the call that ends it must return ErrLost; empty if it need not
}

// clouded returns whether the machine's clocks have stood still since the lock was asked for. Until
// the pool learns of that, it believes in its lock for too long. Its documentation says so.
func (h *hold) clouded() bool {
	_, paused := h.c.machine.since()
	return h.began < paused
}

// corrected returns whether the pool has put its clocks forward since it got the lock. Then its
// locks ended earlier by that much, at once. The pool also does so if nobody can tell whose clock
// went wrong.
func (h *hold) corrected() bool { return h.c.machine.missed.Load().Load() > h.missed }

// valid returns whether the holder has a right to believe in its lock. The question has no effect
// on the lock.
func (h *hold) valid(now time.Time) bool {
	return !h.ended && !h.clouded() && h.ValidUntil().After(now)
}

// highestFence returns the fence that later owners must exceed. The checker's mutex must be held.
func (h *hold) highestFence() uint64 { return max(h.fence, h.reserved) }

// leaseLeft returns how much of a lease may be left, at most. Extend begins it anew.
func (h *hold) leaseLeft() time.Duration {
	root := h.root
	return root.longestLease() - min(h.c.w.now()-root.got, root.extended.ago().Abs())
}

// longestTTL returns the longest TTL that the lock may have. With best effort, a lease is its own TTL.
func (h *hold) longestTTL() time.Duration {
	if h.c.w.plan.BestEffort {
		return max(h.c.w.plan.TTL, h.root.longestLease())
	}
	return h.c.w.plan.TTL
}

// isOpen returns whether the handle still has a part in its lock. It may after its caller is done,
// while Handoff is under way.
func (h *hold) isOpen() bool { return h.Context().Err() == nil || h.inGrace() }

// inGrace returns whether the handle's ctx has ended, and the handle has not.
func (h *hold) inGrace() bool { return h.Context().Err() != nil && h.ValidUntil().After(time.Now()) }

// wasClosed returns whether Close has ended the handle, and not a loss before that.
func (h *hold) wasClosed() bool {
	select {
	case <-h.Lost():
		return false
	default:
		return h.pool.isClosed()
	}
}

// isLost returns whether the pool has reported a loss, or the deadline has passed. It ends no lock
// whose ctx is alive.
func (h *hold) isLost() bool {
	if cause := context.Cause(h.Context()); cause != nil {
		// The lock may be unlocked after a grace.
		return errors.Is(cause, redlock.ErrLost) && !h.inGrace() && errors.Is(h.Err(), redlock.ErrLost)
	}
	return !h.ValidUntil().After(time.Now())
}

func (h *hold) String() string {
	return fmt.Sprintf("%s %s %s fence %d (asked %v, got %v, valid for %v, ended by %v)", h.c.name, h.method, strings.Join(h.resources, "+"),
		h.fence, h.began, h.got, time.Until(h.ValidUntil()), context.Cause(h.Context()))
}
