package redlocktest

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// ErrStale is the error of a [Store] that refuses a write, because a later owner has written.
var ErrStale = errors.New("redlocktest: stale fence: a later owner has written")

// Store is the data that a lock protects: a counter for each resource, with the fence of its last
// writer. Implement it with your own database to test whether that refuses late writes.
type Store interface {
	// Increment adds one to the resource's counter, and returns the new value. If an earlier call
	// for the resource had a higher fence, it changes nothing and returns an error that matches
	// ErrStale. It must compare the fence, store it and add one in a single atomic step. After any
	// other error, the write may or may not have happened.
	Increment(ctx context.Context, resource string, fence uint64) (int64, error)
}

// MemoryStore is a [Store] in memory.
type MemoryStore struct {
	mu       sync.Mutex // guards the field below
	counters map[string]counter
}

type counter struct {
	fence uint64
	value int64
}

// NewStore makes an empty store. Each counter begins at 0.
func NewStore() *MemoryStore { return &MemoryStore{counters: map[string]counter{}} }

// Increment implements [Store].
func (s *MemoryStore) Increment(ctx context.Context, resource string, fence uint64) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counters[resource]
	if fence < c.fence {
		return 0, fmt.Errorf("%w: %d after %d", ErrStale, fence, c.fence)
	}
	c = counter{fence, c.value + 1}
	s.counters[resource] = c
	return c.value, nil
}

// Value returns the counter of resource.
func (s *MemoryStore) Value(resource string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counters[resource].value
}
