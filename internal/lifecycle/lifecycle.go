// Package lifecycle tracks how far a pool has got in shutting down, and what it still waits for.
//
//	open --(Stop)--> stopping: no new locks --(BeginClose)--> closing: all calls end --(EndClose)--> closed
package lifecycle

import (
	"sync"
	"sync/atomic"
)

// State is that of one pool.
type State struct {
	// InUse counts the handles that are not unlocked, the calls of Unlock and Handoff, and the pool itself until Stop.
	InUse Count

	stopping, closing, closed chan struct{}
	calls                     sync.WaitGroup // acquiring calls under way

	mu                    sync.Mutex // guards the fields below, so that no call begins after Stop
	isStopping, isClosing bool
}

// New returns the state of an open pool.
func New() *State {
	s := &State{InUse: Count{idle: make(chan struct{})}, stopping: make(chan struct{}), closing: make(chan struct{}), closed: make(chan struct{})}
	s.InUse.Add()
	return s
}

// Stopping is closed when acquiring calls must end.
func (s *State) Stopping() <-chan struct{} { return s.stopping }

// Closing is closed when all other calls must end.
func (s *State) Closing() <-chan struct{} { return s.closing }

// Closed is closed by EndClose.
func (s *State) Closed() <-chan struct{} { return s.closed }

// BeginCall begins an acquiring call that Stop waits for. It returns false once the pool takes no more.
func (s *State) BeginCall() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isStopping {
		s.calls.Add(1)
	}
	return !s.isStopping
}

// EndCall ends a call that has begun.
func (s *State) EndCall() { s.calls.Done() }

// Stop refuses new acquiring calls, and returns when those under way have ended. The first Stop calls interrupt, for those that do not
// watch Stopping.
func (s *State) Stop(interrupt func()) {
	if s.enter(&s.isStopping, s.stopping) {
		interrupt()
		defer s.InUse.Done()
	}
	s.calls.Wait()
}

// BeginClose returns true to its first caller, who must call EndClose.
func (s *State) BeginClose() bool { return s.enter(&s.isClosing, s.closing) }

// EndClose says that the pool is closed.
func (s *State) EndClose() { close(s.closed) }

func (s *State) enter(entered *bool, signal chan struct{}) (isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if *entered {
		return false
	}
	*entered = true
	close(signal)
	return true
}

// Count is like a sync.WaitGroup, but can be awaited in a select.
type Count struct {
	count atomic.Int64
	once  sync.Once
	idle  chan struct{}
}

// Add counts one more.
func (c *Count) Add() { c.count.Add(1) }

// Done counts one less.
func (c *Count) Done() {
	if c.count.Add(-1) == 0 {
		c.once.Do(func() { close(c.idle) })
	}
}

// IsZero returns whether nothing is counted now.
func (c *Count) IsZero() bool { return c.count.Load() == 0 }

// Idle is closed when the count is first 0.
func (c *Count) Idle() <-chan struct{} { return c.idle }
