package waiting

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// A node that releases a key keeps it for the first process of its queue, for 200 ms, and sends
// that process a wake-up. This file counts such offers, and decides when they make a round due for
// the line that waits for the key (line.go).
//
// A round needs K grants, and the holder's release reaches the nodes at different times. A round at
// the first offer would find the key still held elsewhere, and have to give its grants back. So a
// line waits for K offers. But the others may never come: a node may have lost our place or its
// subscription, and a key that has expired wakes nobody. So after a short wait, fewer offers make a
// round due, too.

// firstOfferWait is that wait, unless the line has backed off.
const firstOfferWait = 20 * time.Millisecond

// offers is what the nodes have offered to one line.
type offers struct {
	from     []int // the nodes that have made an offer since the last round began
	previous []int // those that had made one for that round

	// wait is how long to wait for K offers after one that may be an echo, see waitAfter. It
	// doubles with each round that too few offers have begun. Otherwise a key that is free on a
	// minority would keep the line asking in a loop.
	wait time.Duration

	// areNews is false while all offers may be the echo of our own last round. A round that fails
	// gives its grants back, and those nodes offer the key to us again. Usually they are fewer than
	// K, but not after a contested round:
	//
	//   - It was outvoted: a few denials and some silent nodes made it fail. Nodes without a vote
	//     make offers, too.
	//   - It was for several keys, and has met the failing rounds of rivals, now on this key and
	//     now on that one.
	//
	// To ask at once on such offers would be a busy loop. They become news when the release of
	// anybody else causes one.
	areNews bool

	// followRival is whether the last offer followed the release of another process, so that one is
	// known to compete with us; see unlock.go.
	followRival bool
}

// suffice returns whether the offers make a round due at once.
func (o *offers) suffice(k int) bool { return len(o.from) >= k && o.areNews }

// useUp notes that a round begins. Offers that come from now on count for the next one.
func (o *offers) useUp(k int) {
	if o.suffice(k) {
		o.wait = firstOfferWait
	} else if len(o.from) > 0 {
		o.wait = min(2*o.wait, askAgain)
	}
	o.from, o.previous, o.areNews = o.previous[:0], o.from, false
}

// add counts a node's offer to a line of the process with this name.
func (o *offers) add(node int, m protocol.WakeUp, process protocol.Waiter) {
	o.followRival, o.areNews = m.From != process, o.areNews || m.From != m.To
	if !slices.Contains(o.from, node) {
		o.from = append(o.from, node)
	}
}

// waitAfter returns how long to wait for K offers after this one. The line backs off only from
// offers that repeat themselves: those of its own releases, and those of the nodes that made its
// last round due. Any other may follow a holder's release. The key is free then, and a long wait
// would keep it from us and from all later waiters.
func (o *offers) waitAfter(node int, m protocol.WakeUp) time.Duration {
	if m.From == m.To || slices.Contains(o.previous, node) {
		return o.wait
	}
	return firstOfferWait
}

// offered takes a node's wake-up for a line. K offers begin a round at once, and fewer after a
// while.
func (ls *Lines) offered(node int, m protocol.WakeUp) {
	if !ls.isOurs(m.To) {
		return // no script has published this, and its key need not be a lock
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.find(m.To, m.Key)
	if l == nil { // its calls have left, so the next process gets the offer
		ls.Nodes.PassOn(node, []string{m.Key}, protocol.Leave(protocol.NewPlace(0, m.To)))
		return
	}
	if !l.isBlockedBy(m.Key) && !l.offeredOtherKey(node, m) {
		return
	}
	if m.Probe {
		l.noteProbe(node, m.Key)
	} else {
		l.offers.add(node, m, ls.name)
		l.timing.askBy(ls.Clock.Mono().Add(l.offers.waitAfter(node, m)))
	}
	l.advance()
}

// offeredOtherKey takes a wake-up that a call for several keys gets for another key than the one
// that was in its way. The call cannot use that key alone, so it keeps the offer only if it has a
// right to. It returns whether the wake-up counts like one for the blocking key.
func (l *line) offeredOtherKey(node int, m protocol.WakeUp) (counts bool) {
	// During a round the offer stays, because that round may take the key.
	unwanted := !l.standsInAllQueues() && !l.calls[0].asking
	passOn := func() { l.lines.Nodes.PassOn(node, []string{m.Key}, protocol.Leave(l.place)) }
	reserves := l.reservation.length > 0 // it is a fair call, see reserve.go
	switch {
	case l.barrier.isUp() && !m.Probe: // to collect such offers is the purpose of a barrier
		return false
	case reserves && m.From == m.To:
		// The release after the call's own round has found a free key, which is no news.
		return false
	case reserves && unwanted:
		// The offer has crossed our leaving the queue, or that request was lost.
		passOn()
		return false
	case reserves:
		// Somebody else has asked for the key or released it, so the call may be in the way of
		// others from now on.
		l.reservation.begin(l.lines.Clock.Mono())
	case unwanted && !m.Probe:
		// This node has named another key in its denial than the rest, and would keep it from other
		// calls until our next round. The offer still counts, for it may mean that our turn has
		// come.
		passOn()
	}
	return true
}
