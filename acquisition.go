package redlock

import (
	"cmp"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/site"
	"github.com/redlock/redlock/internal/token"
)

// settings are the options of one lock.
type settings struct {
	ttl         time.Duration
	validity    time.Duration // ttl less the drift allowance
	nodeTimeout time.Duration
	maxHold     time.Duration // 0: no limit
	minHold     time.Duration // others are kept out for so long, however early Unlock comes
	lease       bool          // the ttl is a fixed lease: no renewals
	nested      bool          // the call shares a lock that its ctx already holds
	fair        bool          // served in the order in which calls came, over all processes
	reads       bool          // others may read at the same time
	label       string
}

// request is what a call wants to lock.
type request struct {
	settings
	resources, keys []string
	place           protocol.Place // its place in the queues, see internal/waiting; empty: it does not wait
	queued          bool           // nodes may know the place: the last round was denied
	since           time.Duration  // when the call began
	from            string         // the token that the keys must hold; empty: they must be free
	handsOver       bool           // see acquisition
	keepUntil       time.Duration  // the limit of a handoff; monotonic since the epoch
	attempt         int            // number of the round that comes next, or that was won, from 1
	holder          *Holder        // who was in the way in the last round; nil if nobody is known
	at              site.Line      // the line of code that called; 0: unknown
}

// acquisition is one token, what each node said about it, and until when that proves ownership.
//
//	asking --(K grants, time left)--> held --(not kept any longer, deadline)----------------------> dead
//	   |                                \--(revoked, taken)--> draining --(last Unlock, deadline)--> dead
//	   \--(anything else)--------------------------------------------------------------------------> dead
//
// It is kept while a handle uses it, and until its minimum hold is over. While it drains it is lost, but its work may still run: nothing
// is sent, and its keys stay. Once it is dead, releases are all that is sent for its token.
type acquisition struct {
	settings
	resources []string // set by newAcquisition, then read-only, like the others of this group
	keys      []string
	token     string
	stripes   []string // the counters of the resources
	handsOver bool     // it has no handle: the keys are kept until another process adopts them

	fence     uint64 // the proposal, 0 for none; set to what K nodes carry before the lock is held, then read-only
	fenceText string // the same, as nodes store it

	mu              sync.Mutex // guards the fields below
	phase           phase
	began           clock.Instant // read before the first request left; the earliest moment at which a node may count from
	confirmedAt     clock.Instant // the deadline is validity later
	refilledAt      time.Duration // when the last renewal began that set a missing key again; monotonic since the epoch
	grants          []grant
	notRenewedBy    []*NodeError   // nodes that did not confirm the last renewal, if it failed
	err             error          // why it is not held
	users           *user          // its handles: more than one if calls are nested
	keepUntil       time.Duration  // it is held until then, even without users; monotonic since the epoch
	from            string         // the token from which it takes the keys; a round that fails gives them back. Empty once it is held
	unlocker        *user          // the handle whose Unlock released it; nil if it ended in another way
	unlocked        chan struct{}  // closed when that release is decided
	seenLoss        *LostError     // what answers have shown, even if nobody waited for them
	released        bool           // K nodes are known to be free of the token
	owned           bool           // it was held, and the queues do not know yet that it ended
	place           protocol.Place // its call's place in the queues, until they know that it ended; empty if it did not wait
	queued          bool           // some nodes know that place, because they denied an acquire of its call
	allAnswered     bool           // every node has answered the acquire
	reportedMissing int            // how many nodes did not hold it, as last reported

	watch watch // the watchdog's
}

type phase uint8

const (
	asking phase = iota
	held
	draining
	dead
)

func newAcquisition(r *request, value string, nodes int) *acquisition {
	if r.reads {
		value = token.Reader + value
	}
	return &acquisition{settings: r.settings, resources: r.resources, keys: r.keys, token: value, stripes: fence.StripesOf(r.resources),
		place: r.place, queued: r.queued, from: r.from, handsOver: r.handsOver, keepUntil: r.keepUntil, grants: make([]grant, nodes)}
}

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
	a.phase, a.err = dead, cmp.Or(a.err, err)
	for a.users != nil {
		a.leave(a.users, err)
	}
	return true
}

// lostError returns the error of a loss. a.mu must be held.
func (a *acquisition) lostError(why LossReason, nodes []*NodeError, c clock.Clock) *LostError {
	at := time.Now() // first: a pause between the two readings must not make the deadline later
	return &LostError{Reason: why, Deadline: at.Add(a.remaining(c.Now())), resources: a.resources, nodes: nodes}
}
