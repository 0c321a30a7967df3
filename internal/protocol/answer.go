package protocol

import (
	"hash/maphash"
	"time"
)

// Answer is a node's answer to one question.
type Answer struct {
	Kind     Kind
	Revoked  bool  // Denied, of a renewal, or Absent: an operator has revoked the lock
	Absent   bool  // Granted, of Unlock: the node votes, and a key did not hold the token
	NoQueues bool  // the server refuses queues or messages for waiting calls
	GaveWay  bool  // Denied: the key was free, and is now offered to an earlier waiter
	Try      Try   // Denied, of Adopt
	Seat     Seat  // that the server has or claims
	Why      error // why it is no grant, unless it is Denied
	Key      int   // Denied: index of the key that is in the way, -1 if unknown
	// Left is, if Denied, how long that key is in the way at most; negative: no expiry or unknown.
	Left  time.Duration
	Owner string // Denied, of an acquire: the beginning of what the key holds
	// Micros is the server's time, in microseconds since 1970, if an acquire or a renewal is
	// Granted or NoVoteOurs.
	Micros int64
	Fence  uint64          // Granted, of an acquire: the node's fence
	TTLs   []time.Duration // Granted, of Peek: how long each key will last
	Offers map[int]Place   // Granted, of Peek: to whom keys are offered, by index
	Server ServerID        // who has answered
}

// MayExpire returns whether a waiter that got this denial has to expect the key's expiry. An offer
// is nearly always taken, so only the waiter that has caused it by giving way does: the queue has
// stalled then. If all did, the waiters of a busy key would meet the next offer, and ask in a loop.
func (a Answer) MayExpire() bool {
	return a.Left >= 0 && (a.GaveWay || a.Left > OfferLasts || !IsOffer(a.Owner))
}

// ServerID tells server processes apart, whatever their names. It has no meaning outside this
// process.
type ServerID uint64

var serverSeed = maphash.MakeSeed()

// ServerIDOf returns the identity of the process with this run_id.
func ServerIDOf(runID string) ServerID {
	if runID == "" {
		return UnknownServer
	}
	return ServerID(maphash.String(serverSeed, runID) | 1)
}

// Seat is a place in the roster. Without one, all servers have the first.
type Seat uint8

// UnknownServer stands for no server, and for one that shows no run_id.
const UnknownServer ServerID = 0

// Epoch counts how often a node of the pool has got another server. Like a ServerID, it has no
// meaning outside this process.
type Epoch uint64

// Failed is the Answer of a node that did not give one.
func Failed(why error) Answer { return Answer{Kind: NoAnswer, Why: why} }

// Kind is what an Answer says.
type Kind uint8

// The kinds of answers.
const (
	NoAnswer Kind = iota // nobody knows what the node did
	Granted              // acquired; still ours; released
	Denied               // another's; nothing was written
	Refilled             // Renew: the key was missing and is set again
	NotSent              // the request never left: nothing was written
	TooLate              // it arrived after its latest second: nothing was written
	NoVote               // the node has no vote: nothing was written
	// NoVoteOurs answers Renew: the node has no vote; the keys are ours there, set again where they
	// were missing.
	NoVoteOurs
)

// Abstention is why a server has answered a renewal without a vote.
type Abstention uint8

// The reasons for an abstention.
const (
	Unexplained Abstention = iota // its next inspection will tell
	// Waiting means that the node grants nothing until its restart delay is over, and keeps the
	// keys that it is given.
	Waiting
	// Unsound means that the node may drop keys early, or vote for other clients or under another
	// name.
	Unsound
)

// Try says whether a key's owner is an adopter that may still give it back.
type Try uint8

// What a server knows of a try.
const (
	TryUnknown Try = iota // it refuses the key that records tries
	TryNone
	TryOpen
)
