package protocol

// The numbers with which the script answers acquires and renewals. An acquire that is granted with a higher fence than it proposed is
// answered with that fence.
const (
	ReplyDamaged    = -3 // acquires: a fence counter is damaged, or used up
	ReplyNoVote     = -2
	ReplyLate       = -1
	ReplyNotOurs    = 0 // renewals; also why Unlock missed its token
	ReplyGranted    = 1
	ReplyRefilled   = 2 // renewals
	ReplyNoVoteOurs = 3 // renewals
	ReplyRevoked    = 4 // renewals; also why Unlock missed its token
)

// The numbers with which it answers releases. After either, no key holds the token.
const (
	ReplyReleased = 0
	ReplyNoQueues = -1 // the server refuses queues or messages
)

// The last element of Adopt's denial.
const (
	ReplyTryNone = 0
	ReplyTryOpen = 1
)

// What PTTL answers instead of milliseconds.
const (
	TTLForever = -1
	TTLMissing = -2
)

// MaxMicros is the latest time that a server may claim. Lua's numbers and the scores of sorted sets are exact up to it, and sums with
// durations do not overflow.
const MaxMicros = 9_000_000_000_000_000
