package redlock

import (
	"sync"
	"sync/atomic"
)

// lifecycle tracks how far a pool has got in shutting down, and what it still waits for.
//
//	open --(Stop)--> stopping: no new locks --(BeginClose)--> closing: all calls end --(EndClose)--> closed
type lifecycle struct {
	// InUse counts the handles that are not unlocked, the calls of Unlock and Handoff, and the pool itself until Stop.
	InUse useCount

	stopping, closing, closed chan struct{}
	calls                     sync.WaitGroup // acquiring calls under way

	mu                    sync.Mutex // guards the fields below, so that no call begins after Stop
	isStopping, isClosing bool
}

// newLifecycle returns the state of an open pool.
func newLifecycle() *lifecycle {
	s := &lifecycle{InUse: useCount{idle: make(chan struct{})}, stopping: make(chan struct{}), closing: make(chan struct{}), closed: make(chan struct{})}
	s.InUse.Add()
	return s
}

// Stopping is closed when acquiring calls must end.
func (s *lifecycle) Stopping() <-chan struct{} { return s.stopping }

// Closing is closed when all other calls must end.
func (s *lifecycle) Closing() <-chan struct{} { return s.closing }

// Closed is closed by EndClose.
func (s *lifecycle) Closed() <-chan struct{} { return s.closed }

// BeginCall begins an acquiring call that Stop waits for. It returns false once the pool takes no more.
func (s *lifecycle) BeginCall() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isStopping {
		s.calls.Add(1)
	}
	return !s.isStopping
}

// EndCall ends a call that has begun.
func (s *lifecycle) EndCall() { s.calls.Done() }

// Stop refuses new acquiring calls, and returns when those under way have ended. The first Stop calls interrupt, for those that do not
// watch Stopping.
func (s *lifecycle) Stop(interrupt func()) {
	if s.enter(&s.isStopping, s.stopping) {
		interrupt()
		defer s.InUse.Done()
	}
	s.calls.Wait()
}

// BeginClose returns true to its first caller, who must call EndClose.
func (s *lifecycle) BeginClose() bool { return s.enter(&s.isClosing, s.closing) }

// EndClose says that the pool is closed.
func (s *lifecycle) EndClose() { close(s.closed) }

func (s *lifecycle) enter(entered *bool, signal chan struct{}) (isFirst bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if *entered {
		return false
	}
	*entered = true
	close(signal)
	return true
}

// useCount is like a sync.WaitGroup, but can be awaited in a select.
type useCount struct {
	count atomic.Int64
	once  sync.Once
	idle  chan struct{}
}

// Add counts one more.
func (c *useCount) Add() { c.count.Add(1) }

// Done counts one less.
func (c *useCount) Done() {
	if c.count.Add(-1) == 0 {
		c.once.Do(func() { close(c.idle) })
	}
}

// IsZero returns whether nothing is counted now.
func (c *useCount) IsZero() bool { return c.count.Load() == 0 }

// Idle is closed when the count is first 0.
func (c *useCount) Idle() <-chan struct{} { return c.idle }
