package lease

import (
	"context"
	"time"
	"weak"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// Handle is one caller's share of a lease. It is a field of the caller's own object, and must not move once it is open. The lease refers
// to it weakly, to see when the caller has dropped that object.
//
// Its methods do not look at the deadline: call Lease.CheckDeadline first.
type Handle struct {
	*user                 // nil until it is opened
	live  context.Context // nil until Context is called
}

// user is the part of a handle that its lease keeps alive.
type user struct {
	lease  *Lease
	next   *user
	at     reason.CallSite      // the line of code that took the lock; 0: unknown
	strong *Handle              // until the first renewal: short locks need no weak pointer
	weak   weak.Pointer[Handle] // from then on

	// A handle ends when its caller is told so.
	err     error                   // why; nil while it holds the lock
	endedBy *Loss                   // not nil: err is that of this loss
	cancel  context.CancelCauseFunc // ends the contexts that are bound to it; nil while there is none
	lost    chan struct{}           // nil until Lost is called

	// It keeps the keys until it leaves.
	running int32 // functions of Do and Lead under way
	retired bool  // the last of them unlocks
	left    bool
	graced  bool  // the grace began before the handle ended
	loss    *Loss // the lock was lost before the handle left. Unlike endedBy, that may be found after the handle has ended
}

// Open makes h the first handle of a lease that was just taken. at is the line of code that takes it.
func (h *Handle) Open(l *Lease, at reason.CallSite) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h.join(l, at)
	if l.MinHold > 0 {
		l.proof.long.keep = Span{l.env.Clock.Now(), l.MinHold}
	}
	if l.proof.LongLease > 0 {
		l.proof.long.term = Span{l.proof.began, l.proof.LongLease}
	}
}

// Share makes h a further handle of a lease. It returns false if the lease has ended, or all its handles have.
func (h *Handle) Share(l *Lease, at reason.CallSite) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.phase != held || l.users == nil {
		return false
	}
	h.join(l, at)
	return true
}

// Nest makes h a further handle beside outer. It returns false if outer has ended, or a loss has shown.
func (h *Handle) Nest(outer *Handle, at reason.CallSite) bool {
	l := outer.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if outer.loss != nil || outer.err != nil {
		return false
	}
	h.join(l, at)
	return true
}

func (h *Handle) join(l *Lease, at reason.CallSite) {
	h.user = &user{lease: l, next: l.users, at: at, strong: h, graced: l.trouble.hasGrace()}
	l.users = h.user
	l.env.Handles.Add()
}

// Lease returns the lease of an open handle.
func (h *Handle) Lease() *Lease { return h.lease }

// State is what a handle's caller may know.
type State struct {
	Ended error // why the handle has ended; nil while it holds the lock
	Lost  error // not nil: the lock was lost before the handle was unlocked
	Grace error // not nil: the grace has ended the handle's contexts, with this cause
}

// State returns the handle's present state.
func (h *Handle) State() State {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	s := State{Ended: h.err, Lost: h.loss.Err()}
	if h.graced {
		s.Grace = h.lease.trouble.grace.Err()
	}
	return s
}

// ValidUntil returns the deadline. If the handle has ended, that is not in the future.
func (h *Handle) ValidUntil() time.Time {
	l := h.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.env.Wall()
	left := l.proof.remaining(l.env.Clock.Now())
	if h.err != nil {
		left = min(left, 0)
	}
	if h.endedBy != nil { // a minimum hold may go on
		left = min(left, h.endedBy.Deadline.Sub(at))
	}
	return at.Add(min(left, clock.Forever))
}

// Lost returns a channel that is closed when a loss ends the handle.
func (h *Handle) Lost() <-chan struct{} {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	if h.lost == nil {
		h.lost = make(chan struct{})
		if h.endedBy != nil {
			close(h.lost)
		}
	}
	return h.lost
}

// Context returns a ctx that is bound to the handle. The first call makes it, with the values of parent and one more.
func (h *Handle) Context(parent context.Context, key, value any) context.Context {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	if h.live == nil {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
		h.live = context.WithValue(ctx, key, value)
		h.bind(cancel)
	}
	return h.live
}

// Bind has a ctx end when the handle does, or its grace begins. cancel is called with the mutex held, so that nobody finds a handle that
// has ended and a ctx that has not.
func (h *Handle) Bind(cancel context.CancelCauseFunc) {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	h.bind(cancel)
}

// BeginWork notes that a function runs under the handle. If the handle has ended, it returns why instead.
func (h *Handle) BeginWork() error {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	if h.err == nil {
		h.running++
	}
	return h.err
}

// Retire ends the handle, and leaves its Unlock to the work that runs under it.
func (h *Handle) Retire(cause error) {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	h.retire(cause)
}

// EndWork notes that a function has returned. The last one of a retired handle must unlock it.
func (h *Handle) EndWork() (mustUnlock bool) {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	h.running--
	return h.retired && h.running == 0
}

// FindDropped returns whether the garbage collector has taken a handle of a lock that does not end by itself, and which line took it.
func (l *Lease) FindDropped() (at reason.CallSite, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u := l.users; u != nil && !l.proof.IsLease(); u = u.next {
		if u.strong != nil {
			u.strong, u.weak = nil, weak.Make(u.strong)
		}
		if u.weak.Value() == nil {
			at, found = u.at, true
		}
	}
	return at, found
}

func (u *user) bind(cancel context.CancelCauseFunc) {
	switch other := u.cancel; {
	case u.graced:
		cancel(u.lease.trouble.grace.Err())
	case u.err != nil:
		cancel(u.err)
	case other == nil:
		u.cancel = cancel
	default:
		u.cancel = func(cause error) { other(cause); cancel(cause) }
	}
}

// end tells the caller that the lock has ended. It returns false if the caller was told before.
func (u *user) end(cause error) bool {
	if u.err != nil {
		return false
	}
	u.err = cause
	if u.cancel != nil {
		u.cancel(cause)
	}
	return true
}

func (u *user) lose(why *Loss) {
	u.loss = why
	if u.end(why.Err()) {
		u.endedBy = why
		if u.lost != nil {
			close(u.lost)
		}
	}
}

func (u *user) retire(cause error) {
	u.retired = true
	u.end(cause)
}

// leave ends a handle, which keeps the keys no longer. It returns false if it has left before.
func (u *user) leave(cause error) bool {
	if u.left {
		return false
	}
	at := &u.lease.users
	for *at != u {
		at = &(*at).next
	}
	u.end(cause)
	u.lease.env.Handles.Done()
	*at, u.next, u.left = u.next, nil, true
	return true
}
