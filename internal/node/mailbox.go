package node

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// mailbox is the work that waits for one node, and whether the node accepts more. It is safe for
// concurrent use. Queues and undo list share a mutex, so that a release which is refused is on the
// undo list before the node can find itself idle or finished.
type mailbox struct {
	name     string // set by newMailbox, then read-only, like the others of this group
	clock    clock.Clock
	events   Events
	wake     wakeup
	throttle *throttle
	backlog  *backlog

	mu      sync.Mutex // guards the fields below
	queues  queues
	room    int   // in the window, as Run saw it last
	down    error // why the node gets no requests; nil while it is up
	closing bool  // nothing new is accepted
	closeBy clock.Mono
	undos   undoer

	bearable time.Duration // see bearableSilence
}

func newMailbox(name string, c clock.Clock, ev Events, wake wakeup, t *throttle) *mailbox {
	return &mailbox{name: name, clock: c, events: ev, wake: wake, throttle: t, backlog: t.add(wake), room: firstLimit}
}

// submit queues a request, or returns why not. A release that is not queued goes on the undo list.
func (m *mailbox) submit(r *Request) (why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bearable = min(m.bearable, r.bearableSilence())
	switch {
	case m.closing:
		why = reason.Closed
	case m.down != nil:
		why = m.down
	default:
		m.queues[laneOf(r.Question)].push(r)
		m.publishBacklogLocked()
		return nil
	}
	if r.Op.Releases() {
		m.undoLaterLocked(r, 0, m.down)
	}
	return why
}

// status is a mailbox at one moment.
type status struct {
	down, closing bool
	closeBy       clock.Mono
	pending       int  // queued requests, and entries of the undo list
	sendable      bool // the window has room for the request whose turn it is
	ready         int  // see queues.ready
	undoDue       clock.Mono
}

// poll notes how much room is left of the window's limit, and returns what there is to do.
func (m *mailbox) poll(room, limit int) status {
	heldBack := m.throttle.heldBack()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.room = room
	m.publishBacklogLocked()
	return status{
		down: m.down != nil, closing: m.closing, closeBy: m.closeBy, pending: m.queues.len() + m.undos.list.len(),
		sendable: m.queues.next(room, limit, heldBack) != nil, ready: m.queues.ready(room, heldBack), undoDue: m.undos.due(),
	}
}

// fill moves requests to b until it has the work of a full batch, or the window has no room for
// more.
func (m *mailbox) fill(b *batch, full, room, limit int) {
	heldBack := m.throttle.heldBack()
	m.mu.Lock()
	defer m.mu.Unlock()
	for b.work < full {
		q := m.queues.next(room-b.work, limit, heldBack)
		if q == nil {
			break
		}
		b.add(q.pop())
	}
	m.room = room - b.work
	m.publishBacklogLocked()
}

// publishBacklogLocked tells the throttle how many acquires have no room in the window, if each has
// one key. Acquires get the room that the other lanes leave. m.mu must be held.
func (m *mailbox) publishBacklogLocked() {
	m.throttle.publish(m.backlog, int64(max(0, min(m.queues[acquires].len(), m.queues.len()-m.room))))
}

// hasGathered returns whether so many requests are queued, or a renewal, which must not wait for
// more.
func (m *mailbox) hasGathered(requests int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.queues.len() >= requests || m.queues[renewals].len() > 0
}

func (m *mailbox) queuedAcquires() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.queues[acquires].len()
}

// queued returns a copy of the queues.
func (m *mailbox) queued() []*Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Concat(m.queues[renewals].all(), m.queues[releases].all(), m.queues[acquires].all())
}

// bearableSilence returns the least of all requests since resetBearable, refused ones too;
// clock.Forever if there was none.
func (m *mailbox) bearableSilence() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bearable
}

// resetBearable begins anew with the requests that are queued, and with those that were sent.
func (m *mailbox) resetBearable(ofSent time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bearable = ofSent
	for l := range m.queues {
		m.bearable = min(m.bearable, leastBearable(m.queues[l].all()))
	}
}

// counts returns the mailbox's part of the node's counters.
func (m *mailbox) counts() Counts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Counts{Down: m.down, Queued: m.queues.len(), UndoPending: m.undos.list.len(), Undone: m.undos.done, UndoDropped: m.undos.dropped}
}

// Whether requests are accepted.

func (m *mailbox) isUp() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.down == nil
}

func (m *mailbox) markUp() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.down = nil
}

// markDown refuses further requests, and returns the queued ones. A node that was down and is still
// connecting keeps its earlier reason, which says more.
func (m *mailbox) markDown(why error, connecting bool) (unsent []*Request, wasUp, closing bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if wasUp = m.down == nil; wasUp || !connecting {
		m.down = why
	}
	for l := range m.queues {
		unsent = append(unsent, m.queues[l].flush()...)
	}
	return unsent, wasUp, m.closing
}

// revive makes a node that is down accept requests and connect at once, unless it is closing.
// prepare runs before that, under m.mu.
func (m *mailbox) revive(prepare func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closing {
		prepare()
		m.down = nil
		m.wake.signal()
	}
}

// isIdle returns whether the mailbox is open and has no work.
func (m *mailbox) isIdle() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undos.list.dropExpired(m.clock.Mono())
	return !m.closing && m.queues.len() == 0 && m.undos.list.len() == 0
}

// markIdle accepts requests as a new mailbox does, and frees the memory of empty queues.
func (m *mailbox) markIdle() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.down = nil
	if m.queues.len() == 0 {
		m.queues = queues{}
	}
}

func (m *mailbox) close(by clock.Mono) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closing, m.closeBy = true, by
}

// The undo list. Its rules are those of undoer.

// noteDoubt notes that a request without an answer may still create keys, if any of its bytes may
// have left.
func (m *mailbox) noteDoubt(r *Request, wrote bool) {
	if wrote && r.Op.MayCreate() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.undos.doubt(r)
	}
}

// noteAbandoned notes a request that has failed, and may still create keys on the present
// connection.
func (m *mailbox) noteAbandoned(r *Request) {
	if r.Op.MayCreate() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.undos.abandon(r, m.clock.Mono())
	}
}

// settleAnswers puts the releases of one batch on the undo list, unless their answers are final.
// Then it takes the batch's reading of the clock, if there is one: that must not make releases
// final that ran before it.
func (m *mailbox) settleAnswers(answers []answer, reading clockReading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range answers {
		if a := &answers[i]; a.to.Op.Releases() && !m.undos.isFinal(a.to.Token, a.Kind) {
			m.undoLaterLocked(a.to, undoRetry, a.Why)
		}
	}
	if reading.micros > 0 {
		m.undos.noteClock(reading)
	}
}

// undoLater takes a release that the server has not answered. It is due as soon as there is a
// connection.
func (m *mailbox) undoLater(r *Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undoLaterLocked(r, 0, m.down)
}

// undoLaterLocked puts a release on the undo list, and reports the first entry. m.mu must be held.
func (m *mailbox) undoLaterLocked(r *Request, retryIn time.Duration, why error) {
	first := m.undos.list.len() == 0
	m.undos.add(r, m.clock.Mono(), retryIn)
	if first {
		m.events.UndoPending(m.name, m.undos.list.len(), reason.Explain(why))
	}
}

// releaseOf returns the release of a token on the undo list; nil for any other value of a key.
func (m *mailbox) releaseOf(token string) *Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u := m.undos.list.tokens[token]; u != nil {
		return u.request()
	}
	return nil
}

func (m *mailbox) undoTokens() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.undos.list.tokens))
}

// undoKeys returns the set of keys in which the server may have a token that this pool has given
// up.
func (m *mailbox) undoKeys() map[string]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	keys := map[string]bool{}
	for _, u := range m.undos.list.tokens {
		for _, key := range u.keys {
			keys[key] = true
		}
	}
	return keys
}

func (m *mailbox) noteClock(r clockReading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undos.noteClock(r)
}

func (m *mailbox) takeUndos(now clock.Mono) []*undo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.undos.take(now, m.closing)
}

func (m *mailbox) settleUndos(tries []undoTry, second int64, asked clock.Mono) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undos.settle(tries, second, asked)
}

func (m *mailbox) extendUndos(jump time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undos.extend(jump)
}

// exportUndos copies the undo list to that of a server which leaves the node. Unless keep is set,
// the node forgets it.
func (m *mailbox) exportUndos(to *undoList, keep bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	to.addDoubts(&m.undos.list)
	for _, u := range m.undos.list.entries {
		to.park(*u, m.clock.Mono())
	}
	if !keep {
		m.undos.list = undoList{}
	}
}

// importUndos takes over the list of a server that has come to the node, and has it released at
// once.
func (m *mailbox) importUndos(from *undoList) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undos.adopt(from, m.clock.Mono())
	m.wake.signal()
}
