package waiting

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

const (
	turnLocks = 8                     // A process takes this many locks in a row,
	turnTime  = 20 * time.Millisecond // or for this long. Then it goes to the back of the queues.
)

// line is the calls for the same key, or one call for several. They are served in the order in which they came, and only the first one asks
// the nodes. A line without calls is deleted.
type line struct {
	id     lineID
	reads  bool // its calls may have the key together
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
	recall time.Duration // a poll may end a long rest so long after the last round; doubles each time, until a round has a quorum of answers
	due    time.Duration // a round begins at this time, even without offers
	asked  time.Duration // when the last round began
	timer  *time.Timer   // for rest and due
}

// lineID is how a wake-up addresses a line.
type lineID struct {
	name protocol.Waiter // in the nodes' queues
	key  string          // empty if it has several
}

// Call is one waiting call. Use Enter first, then Turn and Refused in a loop, and at last Won or Leave.
type Call struct {
	lines  *Lines
	line   *line
	asker  Asker
	fair   bool // it has a place of its own
	came   time.Duration
	place  protocol.Place
	asking bool          // a round is under way, or the call is leaving: do not begin another one
	open   bool          // its last round may have been cut short
	shares bool          // it has the lock of another call, and is not in line any more
	wake   chan struct{} // receives when another goroutine has begun its round
	own    line          // saves an allocation: the line, if this is its first call
}

// Want is what a call waits for.
type Want struct {
	Keys  []string
	Fair  bool // the call has a place of its own
	Reads bool // it shares its key with other readers
}

// Enter puts a call at the end of its line. It returns -1, or the index of a key for which too many calls wait: then the call is not in
// line.
func (ls *Lines) Enter(c *Call, asker Asker, want Want) (crowded int) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	keys := want.Keys
	if ls.Most > 0 {
		if i := slices.IndexFunc(keys, func(k string) bool { return ls.crowd[k] >= ls.Most }); i >= 0 {
			return i
		}
		for _, k := range keys {
			ls.crowd[k]++
		}
	}
	id := lineID{ls.name, keys[0]}
	switch {
	case want.Reads:
		id.name = ls.name.Reading()
	case len(keys) > 1: // a line of its own, for it waits in the queues of several keys
		ls.sets++
		id = lineID{name: ls.name.Call(ls.sets)}
	}
	l := ls.lines[id]
	if l == nil {
		l = &c.own
		*l = line{id: id, reads: want.Reads, keys: keys, await: patience, due: clock.Forever}
		l.calls = l.room[:0]
		ls.lines[id] = l
	}
	l.calls = append(l.calls, c)
	c.lines, c.line, c.asker, c.fair, c.came = ls, l, asker, want.Fair, ls.Clock.Mono()
	return -1
}

// draw gives a call its place. Calls without WithFair share one, until their process has had its turn. ls.mu must be held.
func (ls *Lines) draw(c *Call, now time.Duration) {
	l := c.line
	if c.place != protocol.NoPlace && !l.guess {
		return
	}
	if !c.fair && l.known != protocol.NoPlace && !l.guess {
		if l.locks < turnLocks && (l.locks == 0 || now < l.since+turnTime) {
			c.place = l.known
			return
		}
		c.came = now
	}
	micros := ls.Nodes.Micros(c.came)
	if micros == 0 && c.place != protocol.NoPlace {
		return // keep the old guess: a new one would make the call ask again
	}
	if l.guess = micros == 0; l.guess {
		micros = uint64(max(0, time.Now().UnixMicro()))
	}
	c.place, l.locks = protocol.NewPlace(micros, l.id.name), 0
}

// Won removes the call from its line, if it is in one. The next one waits until the lock ends. Calls that read share the lock instead.
func (c *Call) Won(lock any) {
	ls, l := c.lines, c.line
	if ls == nil {
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if l.locks++; l.locks == 1 {
		l.since = ls.Clock.Mono()
	}
	l.busy, l.last, l.await, l.recall = !l.reads, lock, patience, 0
	ls.remove(c)
	if !l.reads {
		return
	}
	for _, other := range slices.Clone(l.calls) {
		if !other.asking && other.asker.Share(lock) {
			other.shares = true
			ls.remove(other)
			other.wakeUp()
		}
	}
	l.due = 0 // the others ask at once
	l.next(ls)
}

// Leave removes a call that gives up. If it was the last one in its line, the nodes remove our name from their queues.
func (c *Call) Leave() {
	ls, l := c.lines, c.line
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if c.open {
		l.due = 0 // the nodes may not know our place, so the next call asks at once
	}
	if soon := ls.Clock.Mono() + pollEvery; l.rest > soon && l.calls[0] == c {
		l.rest, l.due = soon, soon // the rest of the pause was for this call alone
	}
	ls.remove(c)
	l.next(ls)
	if len(l.calls) == 0 && l.known != protocol.NoPlace {
		for i := range ls.N {
			ls.Nodes.PassOn(i, l.keys, protocol.Leave(l.known))
		}
	}
}

// remove removes a call from its line. ls.mu must be held.
func (ls *Lines) remove(c *Call) {
	l := c.line
	i := slices.Index(l.calls, c)
	l.calls = slices.Delete(l.calls, i, i+1)
	if ls.Most > 0 {
		for _, k := range l.keys {
			if ls.crowd[k]--; ls.crowd[k] == 0 {
				delete(ls.crowd, k)
			}
		}
	}
	if len(l.calls) == 0 {
		delete(ls.lines, l.id)
		if l.timer != nil {
			l.timer.Stop()
		}
	}
}

// Last returns what is known about the lock: the Why of the last Refusal, or the holder that Won was given. behind says whether other calls
// of this process are ahead.
func (c *Call) Last() (last any, behind bool) {
	c.lines.mu.Lock()
	defer c.lines.mu.Unlock()
	return c.line.last, len(c.line.calls) > 0 && c.line.calls[0] != c
}
