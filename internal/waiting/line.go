package waiting

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// line is the calls of this process for the same key, or one call for several keys. They are served
// in the order in which they came, unless they are late (late.go). Only the first one asks the
// nodes, so a thousand waiting goroutines cost them no more than one. A line without calls is
// deleted.
//
// To ask is to begin a round: an acquire on all nodes. The first call does so as soon as one of
// these is true, unless the line backs off:
//
//   - The nodes do not know its place in their queues yet.
//   - K nodes have offered it the key (offer.go).
//   - The time in timing.due has come. That is how everything else asks for a round: the poll, a
//     back-off, a subscription that is back.
//
// Lines.mu guards all fields, and must be held for all methods.
type line struct {
	lines *Lines
	id    lineID
	keys  []string
	reads bool // its calls want read locks

	calls []*Call
	room  [1]*Call // saves an allocation: most lines have one call
	// heldHere says that a call from this line has the lock, so the next one waits for its end, and
	// not for the nodes.
	heldHere bool

	// Its position in the nodes' queues, see place.go.
	place   protocol.Place // as it was last sent to the nodes; NoPlace before that
	arrival arrival        // from which the latest place was made
	// queued says that a round has failed since the last lock, so some nodes may have that place in
	// their queues.
	queued bool
	streak streak

	last   lastRound
	offers offers
	timing timing
	probes []writerProbe // not answered yet, see readers.go

	// Only for a call for several keys.
	reservation reservation // reserve.go
	insisting   insisting   // insist.go
	starvation  *starvation // barrier.go; nil until the call is denied
	barrier     *barrier    // barrier.go; nil unless one is planned or up
}

// lineID is how a wake-up addresses a line.
type lineID struct {
	name protocol.Waiter // in the nodes' queues
	key  string          // empty if it has several
}

// lastRound is what a line knows from its last round.
type lastRound struct {
	result any // why it has failed, or the lock that it has won; see Call.Last
	// key is the index of the blocking key: the one that was in the way of the last round that
	// failed.
	key          int
	behindWaiter bool       // that key was offered to an earlier waiter, and had no holder
	keyExpires   clock.Mono // when that key expires, by a poll since the round; 0: unknown
}

// timing is when a line asks, apart from offers.
type timing struct {
	notBefore clock.Mono // the end of its back-off: whatever else is due, no round begins earlier
	// due is when a round begins even without offers; 0: at once; clock.Never: none is planned.
	due     clock.Mono
	askedAt clock.Mono  // when the last round began
	timer   *time.Timer // calls line.advance; nil until it is needed

	// A poll may end a long back-off, but no sooner than this after the last round; see
	// line.endLongBackOff.
	recallAfter time.Duration
}

// backOffUntil plans the next round for a time, and allows none before it.
func (t *timing) backOffUntil(at clock.Mono) { t.notBefore, t.due = at, at }

// askBy plans a round for a time, unless one is planned earlier.
func (t *timing) askBy(at clock.Mono) { t.due = min(t.due, at) }

// isBackingOff returns whether the line must not ask yet, because too few nodes have answered its
// last round. That round's release has asked the nodes to remove its place, which at the head of
// their queues would only delay processes that can reach a quorum. The line does not put it back
// meanwhile.
func (t *timing) isBackingOff(now clock.Mono) bool { return now < t.notBefore }

// open makes l a new line without calls, and lists it. ls.mu must be held.
func (ls *Lines) open(l *line, id lineID, keys []string) *line {
	*l = line{lines: ls, id: id, keys: keys, reads: id.name.Reads(), offers: offers{wait: firstOfferWait}, timing: timing{due: clock.Never}}
	l.calls = l.room[:0]
	ls.lines[id] = l
	return l
}

// remove takes a call out of the line, and deletes the line if that was the last one.
func (l *line) remove(c *Call) {
	i := slices.Index(l.calls, c)
	l.calls = slices.Delete(l.calls, i, i+1)
	l.lines.uncountWaiter(l.keys)
	if len(l.keys) > 1 {
		l.lines.blocked.remove(c)
	}
	if len(l.calls) == 0 {
		l.drop()
	}
}

// drop deletes the line. A timer that has fired already finds it without calls, and does nothing.
func (l *line) drop() {
	l.calls = nil
	delete(l.lines.lines, l.id)
	if l.timing.timer != nil {
		l.timing.timer.Stop()
	}
	if l.barrier != nil {
		l.barrier.timer.Stop()
	}
}

// advance begins a round for the first call if one is due, and otherwise sets the line's timer. It
// must follow everything that may make a round due: an offer, a call that leaves, a subscription
// that breaks or is back, the poll, and the timer itself. A call that is awake checks for itself,
// in Call.takeTurn.
func (l *line) advance() {
	now := l.lines.Clock.Mono()
	l.passLateCalls(now)
	if len(l.calls) > 0 && l.schedule(now) {
		l.start(now)
	}
}

// schedule returns true if the first call should ask now. Otherwise it does the line's upkeep
// between rounds, and sets the timer for the next time at which there is something to do.
func (l *line) schedule(now clock.Mono) bool {
	c := l.calls[0]
	if l.heldHere || c.asking || !c.awaitsTurn {
		return false // whatever changes that comes here again
	}

	// 1. Is a round due?
	l.givePlace(c, now)
	lateAt := l.moveBackIfLate(c, now)
	placeIsNew := c.place != l.place
	if !l.timing.isBackingOff(now) && (placeIsNew || l.offers.suffice(l.lines.K) || now >= l.timing.due) {
		return true
	}

	// 2. Leave the queues in which the line may no longer stand, and confirm the others to the
	// nodes that have asked.
	at := l.yieldIfOver(now) // first, as it may change timing.due
	at = min(at, lateAt, l.stopInsistingIfOver(now), max(l.timing.notBefore, l.timing.due))
	l.answerProbes(now)

	// 3. Come back then.
	if at < clock.Never {
		if l.timing.timer == nil {
			ls := l.lines
			l.timing.timer = time.AfterFunc(clock.Forever, func() { ls.mu.Lock(); defer ls.mu.Unlock(); l.advance() })
		}
		l.timing.timer.Reset(at.Sub(now))
	}
	return false
}

// start begins a round for the first call, which may be asleep, and then wakes it to count the
// answers. The acquire leaves from this goroutine, so it does not wait for the call's to be
// scheduled, and it directly follows a release that was just handed to the nodes.
func (l *line) start(now clock.Mono) {
	c := l.calls[0]
	l.beginRound(now)
	c.caller.AskAhead(c.asksWith)
	c.wakeUp()
}

// beginRound notes that the first call asks now, which uses up whatever has made the round due.
// From here until the call reports the result, with Won or Refused, nobody begins another round.
//
// It also gives the call the place to ask with. That carries a standing, which tells the nodes how
// to treat their queues. A call for several keys whose last vote was split may get a stronger one
// for a while: it insists (insist.go).
func (l *line) beginRound(now clock.Mono) {
	c := l.calls[0]
	l.offers.useUp(l.lines.K)
	l.insistIfSplit(c, now)
	c.asking, c.unreported, c.asksWith = true, true, c.place.As(l.standing(c))
	l.place, l.timing.askedAt, l.timing.due = c.place, now, clock.Never
}

// blockingKey returns the key that was in the way of the last round, as a list of one. For a line
// with one key, it is that key.
func (l *line) blockingKey() []string { return l.keys[l.last.key : l.last.key+1] }

// isBlockedBy returns whether a key is the blocking key.
func (l *line) isBlockedBy(key string) bool { return key == l.keys[l.last.key] }

// rejoin puts the line's place into all nodes' queues of the blocking key, where it may still be. A
// node on which the key is free then offers it to the first waiter. So this is also how a line
// learns of a free key without a round.
func (l *line) rejoin() { l.lines.tellAll(l.blockingKey(), protocol.Join(l.place)) }

// standsInAllQueues returns whether a call for several keys waits in the queues of all of them, and
// not only in that of its blocking key.
func (l *line) standsInAllQueues() bool {
	return l.insisting.isOn() || l.reservation.isOn() || l.barrier.isUp()
}

// leaveOtherQueues leaves the queues of all keys but the blocking one, which also passes their
// offers on. It is for the end of one of the reasons in standsInAllQueues, and does nothing while
// another one holds.
func (l *line) leaveOtherQueues() {
	if !l.standsInAllQueues() {
		l.lines.tellAll(slices.Concat(l.keys[:l.last.key], l.keys[l.last.key+1:]), protocol.Leave(l.place))
	}
}
