package lease

import (
	"context"
	"time"
	"weak"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// Handle is one caller's share of a lock. It is a field of the caller's own object, and must not
// move once open. The acquisition refers to the Handle weakly, to detect that the caller has
// dropped the object.
type Handle struct {
	*handleCore                 // nil until it is opened
	live        context.Context // nil until Context is called
}

// handleCore is the part of a handle that its acquisition keeps alive.
type handleCore struct {
	acquisition *Acquisition
	next        *handleCore
	at          reason.CallSite      // the line of code that took the lock; 0: unknown
	strong      *Handle              // until the first renewal: short locks need no weak pointer
	weak        weak.Pointer[Handle] // from then on

	// A handle "ends" when its caller is told that it no longer holds the lock.
	err     error                   // why the handle has ended; nil until then
	endedBy *Loss                   // the loss that err reports, if any
	cancel  context.CancelCauseFunc // cancels the bound contexts; nil if there are none
	lost    chan struct{}           // nil until Lost is called

	// Even an ended handle keeps the keys until it "leaves" the acquisition's list.
	running int32 // running functions of Do and Lead
	retired bool  // the last running function must unlock
	left    bool
	graced  bool  // the grace of WithGrace began before the handle ended
	loss    *Loss // a loss before the handle left; unlike endedBy, it may be found after the end
}

// Open makes h the first handle of a lock that was just taken at the given call site. WithMaxHold
// counts from now; for the minimum hold, see holdFrom.
func (h *Handle) Open(a *Acquisition, at reason.CallSite) {
	a.mu.Lock()
	defer a.mu.Unlock()
	h.join(a, at)
	a.proof.began = a.env.Clock.Now() // the winner of a split vote has waited since its grant
	if a.MinHold > 0 {
		a.proof.long.keep = Span{a.proof.began, a.holdFrom(a.proof.began)}
	}
	if a.proof.LongLease > 0 {
		// Like a fixed lease, a long lease counts from the request.
		a.proof.long.lifetime = Span{a.proof.confirmedAt, a.proof.LongLease}
	}
}

// Share makes h a further handle of a read lock, for another reader in this process. It returns
// false if the lock has ended, or has no handle any more.
func (h *Handle) Share(a *Acquisition, at reason.CallSite) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.phase != held || a.handles == nil {
		return false
	}
	h.join(a, at)
	return true
}

// Nest makes h a reentrant handle of outer's lock. It returns false if outer has ended, or the
// nodes' answers have already shown that the lock is lost.
func (h *Handle) Nest(outer *Handle, at reason.CallSite) bool {
	a := outer.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	if outer.loss != nil || outer.err != nil {
		return false
	}
	h.join(a, at)
	return true
}

// join opens h, and links it into a's list of handles.
func (h *Handle) join(a *Acquisition, at reason.CallSite) {
	h.handleCore = &handleCore{acquisition: a, next: a.handles, at: at, strong: h, graced: a.trouble.hasGrace()}
	a.handles = h.handleCore
	a.env.Handles.Add()
}

// Acquisition returns the acquisition of an open handle.
func (h *Handle) Acquisition() *Acquisition { return h.acquisition }

// HandleState is what a handle's caller may know.
type HandleState struct {
	Ended error // why the handle has ended; nil while it holds the lock
	Lost  error // not nil: the lock was lost before the handle was unlocked
	Grace error // not nil: the grace has ended the handle's contexts, with this cause
}

// State returns the handle's present state.
func (h *Handle) State() HandleState {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	s := HandleState{Ended: h.err, Lost: h.loss.Err()}
	if h.graced {
		s.Grace = h.acquisition.trouble.grace.Err()
	}
	return s
}

// ValidUntil returns the time of day until which the caller may rely on the lock. If the handle has
// ended, the result is not in the future.
func (h *Handle) ValidUntil() time.Time {
	a := h.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	at := a.env.Wall()
	left := a.proof.remaining(a.env.Clock.Now())
	if h.err != nil {
		left = min(left, 0)
	}
	if h.endedBy != nil { // the lock's minimum hold may outlast the loss
		left = min(left, h.endedBy.Deadline.Sub(at))
	}
	return at.Add(min(left, clock.Forever))
}

// Lost returns a channel that is closed when the handle ends because the lock is lost. Other ends,
// such as Unlock, leave it open.
func (h *Handle) Lost() <-chan struct{} {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	if h.lost == nil {
		h.lost = make(chan struct{})
		if h.endedBy != nil {
			close(h.lost)
		}
	}
	return h.lost
}

// Context returns a context that is cancelled when the handle ends or its grace (WithGrace) begins.
// The first call creates it, with parent's values plus the given key and value.
func (h *Handle) Context(parent context.Context, key, value any) context.Context {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	if h.live == nil {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
		h.live = context.WithValue(ctx, key, value)
		h.bind(cancel)
	}
	return h.live
}

// Bind arranges for cancel to be called when the handle ends or its grace (WithGrace) begins.
// cancel runs with the mutex held, so that nobody sees an ended handle with a live context.
func (h *Handle) Bind(cancel context.CancelCauseFunc) {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	h.bind(cancel)
}

// Retire tells the caller that the lock has ended, but the keys stay until the handle is unlocked,
// because code may still run under it.
func (h *Handle) Retire(cause error) {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	h.retire(cause)
}

// FindDropped returns whether a handle was garbage collected without Unlock, and the call site that
// took the lock. It ignores leases, which end by themselves. For other locks, it makes the
// reference to each handle weak when it first sees that handle.
func (a *Acquisition) FindDropped() (at reason.CallSite, found bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for c := a.handles; c != nil && !a.proof.IsLease(); c = c.next {
		if c.strong != nil {
			c.strong, c.weak = nil, weak.Make(c.strong)
		}
		if c.weak.Value() == nil {
			at, found = c.at, true
		}
	}
	return at, found
}

// bind adds cancel to the functions that run when the handle ends or its grace (WithGrace) begins.
// If either has happened, bind calls cancel at once.
func (c *handleCore) bind(cancel context.CancelCauseFunc) {
	switch other := c.cancel; {
	case c.graced:
		cancel(c.acquisition.trouble.grace.Err())
	case c.err != nil:
		cancel(c.err)
	case other == nil:
		c.cancel = cancel
	default:
		c.cancel = func(cause error) { other(cause); cancel(cause) }
	}
}

// end records why the caller no longer holds the lock, and cancels the handle's contexts. It
// returns false if the handle had ended already.
func (c *handleCore) end(cause error) bool {
	if c.err != nil {
		return false
	}
	c.err = cause
	if c.cancel != nil {
		c.cancel(cause)
	}
	return true
}

// lose ends the handle because the lock is lost. If the handle had ended already, only its Unlock
// reports the loss.
func (c *handleCore) lose(why *Loss) {
	c.loss = why
	if c.end(why.Err()) {
		c.endedBy = why
		if c.lost != nil {
			close(c.lost)
		}
	}
}

func (c *handleCore) retire(cause error) {
	c.retired = true
	c.end(cause)
}

// leave ends the handle and unlinks it, so that it no longer delays the release of the keys. It
// returns false if the handle had left already.
func (c *handleCore) leave(cause error) bool {
	if c.left {
		return false
	}
	at := &c.acquisition.handles
	for *at != c {
		at = &(*at).next
	}
	c.end(cause)
	c.acquisition.env.Handles.Done()
	*at, c.next, c.left = c.next, nil, true
	return true
}
