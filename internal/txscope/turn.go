package txscope

import (
	"context"
	"time"
)

// Turn is the ctx that Do gives its function if the lock has a follower, or was one. A follower is
// a call of the same pool that makes its acquire while the holder still works.
//
// A type assertion tells a *Turn from every ctx that is derived from it. So it proves that the ctx
// has no values but those of Do's caller, and the lock. A reentrant Do gets a Turn, too, although
// its caller is not the one that has waited for the lock.
type Turn struct {
	context.Context
	Next *Follower // nil if no call follows this lock
}

// Follower is the call that will probably get some of a lock's resources next. It is read-only.
type Follower struct {
	Ctx       context.Context // the caller's
	Resources []string
	Token     string // the owner token that its lock will have
	TTL       time.Duration
	Gate      Gate
}

// Gate is where a follower waits for the holder's Unlock. Once its acquire is decided, it waits
// for 200 ms at most.
type Gate interface {
	// AwaitFence waits until the follower's acquire is decided, and returns its fencing token; 0 if
	// the acquire has failed.
	AwaitFence() uint64
	// Done is closed when the holder has passed its keys on, or never will.
	Done() <-chan struct{}
	// IsDismissed returns whether the holder will not pass its keys on. Even if it does, the
	// follower's call may fail.
	IsDismissed() bool
}
