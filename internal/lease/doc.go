// Package lease is the state machine of one lock. It has its name from the literature, where every lock that expires is a lease. In the
// code, that word means only a lock with WithLease.
//
// An [Acquisition] is one owner token and what the nodes have said about it. A [Round] is one question to all nodes. A [Handle] is one
// caller's share of an acquisition; reentrant calls and readers give one several.
//
//	asking --(K grants, validity left)--> held --(last Unlock, deadline)----------------------------> dead
//	   |                                    \--(revoked, taken)--> draining --(last Unlock, deadline)--> dead
//	   \--(anything else)------------------------------------------------------------------------------> dead
//
// # How it is driven
//
// The package does no I/O, starts no goroutine and sets no timer. Package redlock feeds it answers and time, and a method that leaves it
// something to do returns [Effects]. Each operation is a round with a beginning and an end:
//
//	           makes the round                            ends it after its verdict
//	acquire    Acquire, then perhaps Round.SettleFence    Round.Take
//	renewal    Acquisition.Renewal, or Attend             Round.FinishRenewal
//	release    Acquisition.Release                        Round.FinishRelease
//
// In between, the transport calls [Round.Sending] and [Round.Answered] for each node. Only [Acquisition.CheckDeadline] ends a lock at its
// deadline, so package redlock calls it before anything that depends on whether the lock is held.
//
// # When a lock is owned
//
// [Round.Take] decides that: K of the N nodes have granted it (tally.go), K carry its fencing token (fence.go), and validity is left after
// the last answer. Validity is the TTL less the drift allowance, and counts from the moment before the first request left.
//
// # When a lock is lost
//
// There are two ways, and loss.go has both.
//
// Its deadline passes. The deadline is one validity after the latest moment for which a majority has confirmed the keys (proof.go). A failed
// renewal is therefore no loss: it is repeated until the deadline. The reason is [Silence], unless [LeaseOver] or [MaxHold] has set an earlier
// end. A deadline that has passed never moves again.
//
// Or, before the deadline, so many voting nodes answer one round without our token that no majority can have it. The reason is [Taken], or
// [Revoked] if an operator's marks still keep rivals out. That round is a renewal, the release of Unlock, or a handoff. A node that is silent or
// has no vote is no evidence against the lock. A restarted node that waits for its vote may still confirm a renewal (bridge.go); once another
// node shows a revocation, it counts as revoked, too.
//
// A loss ends all handles and their contexts. If it comes before the deadline, the lock drains: it is not renewed, but its remaining keys
// stay until the last Unlock or the deadline, so that the work can stop first. A grace is no loss: it ends only the contexts, ahead of the
// deadline.
//
// Some keys outlast the deadline. If the duration of WithLease exceeds the restart guard, a loss by [Silence] drains until the last Unlock or
// the end of that duration. At a deadline within WithOnce, or at [MaxHold] within a minimum hold, only the work is lost, and the lock stays
// held for its hold (hold.go). The last Unlock within a minimum hold leaves it held, too.
//
// # Concurrency
//
// One mutex guards an acquisition with its rounds and handles. Exported methods take it unless they return what is read-only, and unexported ones
// need it. The clock is read under it: otherwise a goroutine with an old reading could renew a lock that another has already found expired.
// So [Env] is called with the mutex held, and must not call back.
package lease
