// Package permit decides which permit of a semaphore a call asks for, and when. It never decides
// who owns one: each permit is an ordinary lock (names.go), and that alone limits the number of
// holders.
//
// A call asks for one permit at a time, so it never has one to give back:
//
//  1. It guesses a free one (search.go).
//  2. It scans: one request to each node shows which are free (scan.go).
//  3. It waits. Its process stands in the queues of all permits, and gives each that is offered to
//     its earliest call (line.go).
//
// The calls of a process share the scans and the places in the queues.
package permit

import (
	"context"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/waiting"
)

// Nodes is what this package needs from the nodes, besides waiting.Nodes.
type Nodes interface {
	// Peek asks a node how long the keys will last. It does not block, and calls answered once:
	// without TTLs if the node fails or has no vote. Once ctx has ended, a request that is still
	// queued is dropped.
	Peek(ctx context.Context, node int, keys []string, answered func(protocol.Answer))
	// ReplyTimeout returns how long a node may take to answer.
	ReplyTimeout() time.Duration
}

// Semaphores are those for which a pool has calls under way.
type Semaphores struct {
	nodes    Nodes // set by New, then read-only, like the others of this group
	lines    *waiting.Lines
	stopping <-chan struct{}
	scanners sync.WaitGroup

	mu   sync.Mutex // guards open, and the users of each
	open map[id]*Semaphore
}

type id struct {
	name    string
	permits int
}

// New returns the semaphores of a pool. Closing stopping ends all scans.
func New(nodes Nodes, lines *waiting.Lines, stopping <-chan struct{}) *Semaphores {
	return &Semaphores{nodes: nodes, lines: lines, stopping: stopping, open: map[id]*Semaphore{}}
}

// Wait returns when the last scan has ended. Call it after all calls have returned.
func (all *Semaphores) Wait() { all.scanners.Wait() }

// Semaphore is what the calls of a pool for one name and number of permits share.
type Semaphore struct {
	id    // set by Open, then read-only, like pool and keys
	pool  *Semaphores
	keys  func() []string
	users int

	// mu guards the fields below, scans, the line and its calls. It is taken before that of
	// waiting.Lines.
	mu       sync.Mutex
	trying   map[int]bool // permits that a search asks for
	nextScan *scan        // wanted, and not begun
	scanning bool
	freeAt   clock.Mono // when a permit is free if none is renewed, by the last scan
	// scanGap is the time that a line leaves between scans, so that these take only a part of a
	// busy node's time.
	scanGap time.Duration
	spread  time.Duration // see spreadAfter
	line    *line         // nil while no call waits
}

// Open returns a semaphore for one call, which must Close it.
func (all *Semaphores) Open(name string, permits int) *Semaphore {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.open[id{name, permits}]
	if s == nil {
		s = &Semaphore{id: id{name, permits}, pool: all, trying: map[int]bool{}}
		s.keys = sync.OnceValue(s.listKeys) // most calls need only one
		all.open[s.id] = s
	}
	s.users++
	return s
}

// Close ends a call's use of the semaphore.
func (s *Semaphore) Close() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.users--; s.users == 0 {
		delete(s.pool.open, s.id)
	}
}

func (s *Semaphore) listKeys() []string {
	keys := make([]string, s.permits)
	for i := range keys {
		keys[i] = s.pool.lines.Keyspace.Lock(Name(s.name, i))
	}
	return keys
}
