package waiting

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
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
	came   arrival        // of the place that was last drawn
	queued bool           // the nodes may have the line in their queues
	busy   bool           // one of its calls has the lock
	locks  int            // since the place was drawn
	since  clock.Mono     // when the first of them was acquired
	rivals bool           // the last offer followed another process's release
	last   any            // why the last round failed, or who has the lock
	denied int            // index of the key that was held in that round
	behind bool           // it was denied for an earlier waiter, and not for a holder
	ends   clock.Mono     // when that key expires, by a poll since that round; 0: unknown

	reserved reservation
	yielded  bool    // it has given up its reservation since its last round
	probes   []probe // not answered yet

	insistsUntil clock.Mono // 0: it does not, see insist.go
	insistsAgain clock.Mono // at the earliest

	starvation *starvation // nil until a call for several keys is denied
	barrier    *barrier    // nil unless it starves

	offers []int         // nodes that have offered the key since the last round began
	spent  []int         // those that had before it
	news   bool          // that round was not contested, see isOffered; or an offer has followed the release of another waiter or holder
	await  time.Duration // how long to wait for K offers after the first; doubles each time that fewer came
	rest   clock.Mono    // no round begins before this time
	recall time.Duration // a poll may end a long rest so long after the last round; doubles each time, until a round has a quorum of answers
	due    clock.Mono    // a round begins at this time, even without offers
	asked  clock.Mono    // when the last round began
	timer  *time.Timer   // for rest and due
}

// lineID is how a wake-up addresses a line.
type lineID struct {
	name protocol.Waiter // in the nodes' queues
	key  string          // empty if it has several
}

// Call is one waiting call. Use Enter first, then Turn and Refused in a loop, and at last Won or Leave.
type Call struct {
	lines    *Lines
	line     *line
	asker    Asker
	aside    *Want // nil once it is in its real line, see aside.go
	fair     bool  // it has a place of its own
	maxPause time.Duration
	expires  bool
	came     arrival
	place    protocol.Place
	ready    bool          // it has called Turn
	asking   bool          // a round is under way, or the call is leaving: do not begin another one
	open     bool          // its last round may have been cut short
	shares   bool          // it has the lock of another call, and is not in line any more
	wake     chan struct{} // receives when another goroutine has begun its round
	own      line          // saves an allocation: the line, if this is its first call
}

// Want is what a call waits for.
type Want struct {
	Keys     []string
	Fair     bool          // the call has a place of its own
	Reads    bool          // it shares its key with other readers
	Expires  bool          // its keys may expire before they are released
	Since    clock.Mono    // when it began
	MaxPause time.Duration // limits the pauses of the calls before it; 0: not at all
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
	c.lines, c.asker, c.fair, c.expires, c.came = ls, asker, want.Fair, want.Expires, ls.arrivalAt(want.Since)
	if ls.Polls {
		c.standAside(want)
	} else {
		c.lineUp(want)
	}
	return -1
}

// lineUp appends a call to the line for its keys. ls.mu must be held.
func (c *Call) lineUp(want Want) {
	ls, keys := c.lines, want.Keys
	id := lineID{ls.name, keys[0]}
	switch {
	case want.Reads:
		id.name = ls.name.Reading()
	case len(keys) > 1: // a line of its own, for it waits in the queues of several keys
		id = lineID{name: ls.newName()}
	}
	l := ls.lines[id]
	if l == nil {
		l = ls.open(&c.own, id, keys)
	}
	if want.Fair && len(keys) > 1 {
		l.reserved.lasts = firstReservation
	}
	c.line, l.calls = l, append(l.calls, c)
	c.maxPause = min(cmp.Or(want.MaxPause, clock.Forever), clock.Forever)
	if soon := want.Since.Add(c.maxPause); l.rest > soon {
		l.rest, l.due = soon, soon
		l.next(ls)
	}
}

// open makes l a new line. ls.mu must be held.
func (ls *Lines) open(l *line, id lineID, keys []string) *line {
	*l = line{id: id, reads: id.name.Reads(), keys: keys, await: firstAwait, due: clock.Never}
	l.calls = l.room[:0]
	ls.lines[id] = l
	return l
}

// newName returns a name for one line alone. ls.mu must be held.
func (ls *Lines) newName() protocol.Waiter {
	ls.names++
	return ls.name.Call(ls.names)
}

// Won removes the call from its line, if it is in one. The next one waits until the lock ends. Calls that read share the lock instead.
func (c *Call) Won(lock any) {
	ls, l := c.lines, c.line
	if ls == nil {
		return
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if l.locks++; l.locks == 1 && len(l.calls) > 1 { // otherwise the line ends here
		l.since = ls.Clock.Mono()
	}
	l.busy, l.queued, l.last, l.await, l.recall, l.probes = !l.reads, false, lock, firstAwait, 0, nil
	ls.remove(c)
	switch {
	case len(l.calls) == 0:
	case l.reads:
		ls.admit(l, c.asker.Group(), lock)
	case c.expires && l.calls[0].fair: // the release would bring its place too late
		ls.draw(l.calls[0], ls.Clock.Mono())
		l.known, l.queued = l.calls[0].place, true
		ls.tellAll(l.keys, protocol.Join(l.known))
	}
}

// admit dissolves a line of readers whose first call has won. Those of its group share the lock. Each other group gets a line of its own,
// and all of these ask at once. ls.mu must be held.
func (ls *Lines) admit(l *line, winners, lock any) {
	lines := map[any]*line{}
	for _, c := range l.calls {
		group := c.asker.Group()
		if group == winners && !c.asking && c.asker.Share(lock) {
			c.shares = true
			ls.uncount(l.keys)
			c.wakeUp()
			continue
		}
		if lines[group] == nil {
			lines[group] = ls.open(new(line), lineID{ls.newName().Reading(), l.keys[0]}, l.keys)
		}
		c.line = lines[group]
		c.line.calls = append(c.line.calls, c)
		c.line.next(ls)
	}
	ls.drop(l)
}

// Leave removes a call that gives up. If it was the last one in its line, the nodes remove our name from their queues.
func (c *Call) Leave() {
	ls := c.lines
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := c.line
	c.lines = nil
	if c.open {
		l.due = 0 // the nodes may not know our place, so the next call asks at once
	}
	if soon := ls.Clock.Mono().Add(pollEvery); l.rest > soon && l.calls[0] == c {
		l.rest, l.due = soon, soon // the rest of the pause was for this call alone
	}
	ls.remove(c)
	l.next(ls)
	if len(l.calls) == 0 && l.known != protocol.NoPlace {
		ls.tellAll(l.keys, protocol.Leave(l.known))
	}
}

// Join adds a place to a node's queues, if a call still waits under its name. It is for a node whose acquire was dropped, because the others had
// denied it: by then the call may have left.
func (ls *Lines) Join(node int, keys []string, place protocol.Place) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.waitsAs(place.Waiter(), keys[0]) {
		ls.Nodes.PassOn(node, keys, protocol.Join(place))
	}
}

// Withdraw removes a place from a node's queues, unless a call still waits under its name. It is for a denial that comes after the lock
// was granted by the other nodes and released again: that release did not know of the place.
func (ls *Lines) Withdraw(node int, keys []string, place protocol.Place) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if !ls.waitsAs(place.Waiter(), keys[0]) {
		ls.Nodes.PassOn(node, keys, protocol.Leave(place))
	}
}

// HasLeft returns whether a place is one of this process under which no call waits for a key any more.
func (ls *Lines) HasLeft(place protocol.Place, key string) bool {
	name := place.Waiter()
	if !strings.HasPrefix(string(name), string(ls.name)) {
		return false
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return !ls.waitsAs(name, key)
}

// find returns the line that waits for a key under a name, or nil. ls.mu must be held.
func (ls *Lines) find(name protocol.Waiter, key string) *line {
	return cmp.Or(ls.lines[lineID{name, key}], ls.lines[lineID{name: name}])
}

// tellAll sends a queue action to all nodes.
func (ls *Lines) tellAll(keys []string, action protocol.Action) {
	for i := range ls.N {
		ls.Nodes.PassOn(i, keys, action)
	}
}

// obstacle returns the key for which the line waits.
func (l *line) obstacle() []string { return l.keys[l.denied : l.denied+1] }

// remove removes a call from its line. ls.mu must be held.
func (ls *Lines) remove(c *Call) {
	l := c.line
	i := slices.Index(l.calls, c)
	l.calls = slices.Delete(l.calls, i, i+1)
	ls.uncount(l.keys)
	if len(l.calls) == 0 {
		ls.drop(l)
	}
}

// uncount notes that one call fewer waits for the keys. ls.mu must be held.
func (ls *Lines) uncount(keys []string) {
	if ls.Most > 0 {
		for _, k := range keys {
			if ls.crowd[k]--; ls.crowd[k] == 0 {
				delete(ls.crowd, k)
			}
		}
	}
}

// drop deletes a line. ls.mu must be held.
func (ls *Lines) drop(l *line) {
	l.calls = nil
	delete(ls.lines, l.id)
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.barrier != nil {
		l.barrier.timer.Stop()
	}
}

// Last returns what is known about the lock: the Why of the last Refusal, or the holder that Won was given. ends is when its keys expire
// if a poll has told since, else 0. behind says whether other calls of this process are ahead.
func (c *Call) Last() (last any, ends clock.Mono, behind bool) {
	c.lines.mu.Lock()
	defer c.lines.mu.Unlock()
	return c.line.last, c.line.ends, len(c.line.calls) > 0 && c.line.calls[0] != c
}
