package lease

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// Spec is what an attempt wants to lock.
type Spec struct {
	*Settings
	Names
	Ticket      Ticket
	FirstKey    int    // of a MultiLock that waits: the index of the key that was in its way, which the nodes look at first
	Predecessor string // Handoff, Adopt: the token that the keys must hold; empty: they must be free
	Limit       Span   // Handoff: for how long the lock may be in transit
}

// Settings are the options of one lock. Acquisitions point into them, so they must not change.
type Settings struct {
	Terms
	Policy
}

// Terms say for how long a lock lasts.
type Terms struct {
	TTL      time.Duration
	Validity time.Duration // the TTL less the drift allowance
	MaxHold  time.Duration // 0: no limit

	// For WithLease. Up to the restart guard such a lease is fixed. Above it, it is long: it is renewed until its end.
	Fixed        bool
	LongLease    time.Duration // 0: it is not long
	ConfirmedFor time.Duration // its TTL whenever it is long: the time for which one confirmation is trusted
}

// Life returns the expiry that Extend gives the keys.
func (t *Terms) Life() time.Duration { return max(t.TTL, t.LongLease) }

// IsLease returns whether the lock was taken with WithLease.
func (t *Terms) IsLease() bool { return t.Fixed || t.LongLease > 0 }

// Policy is the part of the settings that does not decide the deadline.
type Policy struct {
	Mode        Mode
	Nested      bool // the call shares a lock that its ctx already holds
	Fair        bool // calls are served in the order in which they came, over all processes
	Polls       bool // see WithPolling
	Leads       bool // it is a term of Lead
	Once        bool // the minimum hold is stored before the work begins
	NodeTimeout time.Duration
	MinHold     time.Duration // others are kept out for so long, however early Unlock comes
	Grace       time.Duration // the work's ctx ends so long before the deadline
	Label       string
	Permits     int // of the semaphore; 0: it is none
}

// Names is what a lock covers: its resources, sorted, and then the key of each. It is read-only.
type Names []string

// NewNames takes over a sorted list of resources. Each resource becomes the end of its key, so that a lock stores its bytes once.
func NewNames(resources []string, keyspace protocol.Keyspace) Names {
	n := Names(slices.Grow(resources, len(resources)))
	for i, resource := range resources {
		key := keyspace.Lock(resource)
		n = append(n, key)
		n[i] = key[len(key)-len(resource):]
	}
	return n
}

// Resources returns the names that callers know.
func (n Names) Resources() []string { return slices.Clip(n[:len(n)/2]) }

// Keys returns the key of each resource.
func (n Names) Keys() []string { return slices.Clip(n[len(n)/2:]) }

// Stored returns the resources under the names that the nodes know. Those differ for the permits of a semaphore.
func (n Names) Stored(keyspace protocol.Keyspace) []string {
	if first := n.Keys()[0][len(keyspace):]; len(first) != len(n[0]) {
		return []string{first}
	}
	return n.Resources()
}
