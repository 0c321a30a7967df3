package waiting

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// The line of calls for one key in this process.

// line is the calls for the same key, or one call for several. They are served in the order in which they came, and only the first one asks
// the nodes. A line without calls is deleted.
type line struct {
	id     string          // its key; its name if it has several; both if it reads
	name   protocol.Waiter // in the nodes' queues
	reads  bool            // its calls may have the key together
	keys   []string
	calls  []*Call
	room   [1]*Call       // saves an allocation: most lines have one call
	known  protocol.Place // the place that was last sent to the nodes
	busy   bool           // one of its calls has the lock
	locks  int            // since the place was drawn
	since  time.Duration  // when the first of them was acquired
	guess  bool           // the first call's place is by our own clock, as the nodes' time is unknown
	rivals bool           // the last offer followed another process's release
	last   any            // why the last round failed, or who has the lock
	denied int            // index of the key that was held in that round

	offers []int         // nodes that have offered the key since the last round began
	await  time.Duration // how long to wait for K offers after the first; doubles each time that fewer came
	rest   time.Duration // no round begins before this time
	due    time.Duration // a round begins at this time, even without offers
	asked  time.Duration // when the last round began
	timer  *time.Timer   // for rest and due
}

// next begins a round for the first call if it is time. It is called after everything that may make a round due: an offer, the end of a
// lock of this process, a call that left the line, the timer, a subscription that broke or is back, and the poll. A new call asks by itself,
// see Turn. ls.mu must be held.
func (l *line) next(ls *Lines) {
	if len(l.calls) > 0 && l.schedule(ls) {
		l.start(ls)
	}
}

// schedule returns true if the first call should ask now. Otherwise it sets the timer, if a time is known. It also gives the call its
// place. ls.mu must be held.
func (l *line) schedule(ls *Lines) bool {
	c, now := l.calls[0], ls.Clock.Mono()
	if l.busy || c.asking {
		return false // schedule is called again when that ends
	}
	ls.draw(c, now)
	if now >= l.rest && (c.place != l.known || len(l.offers) >= ls.K || now >= l.due) {
		return true
	}
	if at := max(l.rest, l.due); at < clock.Forever {
		if l.timer == nil {
			l.timer = time.AfterFunc(clock.Forever, func() { ls.mu.Lock(); defer ls.mu.Unlock(); l.next(ls) })
		}
		l.timer.Reset(at - now)
	}
	return false
}

// begin notes that the first call asks now. Offers that come later count for the next round. ls.mu must be held.
func (l *line) begin(ls *Lines) *Call {
	c := l.calls[0]
	if len(l.offers) >= ls.K {
		l.await = patience
	} else if len(l.offers) > 0 {
		l.await = min(2*l.await, askAgain)
	}
	c.asking, c.open = true, true
	l.known, l.asked, l.due, l.offers = c.place, ls.Clock.Mono(), clock.Forever, l.offers[:0]
	return c
}

// start begins a round for the first call, and wakes the call to wait for the answers. ls.mu must be held.
func (l *line) start(ls *Lines) {
	c := l.begin(ls)
	c.asker.Ask(c.place)
	c.wakeUp()
}

func (c *Call) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default: // already woken, or not waiting
	}
}

// draw gives a call its place. Calls without WithFair share one, until their process has had its turn. ls.mu must be held.
func (ls *Lines) draw(c *Call, now time.Duration) {
	l := c.line
	if c.place != "" && !l.guess {
		return
	}
	if !c.fair && l.known != "" && !l.guess {
		if l.locks < turnLocks && (l.locks == 0 || now < l.since+turnTime) {
			c.place = l.known
			return
		}
		c.came = now
	}
	micros := ls.Nodes.Micros(c.came)
	if micros == 0 && c.place != "" {
		return // keep the old guess: a new one would make the call ask again
	}
	if l.guess = micros == 0; l.guess {
		micros = uint64(max(0, time.Now().UnixMicro()))
	}
	c.place, l.locks = protocol.NewPlace(micros, l.name), 0
}
