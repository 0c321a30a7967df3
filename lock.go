package redlock

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strconv"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/site"
	"github.com/redlock/redlock/internal/token"
)

// Lock is the handle of one lock. Its methods are safe for concurrent use. Once the lock is lost or unlocked, it stays so: to lock again,
// call Pool.Lock again. If you drop the handle without Unlock, the lock stays held until the pool is closed, because its work may go on. A
// warning tells you.
type Lock struct {
	q   *quorum // set by newLock, then read-only, like the fields below
	acq *acquisition
	ctx context.Context // that the Lock call got
	*user

	// Guarded by acq.mu.
	live context.Context // nil until Context is called
}

// newHandle makes the handle, and has the watchdog keep the lock.
func (p *Pool) newHandle(ctx context.Context, a *acquisition, req *request) *Lock {
	q := p.quorum
	a.mu.Lock()
	l := newLock(ctx, q, a, req.at)
	if req.minHold > 0 {
		a.keepUntil = q.clock.Mono() + req.minHold
	}
	a.mu.Unlock()
	q.reportAcquired(l, req) // before the watchdog can tell how the lock ended
	q.watchdog.add(a)
	q.reportMargin(a) // the votes may all have come before there was a lock to speak of
	return l
}

// reportAcquired counts a call that got its lock, and tells the observer.
func (q *quorum) reportAcquired(l *Lock, req *request) {
	q.counters.acquired.Add(1)
	if !q.events.wants(evAcquired) {
		return
	}
	l.acq.mu.Lock()
	ev := q.newEvent(evAcquired, l.acq)
	l.acq.mu.Unlock()
	ev.Context, ev.Attempt, ev.Wait, ev.Holder = l.ctx, req.attempt, q.clock.Mono()-req.since, req.holder
	q.events.emit(evAcquired, ev)
}

// Resources returns what the lock holds, sorted and without duplicates.
func (l *Lock) Resources() []string { return append([]string(nil), l.acq.resources...) }

// Token returns the value that the nodes store for this lock: 128 random bits, when the acquire began (milliseconds since 1970, by the
// nodes' clocks) and the label, separated by spaces. The token of a read lock begins with &.
func (l *Lock) Token() string { return l.acq.token }

// Fence returns a number that rises with every new owner of a resource, over all clients. It is never 0. Send it with each write. The store
// must refuse a write whose fence is lower than the highest fence that it has seen, in the same step as the write. Nothing else stops a
// process that was paused while it held the lock. A lock of several resources has one fence for all of them.
func (l *Lock) Fence() uint64 { return l.acq.fence }

// Context returns a ctx with the values of the ctx that Lock got, but not its cancellation. It ends when the lock is lost or unlocked.
// context.Cause says which, as Err does. FromContext finds the lock in it.
func (l *Lock) Context() context.Context {
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	if l.live == nil {
		var ctx context.Context
		ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(l.ctx))
		l.live = l.in(ctx)
		if l.err != nil {
			l.cancel(l.err)
		}
	}
	return l.live
}

// Lost returns a channel that is closed when the lock is lost, at its deadline at the latest. It is never closed after Unlock or Pool.Close:
// work that has to stop then, too, watches Context.
func (l *Lock) Lost() <-chan struct{} {
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	if l.lost == nil {
		l.lost = make(chan struct{})
		if errors.Is(l.err, ErrLost) {
			close(l.lost)
		}
	}
	return l.lost
}

// Err returns nil while the lock is held. Afterwards it returns ErrUnlocked, or a *LostError that matches ErrLost and says why.
func (l *Lock) Err() error {
	l.q.checkDeadline(l.acq)
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	return l.err
}

// Valid returns whether the lock is held now. It reads the clock, so it is right even if the process was frozen until just now. But the
// process can be frozen right after the call, too: only the store that you write to can refuse a late write, see Fence.
func (l *Lock) Valid() bool { return l.Err() == nil }

// ValidUntil returns when the lock ends if it is not renewed before. If the lock is lost or unlocked, that time has passed. It is computed
// at each call, so a suspended machine does not make it later.
func (l *Lock) ValidUntil() time.Time {
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	at := time.Now()
	left := l.acq.remaining(l.q.clock.Now())
	if l.err != nil {
		left = min(left, 0)
	}
	return at.Add(min(left, clock.Forever))
}

// Margin returns how many nodes may still forget the lock, unnoticed, before another client could get it: 0 if only a quorum holds it, 2 if
// all of five nodes do. It returns 0 once the lock is lost or unlocked.
func (l *Lock) Margin() int {
	if !l.Valid() {
		return 0
	}
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	q := l.q
	return margin(l.acq.holding(q.clock.Now(), q.voters.Votes), q.need, len(q.nodes))
}

// Extend moves the deadline to a full TTL (or lease) from now, but not past WithMaxHold. It takes one round trip, or a few node timeouts if
// nodes are silent, or until ctx ends. If it fails, the deadline is no earlier than before. It returns ErrNotExtended while the lock is
// still held, joined with ctx's error if ctx ended the call, and otherwise ErrLost or ErrUnlocked.
func (l *Lock) Extend(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	if err := l.Err(); err != nil {
		return err
	}
	r := l.q.newRenewal(l.acq, l.acq.ttl)
	r.done = make(chan struct{})
	r.ask(nil)
	r.gaveUp = r.await(ctx, l.q.closing)
	if alive, err := l.q.finishRenewal(r); alive {
		return err
	}
	return l.Err()
}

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

// setFence sets the proposal, and later the fence. a.mu must be held once other goroutines know the acquisition.
func (a *acquisition) setFence(f uint64) {
	if a.fence != f || a.fenceText == "" {
		a.fence, a.fenceText = f, fence.Text(f)
	}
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

// defaultLabel is host:pid, cut to the length of a label.
var defaultLabel = func() string {
	host, err := os.Hostname()
	if err != nil || !utf8.ValidString(host) || !printable(host) {
		host = "unknown"
	}
	pid := ":" + strconv.Itoa(os.Getpid())
	return host[:min(len(host), token.MaxLabel-len(pid))] + pid
}()

func printable(s string) bool {
	for _, r := range s {
		if !unicode.IsPrint(r) {
			return false
		}
	}
	return true
}
