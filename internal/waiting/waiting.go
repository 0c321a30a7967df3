// Package waiting decides which waiting call asks the nodes for a lock next, and when. It never decides who owns the lock.
//
// Each node has a queue for every key that processes wait for (see internal/protocol). These queues are the only order between processes.
//
// A round is one acquire on all nodes, with its answers. In a process, the calls for the same key form a line, and only the first one asks
// the nodes. When its lock ends, the acquire of the next one is sent right behind the releases, unless another process is ahead of it.
// line.go keeps the lines, place.go draws their places, and wake.go begins their rounds.
//
// No waiting call is forgotten:
//
//   - A node offers a key only to a process that is subscribed or about to be, and drops one that does not answer.
//   - A process that does not want an offer passes it on.
//   - If a message is lost or the holder dies, the poll finds within about a second that the keys are gone (poll.go).
//   - A call that pauses for lack of a quorum asks again when the poll finds one.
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

// Nodes is what this package needs from the nodes. Only Subscribe blocks.
type Nodes interface {
	// Micros converts an instant of our monotonic clock to the nodes' time: the median of their clocks, or 0 while too few are known.
	// clocks is how many are. With more of them, the result can only become earlier.
	Micros(at clock.Mono) (micros int64, clocks int)
	// PassOn sends a node a release without a token: it offers to the next process what it had offered to us.
	PassOn(node int, keys []string, next protocol.Action)
	// Timeout returns how long a node may take to answer.
	Timeout() time.Duration
	// EnoughVote returns whether K nodes vote, or may in a moment.
	EnoughVote() bool
	// Poll asks a node how long the keys will last. It calls answered once if an answer comes.
	Poll(node int, keys []string, answered func(left []time.Duration))
	// Subscribe calls ready when the node has confirmed the subscription, and message for each message. It returns when the connection
	// breaks or ctx ends.
	Subscribe(ctx context.Context, node int, channel string, ready func(), message func(text string)) error
}

// Asker is a waiting call, as its caller sees it. Its methods must not block.
type Asker interface {
	// Ask queues an acquire for all nodes, behind the requests that are already queued.
	Ask(place protocol.Place)
	// Contended returns how long the rounds of rivals may go on, if they have split the vote of its last round; else 0.
	Contended() time.Duration
	// Group returns a comparable value that is equal for calls that can share a read lock.
	Group() any
	// Share gives a call that reads the lock that another one of its group has won. It returns false if that has ended.
	Share(won any) bool
}

// Options are set by New, then read-only.
type Options struct {
	Nodes    Nodes
	N, K     int // nodes, and how many of them an acquire needs
	Keyspace protocol.Keyspace
	Label    string // tells operators who waits
	Most     int    // calls that may wait for one key; 0: no limit
	Polls    bool   // calls stand aside, see aside.go
	Clock    clock.Clock
}

// Lines are the waiting calls of a pool.
type Lines struct {
	Options
	name     protocol.Waiter // of this process in the nodes' queues
	patience time.Duration   // see protocol.Patience
	ctx      context.Context
	cancel   context.CancelFunc
	ended    sync.WaitGroup

	// mu guards the fields below, all lines, and the fields of calls. It is held while requests that remove our name from the nodes' queues
	// are queued. So the acquire of a new call is sent after them, and its place is not removed.
	mu         sync.Mutex
	lines      map[lineID]*line
	listeners  map[protocol.Waiter]Listener
	crowd      map[string]int // number of waiting calls by key; only if Most limits it
	names      int            // number of lines with a name of their own so far
	listening  bool           // the poll and the subscriptions run
	listenedAt clock.Mono     // since when
	subscribed []clock.Mono   // from when on each node's messages reach us; clock.Never: they do not
}

// New returns the lines of a pool. Close ends their goroutines.
func New(o Options) *Lines {
	var bits [8]byte
	_, _ = rand.Read(bits[:]) // does not fail
	patience := protocol.Patience(o.Nodes.Timeout())
	ls := &Lines{Options: o, name: protocol.NewWaiter(bits, patience, o.Label), patience: patience, lines: map[lineID]*line{},
		listeners: map[protocol.Waiter]Listener{}, crowd: map[string]int{}, subscribed: slices.Repeat([]clock.Mono{clock.Never}, o.N)}
	if o.Polls {
		ls.name = ls.name.Polling()
	}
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
