package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Op is what a request asks of a node.
type Op uint8

const (
	Acquire Op = iota
	Renew
	Release
	Pass // release without a token
	Peek // how long will the keys last?
	opCount
)

// String returns the verb used in errors, events and logs.
func (o Op) String() string {
	return [opCount]string{"acquire", "renew", "release", "release", "peek"}[o]
}

// MayCreate returns whether a request of this kind can create the key of a lock. The server refuses such a request if it arrives too late.
func (o Op) MayCreate() bool { return o <= Renew }

// Question is what a round asks of every node. It must not change once the first request has left.
type Question struct {
	Op      Op
	Keys    []string
	Token   string
	TTL     time.Duration
	Timeout time.Duration // how long a node may take, from when its request leaves

	// For requests that may create keys.
	Millis    int64    // TTL as the nodes count it
	Stripes   []string // the counter of each key
	Fence     string   // acquire: the proposal; renew: what the counters must not be below
	Proposed  uint64   // acquire: the same as a number; 0: none
	From      string   // acquire: the keys must hold this token, instead of being free; renew: not empty: a missing key is not set again
	HandsOver bool     // acquire with From: the keys are never given back, and may get a shorter expiry

	// For waiting calls, see internal/waiting/queue.lua.
	Place string // acquire: since when the call waits; empty: it does not
	Next  string // release: what follows

	Judged bool // release: the answer says whether the keys held the token
}

// Request is a Question on its way to one node.
type Request struct {
	*Question
	Handler Handler
	latest  int64           // last second of the node's clock at which it may be applied; 0 until it is first sent
	Resent  bool            // a first copy was cut off, and may still be applied
	unrun   bool            // the server lacked the script for the first copy, so that had no effect
	TTLs    []time.Duration // peek: how long each key will last; nil without an answer
}

// Handler learns what becomes of a request. The node holds no mutex when it calls these methods. They must not block.
type Handler interface {
	// Sending is called right before the request leaves, at now. If it returns false, the request is dropped.
	Sending(now clock.Instant) bool
	// Answered is called exactly once for every submitted request.
	Answered(Answer)
}

// Answer is a node's answer to one request.
type Answer struct {
	Kind     Kind
	Why      error         // Denied, NoAnswer: why
	Key      int           // Denied: index of the key that is in the way, -1 if unknown
	Left     time.Duration // Denied: how long it is in the way at most; negative: no expiry or unknown
	Owner    string        // Denied, of an acquire: the beginning of what the key holds
	Revoked  bool          // Denied, of a renewal, or Absent: an operator has revoked the lock
	Absent   bool          // Granted, of a judged release: the node votes, and a key did not hold the token
	Try      Try           // Denied, of an adoption
	Micros   int64         // Granted, of an acquire: the server's time, in microseconds since 1970
	Fence    uint64        // Granted, of an acquire: the node's fence
	NoQueues bool          // the server refuses queues or messages for waiting calls
}

// Try says whether a key's owner is an adopter that may still give it back.
type Try uint8

// What a server knows of a try.
const (
	TryUnknown Try = iota // it refuses the key that records tries
	TryNone
	TryOpen
)

// Kind is what an Answer says.
type Kind uint8

// The kinds of answers.
const (
	NoAnswer   Kind = iota // no answer: nobody knows what the node did
	Granted                // acquired; still ours; released
	Denied                 // another's; nothing was written
	Refilled               // renew: the key was missing and is set again
	NotSent                // the request never left: nothing was written
	TooLate                // it arrived after its latest second: nothing was written
	NoVote                 // the node has no vote: nothing was written
	NoVoteOurs             // renew: the node has no vote; the keys are ours there, set again where they were missing
	unanswered             // only inside sendBatch: to be sent again, or unknown
)

// Events is told what an operator should know about a node.
type Events interface {
	NodeLost(name string, why error)                 // it does not answer any more
	NodeBack(name string)                            // it answers again
	UndoPending(name string, pending int, why error) // it may hold tokens that nobody wants
	NoMessages(name string, why error)               // it cannot tell waiting calls when it is their turn
}

// Failed is the Answer of a node that did not give one.
func Failed(why error) Answer { return Answer{Kind: NoAnswer, Why: why} }
