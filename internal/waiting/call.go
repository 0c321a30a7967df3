package waiting

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Call is one waiting call. It stands in a line with the other calls of this process for the same
// key (line.go). Only the first of them asks, which is to begin a round: an acquire on all nodes.
// Its caller drives it:
//
//	Enter --> AwaitTurn --> a round --> Won
//	           |     ^         |
//	           |     +- Refused
//	           +--> Leave, if it gives up
type Call struct {
	lines  *Lines // nil before Enter, and after Leave
	line   *line
	caller Caller

	// From its Want.
	rank     Rank
	fair     bool
	expires  bool
	maxPause time.Duration
	stop     <-chan struct{}
	aside    *Want // the whole of it, for as long as the call stands aside; see aside.go

	// Its position in the nodes' queues, see place.go.
	arrival  arrival
	place    protocol.Place // NoPlace until the call is the first of its line
	asksWith protocol.Place // that place as its present round sends it: with its standing

	// How far it has got.
	//
	// awaitsTurn says that it has called AwaitTurn. Until then the nodes' time may be unknown, so
	// it gets no place and no round.
	awaitsTurn bool
	// asking says that its round is under way, or it is about to leave: nobody may begin another
	// round for it.
	asking bool
	// unreported says that it has asked, and not called Refused since, so that round may have been
	// cut short.
	unreported bool
	// shares says that it has a part in the read lock of another call, and is in no line any more.
	shares bool
	// run is the locks that it follows, one after another; zero unless it is a follower.
	run streak
	// wake receives when another goroutine has set asking or shares; nil until the call has to
	// sleep.
	wake chan struct{}

	ownLine line // saves an allocation: the memory of its line, if this call has opened that
}

// Caller is what this package needs from the owner of a Call. Its methods are called with Lines.mu
// held, and must not block.
type Caller interface {
	// AskAhead hands the acquire of a sleeping call to all nodes, behind the requests that they
	// already have. The call is woken afterwards. If that cannot be done without blocking, it may
	// leave the acquire to the call's own goroutine.
	AskAhead(place protocol.Place)
	// Follow is AskAhead for a call that is to get keys of the lock that was just passed to Won.
	// place is that of its line. Follow returns false, and sends nothing, if the call cannot follow
	// that lock. If the round fails, the call reports that with Unfollow instead of Refused.
	Follow(won any, place protocol.Place) bool
	// Contended returns how long the rounds of rivals may go on, if they have split the vote of the
	// call's last round; otherwise 0.
	Contended() time.Duration
	// Group returns a comparable value that is equal for calls that can share a read lock.
	Group() any
	// Share gives a reader a part in the lock that another call of its group has passed to Won. It
	// returns false if that lock has ended.
	Share(won any) bool
}

// Want is what a call waits for.
type Want struct {
	Rank
	Keys    []string
	Fair    bool // the call has a place of its own, see WithFair
	Reads   bool // it shares its key with other readers
	Expires bool // its lock may end by the expiry of its keys, and not by a release
	// MaxPause is its longest pause between rounds, which also limits those of the calls before it;
	// 0: no limit.
	MaxPause time.Duration
	Stop     <-chan struct{} // closed when the pool ends the call
}

// Enter puts a call at the end of its line, and returns -1. If too many calls wait for one of its
// keys, it returns the index of that key instead, and the call is in no line.
func (ls *Lines) Enter(c *Call, caller Caller, want Want) (full int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if i := ls.countWaiter(want.Keys); i >= 0 {
		return i
	}
	c.lines, c.caller, c.fair, c.expires, c.arrival = ls, caller, want.Fair, want.Expires, ls.arrivalAt(want.Since)
	c.rank, c.stop = want.Rank, want.Stop
	if ls.Polls {
		c.standAside(want)
	} else {
		c.lineUp(want)
	}
	return -1
}

// lineUp adds a call to the line for its keys, which it opens if there is none. ls.mu must be
// held.
func (c *Call) lineUp(want Want) {
	ls, keys := c.lines, want.Keys
	id := lineID{ls.name, keys[0]}
	switch {
	case want.Reads: // the nodes tell readers from writers by their names
		id.name = ls.name.Reading()
	case len(keys) > 1:
		// The call gets a line and a name of its own, for it may stand in the same queues as our
		// other calls.
		id = lineID{name: ls.newName()}
	}
	l := ls.lines[id]
	if l == nil {
		l = ls.open(&c.ownLine, id, keys)
	}
	if want.Fair && len(keys) > 1 {
		l.reservation.length = firstReservation
	}
	c.line = l
	l.insert(c)

	// The line may be in a long back-off that an earlier call has chosen. The new call's own limit
	// must hold for it all the same.
	c.maxPause = min(cmp.Or(want.MaxPause, clock.Forever), clock.Forever)
	if soon := want.Since.Add(c.maxPause); l.timing.notBefore > soon {
		l.timing.backOffUntil(soon)
		l.advance()
	}
}

// AwaitTurn waits until the call is the first of its line and a round is due, and returns the place
// with which it has to ask. If the call had to sleep, Caller.AskAhead may have sent that acquire
// already. A reader also returns once Caller.Share has given it a lock.
//
// If ctx ends or Want.Stop is closed first, AwaitTurn returns ctx's error or ErrClosed, and the
// call must Leave.
func (c *Call) AwaitTurn(ctx context.Context) (protocol.Place, error) {
	if c.aside != nil {
		return protocol.NoPlace, c.awaitTurnAside(ctx)
	}
	for {
		if hasTurn, err := c.takeTurn(ctx); hasTurn || err != nil {
			return c.asksWith, err
		}
		select {
		case <-c.wake:
		case <-ctx.Done():
		case <-c.stop:
		}
	}
}

// takeTurn returns whether the call's turn has come, or why it has to give up. If neither is so, it
// prepares the call to sleep.
func (c *Call) takeTurn(ctx context.Context) (bool, error) {
	ls := c.lines
	ls.mu.Lock()
	defer ls.mu.Unlock()
	c.awaitsTurn = true
	l, ended, now := c.line, c.Ended(ctx), ls.Clock.Mono()
	switch {
	case c.asking || c.shares:
		// This holds even if ctx has ended: the caller has to release what that round is granted.
		return true, nil
	case ended != nil:
		c.asking = true // so that nobody begins a round for it before it leaves
		return false, ended
	case l.passLateCalls(now):
		l.advance() // this may begin a round for c itself
	case l.calls[0] == c && l.schedule(now):
		l.beginRound(now)
		return true, nil
	}
	if c.wake == nil {
		c.wake = make(chan struct{}, 1)
	}
	ls.startListening()
	return c.asking, nil
}

// Ended returns why the call has to give up; nil if it may go on waiting.
func (c *Call) Ended(ctx context.Context) error {
	select {
	case <-c.stop:
		return ErrClosed
	default:
		return ctx.Err()
	}
}

// wakeUp makes a call in AwaitTurn look at its state again. ls.mu must be held.
func (c *Call) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default: // it has been woken already, or does not sleep
	}
}

// Won removes a call that has got its lock from its line, if it is in one. lock is for Last and
// Caller.Share. The next call of the line waits until that lock ends (unlock.go), except among
// readers, who share it, and unless it can follow (follow.go).
func (c *Call) Won(lock any) {
	ls, l := c.lines, c.line
	if ls == nil {
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	// A line that ends here need not read the clock.
	if l.streak.locks++; l.streak.locks == 1 && len(l.calls) > 1 {
		l.streak.since = ls.Clock.Mono()
	}
	isBusy := len(l.calls) > 1 || l.queued || c.run.locks > 0
	l.heldHere, l.queued, l.last.result, l.probes = !l.reads, false, lock, nil
	l.offers.wait, l.timing.recallAfter = firstOfferWait, 0
	l.remove(c)
	switch {
	case len(l.calls) == 0:
	case l.reads:
		l.admitReaders(c.caller.Group(), lock)
	case c.expires && l.calls[0].fair:
		l.queueNextCall()
	}
	if isBusy && !l.reads {
		ls.chooseFollower(c.run, l.keys, lock)
	}
}

// Refusal is why a round has failed.
type Refusal struct {
	Why   any           // for Last
	Held  bool          // others have a key; otherwise too few nodes have granted or denied it
	Pause time.Duration // before the next round, if no wake-up will tell us when to ask

	// If Held.
	Key       int           // index of that key
	Outvoted  bool          // they have it on so few nodes that the silent ones decided the round
	Behind    bool          // it has no holder, but is offered to an earlier waiter
	Left      time.Duration // until it has expired on enough nodes; 0: unknown, or not expected
	HeldSince time.Time     // tells one holder from the next; zero: unknown

	NeedsQueue bool // a call that stands aside may never find the key free
}

// Refused notes that the call's round has failed, and decides what makes the next one due. The call
// keeps its position in the line.
func (c *Call) Refused(r Refusal) {
	ls, l := c.lines, c.line
	ls.mu.Lock()
	defer ls.mu.Unlock()
	now := ls.Clock.Mono()
	if c.aside != nil {
		c.refusedAside(r, now)
		return
	}

	// 1. Learn from the round. Only a call for several keys can find another key in its way than
	// before.
	keyChanged := l.queued && r.Key != l.last.key
	if r.Held {
		l.timing.recallAfter = 0
		if keyChanged {
			l.reservation.renew(now)
		}
	}
	if r.Behind { // insisting helps only the earliest contender
		l.insisting.until = min(l.insisting.until, now)
	}
	contested := r.Outvoted || keyChanged && !c.fair // see offers.areNews
	l.offers.areNews = l.offers.areNews || !contested
	ls.blocked.remove(c)
	l.last = lastRound{result: r.Why, key: r.Key, behindWaiter: r.Behind}
	if r.Held && len(l.keys) > 1 {
		ls.blocked.add(c, now)
	}
	c.asking, c.unreported, l.queued, l.reservation.yielded = false, false, true, false

	// 2. Plan the next round. If a wake-up can be relied on, and the key is not about to expire,
	// there is nothing to plan.
	for _, later := range l.calls[1:] {
		r.Pause = min(r.Pause, later.maxPause)
	}
	switch {
	case !r.Held:
		// Back off, even if a node still has our place, and offers us a key that we have just given
		// back.
		l.timing.backOffUntil(now.Add(r.Pause))
	case !ls.hearsOffers():
		l.timing.askBy(now.Add(r.Pause))
	case r.Left > 0 && r.Left < pollEvery: // the next poll would come too late
		l.expectExpiry(now.Add(r.Left))
	}
	l.adjustBarrier(r, now)
}

// Leave removes a call that gives up. If it was the last one of its line, the nodes remove our name
// from their queues.
func (c *Call) Leave() {
	ls := c.lines
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := c.line
	c.lines = nil
	if c.unreported { // the nodes may not know our place, so the next call asks at once
		l.timing.due = 0
	}
	if soon := ls.Clock.Mono().Add(pollEvery); l.timing.notBefore > soon && l.calls[0] == c {
		// The long back-off was this call's choice.
		l.timing.backOffUntil(soon)
	}
	l.remove(c)
	l.advance()
	if len(l.calls) == 0 && l.place != protocol.NoPlace {
		ls.tellAll(l.keys, protocol.Leave(l.place))
	}
}

// Last returns what the line knows about the lock, for the error of a call that gives up. result is
// the Why of the last Refusal, or the lock that Won was given since; nil if there was neither.
// expires is when the key in the way expires if a poll has told that, and otherwise 0. behind says
// whether other calls of this process are ahead.
func (c *Call) Last() (result any, expires clock.Mono, behind bool) {
	c.lines.mu.Lock()
	defer c.lines.mu.Unlock()
	return c.line.last.result, c.line.last.keyExpires, len(c.line.calls) > 0 && c.line.calls[0] != c
}
