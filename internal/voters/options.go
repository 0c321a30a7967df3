package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Options are what all voters of a pool share.
type Options struct {
	Nodes           []string          // their names, for messages
	Slots           []protocol.Slot   // by node; may be nil if none is in a cluster
	Keys            protocol.Keyspace // without a slot's tag, see KeysOf
	Need            int               // how many must grant an acquire
	Guard           time.Duration     // no lock lives longer without a renewal; 0: every node that answers votes
	GuardAssumed    bool              // the user has not named it, see unguarded.go
	Failover        time.Duration     // F; 0: the nodes have no replicas
	EvictionAllowed bool              // servers that may evict locks vote too
	BaseTimeout     time.Duration     // how long a node may take to answer or to connect; retries are timed by it, too
	ReplyTimeout    time.Duration     // if longer, it replaces Timeout in the wait for an answer alone
	Drift           clock.Drift
	Clock           clock.Clock
	Pool            Pool
}

// Slot returns node i's hash slot; the zero value if it is a standalone server.
func (o *Options) Slot(i int) protocol.Slot {
	if i >= len(o.Slots) {
		return protocol.Slot{}
	}
	return o.Slots[i]
}

// KeysOf returns the keyspace as node i's server has it.
func (o *Options) KeysOf(i int) protocol.Keyspace { return o.Slot(i).Keys(o.Keys) }

// Now returns the time on clocks that can be compared with those of nodes. Without a guard nobody compares them, and one clock is enough.
func (o *Options) Now() clock.Instant {
	if o.Guard == 0 {
		return clock.Instant{Mono: o.Clock.Mono()}
	}
	return o.Clock.Pace()
}

// MaxClockAge returns how old the last reading of a node's clock may be. It stays well below the time for which readings are kept.
func (o *Options) MaxClockAge() time.Duration {
	const longest, shortest = time.Second, 2 * time.Millisecond
	if o.Guard == 0 {
		return longest
	}
	return max(shortest, min(longest, o.Guard/3))
}

// Damaged returns the error for a fence counter of node i that is no number, or years ahead.
func (o *Options) DamagedCounterError(i int) error {
	return reason.Format("a fence counter there is damaged, or years ahead: fix its clock, DEL %s on that node alone, and reset such tokens in fenced stores", o.KeysOf(i).State())
}

// Pool is told what the voters find out. Report must not call them back.
type Pool interface {
	// Wake makes each node call Step.
	Wake()
	// ClockMissed says by how much our own clock must be put forward because it stood still; 0 if it was wrong in another way.
	ClockMissed(missed time.Duration)
	// IsIdle returns whether nobody has used the pool for a while.
	IsIdle() bool
	// BeganToWait says that node i was found waiting for its vote: for the first time, or on a new connection.
	BeganToWait(i int)
	// Report tells the operator.
	Report(Event)
}

// Event is what an operator should know about a node, or about our own clock if Node is empty.
type Event struct {
	Kind EventKind
	Node string
	Why  error
}

// Kind says what an Event is about.
type EventKind uint8

const (
	VoteLost    EventKind = iota // the node has no vote; Why says for how long, or what to do
	VoteAwaited                  // the same in a new keyspace, of which the operator has been told
	VoteBack                     // it has it again
	ClockWrong                   // a clock went wrong by more than the drift allows
	Advice                       // it votes, but promises less than it seems
)
