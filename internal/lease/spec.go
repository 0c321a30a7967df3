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
	FirstKey    int    // index of a waiting MultiLock's blocking key, which the nodes check first
	Predecessor string // Handoff, Adopt: the token that the keys must hold; empty for free keys
	Limit       Span   // Handoff: the time in transit. A job: its minimum hold, from the call
}

// Settings are the options of one lock. Acquisitions point into the struct, so it must not change.
type Settings struct {
	Terms
	Policy
}

// Terms say for how long a lock lasts.
type Terms struct {
	TTL      time.Duration
	Validity time.Duration // the TTL less the drift allowance
	MaxHold  time.Duration // 0: no limit

	// For WithLease. A lease up to the restart guard is "fixed": the watchdog never renews it. A
	// lease above the guard is "long": it is renewed until its end.
	Fixed        bool
	LongLease    time.Duration // the duration of a long lease, or 0
	ConfirmedFor time.Duration // the TTL of a long lease, and of any lease after Close
}

// Life returns the expiry that Extend gives the keys.
func (t *Terms) Life() time.Duration { return max(t.TTL, t.LongLease) }

// IsLease returns whether the lock was taken with WithLease.
func (t *Terms) IsLease() bool { return t.Fixed || t.LongLease > 0 }

// Policy is the part of the settings that does not decide the deadline.
type Policy struct {
	Mode        Mode
	Nested      bool // the call shares a lock that its ctx already holds
	Fair        bool // calls are served FIFO across processes
	Polls       bool // see WithPolling
	Leads       bool // the lock is a leader's term, see Lead
	Once        bool // the minimum hold is stored before the work begins
	NodeTimeout time.Duration
	MinHold     time.Duration // how long others are kept out, however early Unlock comes
	Grace       time.Duration // how long before the deadline the work's ctx ends
	WriteGrace  time.Duration // for work to finish; also the longest lock delay
	Label       string
	Permits     int // of a semaphore; otherwise 0

	AwaitsHolder bool // a call with a minimum hold waits for a holder: it has its own WithMaxWait
	HasWithGrace bool // WriteGrace is not the default
}

// Names is what a lock covers: its resources, sorted, and then the key of each. It is read-only.
type Names []string

// NewNames takes ownership of a sorted list of resources. Each resource becomes a substring of its
// key, so that a lock stores the bytes only once.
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

// Stored returns the resource names that the nodes know. They differ from Resources for a
// semaphore, whose callers know only the semaphore's name and not the permit's.
func (n Names) Stored(keyspace protocol.Keyspace) []string {
	if first := n.Keys()[0][len(keyspace):]; len(first) != len(n[0]) {
		return []string{first}
	}
	return n.Resources()
}
