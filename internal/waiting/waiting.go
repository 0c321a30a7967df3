// Package waiting decides which waiting call asks the nodes for a lock next, and when. It never decides who owns the lock.
//
// Each node has a queue for every key that processes wait for (queue.lua). These queues are the only order between processes. A handover:
//
//	process A                  each node                            process B
//	                           denied: B joins the queue <--------- Lock: acquire
//	Unlock: release ---------> B is the first: out of the queue,
//	                           key = offer to B ------- message --> offers from K nodes:
//	                           key = B's token  <------------------ acquire, at once
//
// A round is one acquire on all nodes, with its answers. In a process, the calls for the same key form a line, and only the first one asks
// the nodes. When its lock ends, the acquire of the next one is sent right behind the releases, unless another process is ahead of it.
//
// No waiting call is forgotten:
//
//   - A node offers a key only to a process that is subscribed, and skips the others.
//   - A process that does not want an offer passes it on.
//   - If a message is lost or the holder dies, the poll finds within about a second that the keys are gone (poll.go).
//   - Nodes may forget their queues. So the first call of a line asks again after a minute, which puts it back into them.
package waiting

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

const (
	turnLocks = 8                     // A process takes this many locks in a row,
	turnTime  = 20 * time.Millisecond // or for this long. Then it goes to the back of the queues.
	patience  = 20 * time.Millisecond // how long a call waits for K offers after the first one, before it asks with fewer
)

// Nodes is what this package needs from the nodes. Only Subscribe blocks.
type Nodes interface {
	// Micros converts an instant of our monotonic clock to the nodes' time: the median of their clocks, or 0 while too few are known.
	Micros(at time.Duration) uint64
	// PassOn sends a node a release without a token: it offers to the next process what it had offered to us. For next see free in
	// queue.lua.
	PassOn(node int, keys []string, next protocol.Action)
	// Poll asks a node how long the keys will last. It returns false if the node is not connected. Otherwise it calls answered once if an
	// answer comes.
	Poll(node int, keys []string, answered func(left []time.Duration)) bool
	// Subscribe calls ready when the node has confirmed the subscription, and message for each message. It returns when the connection
	// breaks or ctx ends.
	Subscribe(ctx context.Context, node int, channel string, ready func(), message func(text string)) error
}

// Asker is a waiting call, as its caller sees it. Its methods must not block.
type Asker interface {
	// Ask queues an acquire for all nodes, behind the requests that are already queued.
	Ask(place protocol.Place)
	// Share gives a call that reads the lock that another one has won. It returns false if the call needs a lock of its own.
	Share(won any) bool
}

// Options are set by New, then read-only.
type Options struct {
	Nodes    Nodes
	N, K     int // nodes, and how many of them an acquire needs
	Keyspace protocol.Keyspace
	Label    string // tells operators who waits
	Most     int    // calls that may wait for one key; 0: no limit
	Clock    clock.Clock
}

// Lines are the waiting calls of a pool.
type Lines struct {
	Options
	name   protocol.Waiter // of this process in the nodes' queues
	ctx    context.Context
	cancel context.CancelFunc
	ended  sync.WaitGroup

	// mu guards the fields below, all lines, and the fields of calls. It is held while requests that remove our name from the nodes' queues
	// are queued. So the acquire of a new call is sent after them, and its place is not removed.
	mu         sync.Mutex
	lines      map[string]*line
	crowd      map[string]int  // number of waiting calls by key; only if Most limits it
	sets       int             // number of calls for several keys so far: each has a name of its own
	listening  bool            // the poll and the subscriptions run
	subscribed []time.Duration // from when on each node's messages reach us; clock.Forever: they do not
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

// New returns the lines of a pool. Close ends their goroutines.
func New(o Options) *Lines {
	var bits [8]byte
	_, _ = rand.Read(bits[:]) // does not fail
	ls := &Lines{Options: o, name: protocol.NewWaiter(bits, o.Label), lines: map[string]*line{}, crowd: map[string]int{},
		subscribed: slices.Repeat([]time.Duration{clock.Forever}, o.N)}
	ls.ctx, ls.cancel = context.WithCancel(context.Background())
	return ls
}

// ErrClosed is returned to waiting calls when the pool closes.
var ErrClosed = errors.New("closed")

// Close ends all waiting, and returns when the goroutines have ended.
func (ls *Lines) Close() {
	ls.mu.Lock()
	ls.cancel()
	ls.mu.Unlock()
	ls.ended.Wait()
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
	id, name := keys[0], ls.name
	switch {
	case want.Reads:
		name = name.Reading()
		id = string(name) + keys[0]
	case len(keys) > 1: // a line of its own, for it waits in the queues of several keys
		ls.sets++
		name = name.Call(ls.sets)
		id = string(name)
	}
	l := ls.lines[id]
	if l == nil {
		l = &c.own
		*l = line{id: id, name: name, reads: want.Reads, keys: keys, await: patience, due: clock.Forever}
		l.calls = l.room[:0]
		ls.lines[id] = l
	}
	l.calls = append(l.calls, c)
	c.lines, c.line, c.asker, c.fair, c.came = ls, l, asker, want.Fair, ls.Clock.Mono()
	return -1
}

// Turn waits until a round has begun for the call, or it shares the lock of another one. If ctx or the pool ends first, it returns ctx's error
// or ErrClosed, and the call must Leave.
func (c *Call) Turn(ctx context.Context) error {
	ls, l := c.lines, c.line
	for {
		ls.mu.Lock()
		why := ctx.Err()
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
		case l.calls[0] == c && l.schedule(ls):
			l.begin(ls)
			ls.mu.Unlock()
			c.asker.Ask(c.place)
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
	Why   any           // for Last
	Held  bool          // the lock is held; otherwise too few nodes have granted or denied it
	Key   int           // if held: index of the key that is
	Left  time.Duration // if held: when its keys will have expired on enough nodes; 0: unknown
	Pause time.Duration // before the next round, if no message will tell us when to ask
}

// Refused notes that the call's round has failed. Call Turn next.
func (c *Call) Refused(r Refusal) {
	ls, l := c.lines, c.line
	ls.mu.Lock()
	defer ls.mu.Unlock()
	now := ls.Clock.Mono()
	c.asking, c.open, l.last, l.denied = false, false, r.Why, r.Key
	switch {
	case !r.Held:
		l.rest, l.due = now+r.Pause, now+r.Pause // not sooner, though nodes offer us the keys that we have just given back
	case !ls.isSubscribed():
		l.due = min(l.due, now+r.Pause)
	case r.Left > 0 && r.Left < pollEvery:
		l.due = min(l.due, now+r.Left)
	}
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
	l.busy, l.last, l.await = !l.reads, lock, patience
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
	if len(l.calls) == 0 && l.known != "" {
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

// Ended must be called when a lock of this process ends. It calls release with the argument next for the releases (see release in queue.lua):
// leave, if no other call waits. Otherwise the acquire of the next call is queued right behind them. Readers that wait do so for a process
// that writes, so they keep their place.
func (ls *Lines) Ended(keys []string, reads bool, leave protocol.Action, release func(next protocol.Action)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if reads {
		if ls.lines[string(ls.name.Reading())+keys[0]] != nil {
			leave = protocol.Action{}
		}
		release(leave)
		return
	}
	l := ls.lines[keys[0]]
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
	if (l.rivals || unsubscribed) && c.place != l.known || now < l.rest {
		l.known, l.offers, l.due = c.place, l.offers[:0], now+pollEvery // the releases may be lost, and our place with them
		if unsubscribed {
			l.due = now + turnTime
		}
		release(protocol.Join(c.place))
		l.next(ls)
		return
	}
	release(protocol.Retake(c.place))
	l.start(ls)
}

// offered handles a node's message about an offer: the name that it is for, the name of the process that released the
// key, and the key. Readers get the same message when they may join others. With a ? in front, readers have the key, and the node asks whether
// we still wait to write.
func (ls *Lines) offered(node int, text string) {
	m := protocol.ParseWakeUp(text)
	id := m.Key
	switch {
	case m.To.Reads():
		id = string(m.To) + m.Key
	case m.To != ls.name:
		id = string(m.To)
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.lines[id]
	if l == nil {
		ls.Nodes.PassOn(node, []string{m.Key}, protocol.Leave(protocol.NewPlace(0, m.To))) // no call waits for it any more
		return
	}
	if m.Probe {
		return
	}
	l.rivals = m.From != ls.name
	if !slices.Contains(l.offers, node) {
		l.offers = append(l.offers, node)
	}
	if len(l.offers) == 1 {
		l.due = min(l.due, ls.Clock.Mono()+l.await)
	}
	l.next(ls)
}
