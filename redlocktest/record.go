package redlocktest

import "time"

// Kind says what a [Record] is about.
type Kind string

// The kinds of records.
const (
	Acquired  Kind = "acquired"  // Lock returned
	Failed    Kind = "failed"    // Lock returned an error: Text
	Extended  Kind = "extended"  // the deadline moved, because of a renewal or of Extend
	Checked   Kind = "checked"   // Valid returned true
	Releasing Kind = "releasing" // Unlock was called; the lock counts as held up to here
	Released  Kind = "released"  // Unlock returned; Text: its error
	// Lost says that the loss was reported to the client; Text: the cause; Deadline: the last one.
	Lost         Kind = "lost"
	Wrote        Kind = "wrote"   // the store accepted a write with Fence
	WriteRefused Kind = "refused" // the store refused a write
	// WriteUnknown says that the write returned another error, so it may or may not have happened;
	// Text: the error.
	WriteUnknown Kind = "unknown"
	// Fault says that the test broke Node, Client, their connection (both are set) or everything
	// (none is set); Text: the kind of fault.
	Fault  Kind = "fault"
	Healed Kind = "healed" // that fault ended: the same Node, Client and Text
	// NodeEvent is an event of the library about Node; Text: lost, back, vote lost, vote back or
	// clock.
	NodeEvent Kind = "node"
	Frozen    Kind = "frozen" // the client's process stood still from Began to At
	// Delayed says that from Began to At, the timers of the client's process were at most this
	// Late.
	Delayed     Kind = "delayed"
	ClientEnded Kind = "ended" // the client's process has ended, and so have its locks
	Leftover    Kind = "left"  // Node still has a key of the lock, see FindLeftovers
)

// The Text of a [Lost] record if the lock ended as agreed. Otherwise it is the lock's error.
const (
	LeaseEnded     = "its lease is over"
	MaxHoldReached = "its longest hold is over"
)

// Record is one event of a history. Times are durations on the history's clock, see [History.Now].
// In JSON they are nanoseconds. Fields that do not apply are zero.
type Record struct {
	At     time.Duration `json:"at"`
	Kind   Kind          `json:"kind"`
	Client string        `json:"client,omitempty"` // one pool in one process
	// Hold is the lock's token; of a read lock, with a number for each handle.
	Hold      string   `json:"hold,omitempty"`
	Resources []string `json:"resources,omitempty"`
	Fence     uint64   `json:"fence,omitempty"`
	// Reads says of Acquired that it was by RLock, so others may read at the same time.
	Reads  bool `json:"reads,omitempty"`
	Permit int  `json:"permit,omitempty"` // Acquired: which permit of a semaphore
	// Permits says of Acquired how many permits the semaphore has; 0: it is no semaphore.
	Permits  int           `json:"permits,omitempty"`
	Began    time.Duration `json:"began,omitempty"`    // when the call began; it returned at At
	Deadline time.Duration `json:"deadline,omitempty"` // of the lock, as known at At
	Late     time.Duration `json:"late,omitempty"`     // Delayed: how late timers were
	Node     string        `json:"node,omitempty"`
	Text     string        `json:"text,omitempty"`  // the error, the fault's name, the cause
	Value    int64         `json:"value,omitempty"` // Wrote: the counter after the write
}
