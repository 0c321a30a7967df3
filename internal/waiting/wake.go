package waiting

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// The calls of a process that wait for the same key form a line, and sleep in Turn. A wake-up begins a round, an acquire on all nodes, for
// the first of them, and then wakes that call to count the answers. K is the quorum:
//
//	process A                  each node                            process B
//	                           denied: B joins the queue <--------- Lock: acquire
//	Unlock: release ---------> B is the first:
//	                           key = offer to B ------- message --> offers from K nodes:
//	                           key = B's token  <------------------ acquire, at once
//
// A line's round is due if its place is new, if K nodes have offered the key, or at l.due. poll.go sets l.due where offers are missed.

// firstAwait is how long a call waits for K offers after the first one, before it asks with fewer.
const firstAwait = 20 * time.Millisecond

// Turn waits until a round has begun for the call, or it shares the lock of another one. If ctx or the pool ends first, it returns ctx's error
// or ErrClosed, and the call must Leave.
func (c *Call) Turn(ctx context.Context) error {
	if c.aside != nil {
		return c.turnAside(ctx)
	}
	ls := c.lines
	for {
		ls.mu.Lock()
		c.ready = true
		l, why, now := c.line, ctx.Err(), ls.Clock.Mono()
		if ls.ctx.Err() != nil {
			why = ErrClosed
		}
		switch {
		case c.asking || c.shares: // even if ctx has ended: the caller must finish the round
			ls.mu.Unlock()
			return nil
		case why != nil:
			c.asking = true // so that nobody begins a round before it leaves
			ls.mu.Unlock()
			return why
		case l.calls[0] == c && l.schedule(ls, now):
			place := l.begin(ls, now)
			ls.mu.Unlock()
			c.asker.Ask(place)
			return nil
		}
		if c.wake == nil {
			c.wake = make(chan struct{}, 1)
		}
		ls.listen()
		ls.mu.Unlock()
		select {
		case <-c.wake:
		case <-ctx.Done():
		case <-ls.ctx.Done():
		}
	}
}

// Refusal is why a round failed.
type Refusal struct {
	Why      any           // for Last
	Held     bool          // the lock is held; otherwise too few nodes have granted or denied it
	Outvoted bool          // if held: on so few nodes that the silent ones have decided the round
	Key      int           // if held: index of the key that is
	Behind   bool          // if held: it is kept for an earlier waiter
	Left     time.Duration // if held: when its keys will have expired on enough nodes; 0: unknown
	Pause    time.Duration // before the next round, if no message will tell us when to ask

	HeldSince  time.Time // tells one holder from the next; zero: unknown
	NeedsQueue bool      // a call that stands aside may never find the key free
}

// Refused notes that the call's round has failed. Call Turn next.
func (c *Call) Refused(r Refusal) {
	ls, l := c.lines, c.line
	ls.mu.Lock()
	defer ls.mu.Unlock()
	now := ls.Clock.Mono()
	if c.aside != nil {
		c.refusedAside(r, now)
		return
	}
	moved := l.queued && r.Key != l.denied
	if r.Held {
		l.recall = 0
		if moved {
			l.reserved.renew(now)
		}
	}
	if r.Behind { // it is not the earliest contender
		l.insistsUntil = min(l.insistsUntil, now)
	}
	contested := r.Outvoted || moved && !c.fair
	c.asking, c.open, l.news = false, false, l.news || !contested
	l.last, l.denied, l.behind, l.ends, l.queued, l.yielded = r.Why, r.Key, r.Behind, 0, true, false
	for _, behind := range l.calls[1:] {
		r.Pause = min(r.Pause, behind.maxPause)
	}
	switch {
	case !r.Held:
		l.rest, l.due = now.Add(r.Pause), now.Add(r.Pause) // not sooner, though nodes offer us the keys that we have just given back
	case !ls.isSubscribed():
		l.due = min(l.due, now.Add(r.Pause))
	case r.Left > 0 && r.Left < pollEvery:
		l.expectFree(now.Add(r.Left))
	}
	l.adjustBarrier(ls, r, now)
}

// Ended must be called when a lock of this process ends. It calls release with the queue action for the releases: leave, if no other
// call waits. Otherwise the acquire of the next call is queued right behind them. Readers that wait do so for a process that writes, so
// they keep their place.
func (ls *Lines) Ended(keys []string, reads bool, leave protocol.Action, release func(next protocol.Action)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if reads {
		if ls.lines[lineID{ls.name.Reading(), keys[0]}] != nil {
			leave = protocol.Action{}
		}
		release(leave)
		return
	}
	l := ls.lines[lineID{ls.name, keys[0]}]
	if l == nil || len(keys) > 1 {
		release(leave)
		return
	}
	l.busy = false
	c, now := l.calls[0], ls.Clock.Mono()
	if c.asking {
		release(protocol.Action{})
		return
	}
	ls.draw(c, now)
	unsubscribed := !ls.isSubscribed() // Other processes probably are, too. They get the key only if it is free for a moment.
	stepsBack := (l.rivals || unsubscribed) && c.place != l.known && ls.standing(c) != protocol.FairSubscribing
	if stepsBack || now < l.rest {
		l.queued, l.news = true, true
		l.known, l.offers, l.due = c.place, l.offers[:0], now.Add(pollEvery) // the releases may be lost, and our place with them
		if unsubscribed {
			l.due = now.Add(turnTime)
		}
		release(protocol.Join(c.place))
		l.next(ls)
		return
	}
	release(protocol.Retake(c.place))
	l.start(ls, now)
}

// subscribe keeps a subscription to the offers of one node until ctx ends.
func (ls *Lines) subscribe(ctx context.Context, node int) {
	for again := false; ctx.Err() == nil; again = true {
		_ = ls.Nodes.Subscribe(ctx, node, ls.Keyspace.Channel(ls.name), func() {
			ls.setSubscribed(node, 0)
			ls.announce(node)
			if again {
				ls.queueAgain(node)
			}
		}, func(text string) { ls.deliver(node, protocol.ParseWakeUp(text)) })
		ls.setSubscribed(node, clock.Never)
		select {
		case <-time.After(reconnect/2 + rand.N(reconnect/2)):
		case <-ctx.Done():
		}
	}
}

// offered takes a node's wake-up. K of them begin a round at once, and fewer after a while.
func (ls *Lines) offered(node int, m protocol.WakeUp) {
	if !strings.HasPrefix(string(m.To), string(ls.name)) {
		return // no script has published this, and its key need not be a lock
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.find(m.To, m.Key)
	if l == nil {
		ls.Nodes.PassOn(node, []string{m.Key}, protocol.Leave(protocol.NewPlace(0, m.To))) // no call waits for it any more
		return
	}
	if l.barrier.isUp() && m.Key != l.keys[l.denied] && !m.Probe {
		return // it keeps the offer
	}
	if l.reserved.lasts > 0 && m.Key != l.keys[l.denied] {
		if m.From == m.To {
			return // the release after its own round has found a free key: no news
		}
		if !l.keepsAllPlaces() && !l.calls[0].asking {
			ls.Nodes.PassOn(node, []string{m.Key}, protocol.Leave(l.known)) // the offer has crossed our leaving, or that was lost
			return
		}
		l.reserved.begin(ls.Clock.Mono())
	}
	if m.Probe {
		if p := (probe{node, m.Key}); !slices.Contains(l.probes, p) && slices.Contains(l.keys, m.Key) {
			l.probes = append(l.probes, p)
		}
		l.next(ls)
		return
	}
	if !l.keepsAllPlaces() && m.Key != l.keys[l.denied] && !l.calls[0].asking {
		// A call for several keys that reserves none. This node named another key than the rest, and would keep it from other calls until
		// our next round. The offer still counts.
		ls.Nodes.PassOn(node, []string{m.Key}, protocol.Leave(l.known))
	}
	l.rivals, l.news = m.From != ls.name, l.news || m.From != m.To
	if !slices.Contains(l.offers, node) {
		l.offers = append(l.offers, node)
	}
	l.due = min(l.due, ls.Clock.Mono().Add(l.awaitAfter(node, m)))
	l.next(ls)
}

// awaitAfter returns how long to wait for K offers after this one. The line backs off only from offers that repeat themselves: those of its own
// releases, and of the nodes that made its last round due. Any other may be of a holder's release, and keeps a free key from later calls.
// ls.mu must be held.
func (l *line) awaitAfter(node int, m protocol.WakeUp) time.Duration {
	if m.From == m.To || slices.Contains(l.spent, node) {
		return l.await
	}
	return firstAwait
}

// probe is a node's question whether a line still waits to write.
type probe struct {
	node int
	key  string
}

// answerProbes confirms the places that the line still wants. It must not be in a round: if that is won, the line would be back in the
// queue. ls.mu must be held.
func (l *line) answerProbes(ls *Lines, now clock.Mono) {
	for _, p := range l.probes {
		if now >= l.rest && (l.keepsAllPlaces() || p.key == l.keys[l.denied]) {
			ls.Nodes.PassOn(p.node, []string{p.key}, protocol.Join(l.known))
		} else if now >= l.rest && !l.yielded {
			ls.Nodes.PassOn(p.node, []string{p.key}, protocol.Leave(l.known))
		}
	}
	l.probes = l.probes[:0]
}

// next begins a round for the first call if it is time. It is called after everything that may make a round due: an offer, the end of a
// lock of this process, a call that left the line, the timer, a subscription that broke or is back, and the poll. A new call asks by itself,
// see Turn. ls.mu must be held.
func (l *line) next(ls *Lines) {
	if now := ls.Clock.Mono(); len(l.calls) > 0 && l.schedule(ls, now) {
		l.start(ls, now)
	}
}

// schedule returns true if the first call should ask now. Otherwise it sets the timer, if a time is known. It also gives the call its
// place, and keeps that in the right queues. ls.mu must be held.
func (l *line) schedule(ls *Lines, now clock.Mono) bool {
	c := l.calls[0]
	if l.busy || c.asking || !c.ready {
		return false // schedule is called again when that changes
	}
	ls.draw(c, now)
	if now >= l.rest && (c.place != l.known || l.isOffered(ls) || now >= l.due) {
		return true
	}
	at := l.yield(ls, now) // it may change l.due
	at = min(at, l.relent(ls, now), max(l.rest, l.due))
	l.answerProbes(ls, now)
	if at < clock.Never {
		if l.timer == nil {
			l.timer = time.AfterFunc(clock.Forever, func() { ls.mu.Lock(); defer ls.mu.Unlock(); l.next(ls) })
		}
		l.timer.Reset(at.Sub(now))
	}
	return false
}

// isOffered returns whether K nodes have offered the key. The releases of an outvoted round can cause that many by themselves, as nodes
// without a vote make offers too. So can those of a call for several keys that meets the failing rounds of rivals, now on this key and now on
// that one. To ask at once then would be a busy loop. ls.mu must be held.
func (l *line) isOffered(ls *Lines) bool { return len(l.offers) >= ls.K && l.news }

// begin notes that the first call asks now, and returns the place to ask with. Later offers count for the next round. ls.mu must be held.
func (l *line) begin(ls *Lines, now clock.Mono) protocol.Place {
	c := l.calls[0]
	if l.isOffered(ls) {
		l.await = firstAwait
	} else if len(l.offers) > 0 {
		l.await = min(2*l.await, askAgain)
	}
	l.insist(ls, c, now)
	c.asking, c.open, l.news = true, true, false
	l.known, l.asked, l.due = c.place, now, clock.Never
	l.offers, l.spent = l.spent[:0], l.offers
	return c.place.As(ls.standing(c))
}

// start begins a round for the first call, and wakes the call to wait for the answers. ls.mu must be held.
func (l *line) start(ls *Lines, now clock.Mono) {
	c := l.calls[0]
	c.asker.Ask(l.begin(ls, now))
	c.wakeUp()
}

func (c *Call) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default: // already woken, or not waiting
	}
}
