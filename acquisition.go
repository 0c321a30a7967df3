package redlock

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/site"
)

// settings are the options of one lock.
type settings struct {
	terms
	policy
}

// policy is the part of the settings that does not decide when a lock ends.
type policy struct {
	kind        lockKind
	nested      bool // the call shares a lock that its ctx already holds
	fair        bool // served in the order in which calls came, over all processes
	polls       bool // see WithPolling
	nodeTimeout time.Duration
	leads       bool          // it is a term of Lead
	once        bool          // the minimum hold is stored before the work, see once.go
	minHold     time.Duration // others are kept out for so long, however early Unlock comes
	grace       time.Duration // the work's ctx ends so long before the deadline
	label       string
	permits     int // of the semaphore; 0: it is none
}

// settingsCache lets locks with equal settings point to one copy. Most calls have the pool's defaults, or the options of the call before.
type settingsCache struct {
	defaults settings // set by New, then read-only
	last     atomic.Pointer[settings]
}

// share returns a read-only copy of t.
func (c *settingsCache) share(t settings) *settings {
	if t == c.defaults {
		return &c.defaults
	}
	last := c.last.Load()
	if last == nil || *last != t {
		last = new(settings)
		*last = t
		c.last.Store(last)
	}
	return last
}

// request is what a call wants to lock.
type request struct {
	*settings
	names
	ticket      ticket
	predecessor string // Handoff, Adopt: the token that the keys must hold; empty: they must be free
	keep        span   // Handoff: its limit

	// For events and errors.
	since   clock.Mono // when the call began
	attempt int        // number of the round that comes next, or that was won, from 1
	holder  *Holder    // who was in the way in the last round; nil if nobody is known
	at      site.Line  // the line of code that called; 0: unknown
}

// acquisition is the life of one lease in this process.
//
//	asking --(K grants, time left)--> held --(not kept any longer, deadline)----------------------> dead
//	   |                                \--(revoked, taken)--> draining --(last Unlock, deadline)--> dead
//	   \--(anything else)--------------------------------------------------------------------------> dead
//
// It is kept while a handle uses it, and until its minimum hold is over. While it drains it is lost, but its work may still run: nothing
// is sent, and its keys stay. Once it is dead, releases are all that is sent for its token.
type acquisition struct {
	lease

	*policy // set by newAcquisition, then read-only, like the others of this group
	names

	mu       sync.Mutex // guards the fields below, and the lease
	phase    phase
	coverage coverage
	seenLoss *LostError // what answers have shown, even if nobody waited for them
	users    *user      // its handles: more than one if calls are nested
	bid      *bid       // nil once a held lock needs it no longer
	outcome  *outcome   // nil until it drains or is dead
	epoch    node.Epoch // in which its first request left

	failedRenewal *QuorumError // the last renewal, if it failed
	graceCause    *LostError   // nil until its grace begins, see grace.go

	watch watch // the watchdog's
}

// outcome is how an acquisition has ended.
type outcome struct {
	cause   error // the first reason why it is not held
	release releaseState
}

type phase uint8

const (
	asking phase = iota
	held
	draining
	dead
)

func newAcquisition(r *request, value string, nodes int) *acquisition {
	return &acquisition{
		lease:  lease{terms: &r.terms, token: lockKinds[r.kind].tokenMark + value, grants: make([]grant, nodes), tenure: newTenure(r)},
		policy: &r.policy, names: r.names, bid: newBid(r, nodes),
	}
}

func (a *acquisition) settings() settings { return settings{*a.terms, *a.policy} }

// holder returns the Holder that other calls of this process see in their errors.
func (a *acquisition) holder(now clock.Instant, resource string) *Holder {
	a.mu.Lock()
	defer a.mu.Unlock()
	who := &Holder{Resource: resource, Held: clock.Elapsed(a.began, now).Truncate(time.Millisecond), Left: max(0, a.remaining(now)).Truncate(time.Millisecond)}
	who.identify(a.token, time.Time{})
	return who
}

// end makes the acquisition dead, and ends its handles. It returns false if it was dead before. If it returns true, the caller must release
// the keys. a.mu must be held.
func (a *acquisition) end(err error) bool {
	if a.phase == dead {
		return false
	}
	a.enter(dead, err)
	for a.users != nil {
		a.leave(a.users, err)
	}
	return true
}

// enter moves an acquisition on to draining or dead. a.mu must be held.
func (a *acquisition) enter(p phase, why error) {
	a.phase = p
	if a.outcome == nil {
		a.outcome = &outcome{cause: why}
	}
}

// err returns why the acquisition is not held; nil while it is, or may be soon. a.mu must be held.
func (a *acquisition) err() error {
	if a.outcome == nil {
		return nil
	}
	return a.outcome.cause
}

// lostError returns the error of a loss. a.mu must be held.
func (a *acquisition) lostError(why LossReason, nodes []*NodeError, c clock.Clock) *LostError {
	at := time.Now() // first: a pause between the two readings must not make the deadline later
	return &LostError{Reason: why, Deadline: at.Add(a.proven(c.Now())), resources: a.resources(), nodes: nodes}
}
