package waiting

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Nodes is what this package needs from the nodes. Only Subscribe blocks.
type Nodes interface {
	// Micros converts an instant of our monotonic clock to the nodes' time: the median of their
	// clocks, or 0 while too few are known. clocks is how many are. With more of them, the result
	// can only become earlier.
	Micros(at clock.Mono) (micros int64, clocks int)
	// PassOn sends a node a release without a token. The node applies the action to its queue of
	// each key. Then it offers the key to the first waiter, if the key is free or was offered to
	// us.
	PassOn(node int, keys []string, action protocol.Action)
	// BaseTimeout returns the node timeout by which a waiter's turn is timed.
	BaseTimeout() time.Duration
	// EnoughVote returns whether K nodes vote, or may in a moment.
	EnoughVote() bool
	// Poll asks a node how long the keys will last. It calls answered once if an answer comes.
	Poll(node int, keys []string, answered func(protocol.Answer))
	// Subscribe calls ready when the node has confirmed the subscription, and message for each
	// message. It returns when the connection breaks or ctx ends.
	Subscribe(ctx context.Context, node int, channel string, ready func(), message func(text string)) error
}

// Options are set by New, then read-only.
type Options struct {
	Nodes      Nodes
	N, K       int // nodes, and how many of them an acquire needs
	Keyspace   protocol.Keyspace
	Label      string // tells operators who waits
	MaxWaiters int    // calls that may wait for one key; 0: no limit
	Polls      bool   // the pool has WithPolling, see aside.go
	Clock      clock.Clock
}

// Lines are the waiting calls of a pool, in a line for each key.
type Lines struct {
	Options                 // set by New, then read-only, like the others of this group
	name    protocol.Waiter // of this process in the nodes' queues
	// patience is how long the nodes wait for us to answer a wake-up, before they take us for dead.
	patience   time.Duration
	ctx        context.Context // ends at Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // the poll, which waits for the subscriptions

	// mu guards the fields below, all lines, and the fields of calls.
	//
	// All calls for a key share our name in the queues. If a request that removes the name overtook
	// the acquire of a new call, it would remove that call's place, and nothing would wake it. So
	// such requests are handed to the nodes under mu, which a new call has to take before it asks.
	mu        sync.Mutex
	lines     map[lineID]*line
	blocked   blockedCalls
	listeners map[protocol.Waiter]Listener
	// waiters is how many calls wait for each key; kept only if MaxWaiters limits that.
	waiters       map[string]int
	names         int // how many names newName has made
	subscriptions subscriptions
}

// New returns the lines of a pool. Close ends their goroutines.
func New(o Options) *Lines {
	var bits [8]byte
	_, _ = rand.Read(bits[:]) // does not fail
	patience := protocol.Patience(o.Nodes.BaseTimeout())
	ls := &Lines{Options: o, name: protocol.NewWaiter(bits, patience, o.Label), patience: patience, lines: map[lineID]*line{},
		blocked: blockedCalls{}, listeners: map[protocol.Waiter]Listener{}, waiters: map[string]int{}}
	ls.subscriptions.worksFrom = slices.Repeat([]clock.Mono{clock.Never}, o.N)
	if o.Polls {
		ls.name = ls.name.Polling()
	}
	ls.ctx, ls.cancel = context.WithCancel(context.Background())
	return ls
}

// ErrClosed is returned to a waiting call whose Want.Stop is closed.
var ErrClosed = errors.New("closed")

// Close ends the goroutines, and waits for them. Call it after the calls have been stopped.
func (ls *Lines) Close() {
	ls.mu.Lock() // so that startListening adds no goroutine after the wait has begun
	ls.cancel()
	ls.mu.Unlock()
	ls.goroutines.Wait()
}

// Join adds a place to one node's queue, if a call still waits under its name. It is for a node
// whose acquire was never sent, because the others had denied the call by then. Without its place
// there, that node would offer the key to a later waiter.
func (ls *Lines) Join(node int, keys []string, place protocol.Place) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.waitsAs(place.Waiter(), keys[0]) {
		ls.Nodes.PassOn(node, keys, protocol.Join(place))
	}
}

// Withdraw removes a place from one node's queue, unless a call still waits under its name. It is
// for a slow node whose denial comes after the others have granted the lock and it was released
// again. That release did not know that the node had queued the place.
func (ls *Lines) Withdraw(node int, keys []string, place protocol.Place) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if !ls.waitsAs(place.Waiter(), keys[0]) {
		ls.Nodes.PassOn(node, keys, protocol.Leave(place))
	}
}

// HasLeft returns whether a place is one of this process under which no call waits for a key any
// more. An offer to it is then only a leftover, which must not refuse this process's own acquires.
func (ls *Lines) HasLeft(place protocol.Place, key string) bool {
	name := place.Waiter()
	if !ls.isOurs(name) {
		return false
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return !ls.waitsAs(name, key)
}

// isOurs returns whether a name is that of this process, or one of those that it derives from it
// for readers and by newName.
func (ls *Lines) isOurs(name protocol.Waiter) bool {
	return strings.HasPrefix(string(name), string(ls.name))
}

// newName returns a name for the queues that no other line or listener has. ls.mu must be held.
func (ls *Lines) newName() protocol.Waiter {
	ls.names++
	return ls.name.Call(ls.names)
}

// find returns the line that waits for a key under a name, or nil. A line for several keys is
// listed by its name alone. ls.mu must be held.
func (ls *Lines) find(name protocol.Waiter, key string) *line {
	return cmp.Or(ls.lines[lineID{name, key}], ls.lines[lineID{name: name}])
}

// waitsAs returns whether a line or a listener waits for a key under a name. ls.mu must be held.
func (ls *Lines) waitsAs(name protocol.Waiter, key string) bool {
	return ls.find(name, key) != nil || ls.listeners[name] != nil
}

// tellAll has all nodes apply an action to their queues of the keys, see Nodes.PassOn.
func (ls *Lines) tellAll(keys []string, action protocol.Action) {
	for i := range ls.N {
		ls.Nodes.PassOn(i, keys, action)
	}
}

// countWaiter counts one more call for the keys, and returns -1. If MaxWaiters calls wait for one
// of them, it counts nothing, and returns the index of that key. ls.mu must be held.
func (ls *Lines) countWaiter(keys []string) (full int) {
	if ls.MaxWaiters == 0 {
		return -1
	}
	if i := slices.IndexFunc(keys, func(k string) bool { return ls.waiters[k] >= ls.MaxWaiters }); i >= 0 {
		return i
	}
	for _, k := range keys {
		ls.waiters[k]++
	}
	return -1
}

// uncountWaiter undoes countWaiter for a call that waits no longer. ls.mu must be held.
func (ls *Lines) uncountWaiter(keys []string) {
	if ls.MaxWaiters == 0 {
		return
	}
	for _, k := range keys {
		if ls.waiters[k]--; ls.waiters[k] == 0 {
			delete(ls.waiters, k)
		}
	}
}
