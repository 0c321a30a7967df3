// Package lease is the state machine of one lock. The name is from the literature, where every lock
// that expires is a lease. In the code, "lease" means only a lock with WithLease.
//
// An [Acquisition] is one owner token and what the nodes have said about it. A [Round] is one
// request to all nodes. A [Handle] is one caller's share of an acquisition; reentrant calls and
// readers share a lock through several handles.
//
//	asking --(K grants, validity left)--> held --(last Unlock, deadline)----------------------------> dead
//	   |                                    \--(revoked, taken)--> draining --(last Unlock, deadline)--> dead
//	   \--(anything else)------------------------------------------------------------------------------> dead
//
// Besides the terms of docs/internals/glossary.md, the comments use these:
//
//   - The "work" is what the caller does while it holds the lock.
//   - A handle or a minimum hold "keeps" a lock: the keys are not released meanwhile.
//   - A node is "silent" in a round if it has failed, has timed out, or has no vote.
//   - A renewal "refills" a node if it finds keys missing there and sets them again.
//   - A "revocation mark" is the value that replaces the token when an operator revokes the lock.
//   - A lock is "in transit" between Handoff and Adopt.
//   - A holder "passes" its keys to a follower, or "dismisses" that follower (follow.go).
//
// # How it is driven
//
// The package does no I/O, starts no goroutine and sets no timer. Package redlock feeds it answers
// and time, and carries out the [Effects] that the methods return. Each operation is a round:
//
//	           makes the round                            ends it after its verdict
//	acquire    Acquire, then perhaps Round.SettleFence    Round.Take
//	renewal    Acquisition.Renewal, or Attend             Round.FinishRenewal
//	release    Acquisition.Release                        Round.FinishRelease
//
// In between, the transport calls [Round.Sending] and [Round.Answered] for each node. Only
// [Acquisition.CheckDeadline] ends a lock at its deadline, so package redlock calls it before
// anything that depends on whether the lock is held.
//
// # When a lock is owned
//
// [Round.Take] requires that K of the N nodes have granted the lock (tally.go), that K carry its
// fencing token (fence.go), and that validity is left after the last answer. Validity is the TTL
// less the drift allowance, and counts from just before the first request left.
//
// # When a lock is lost
//
// There are two ways, and loss.go has both.
//
// First, the deadline may pass. The deadline is one validity after the latest moment for which a
// majority has confirmed the keys (proof.go), so a failed renewal is not a loss: it is retried
// until the deadline. The reason is [Silence], unless [LeaseOver] or [MaxHold] has set an earlier
// end. A deadline that has passed never moves again.
//
// Second, before the deadline, so many voting nodes may lack our token in one round that no
// majority can have it. The round may be a renewal, the release of Unlock, or a handoff. The reason
// is [Taken], or [Revoked] if revocation marks still keep rivals out. A silent node is no evidence
// of a loss. A restarted node that waits for its vote may still confirm a renewal (bridge.go), but
// counts as revoked once another node shows a revocation. A follower is lost with the holder whose
// keys it has got.
//
// A loss ends all handles and their contexts. After a loss before the deadline, the lock drains: it
// is not renewed, but its remaining keys stay until the last Unlock or the deadline, so that the
// caller's work can stop first. A grace is not a loss: it cancels only the contexts, ahead of the
// deadline.
//
// Some keys outlast the deadline. A long lease (WithLease above the restart guard) that is lost by
// [Silence] drains until the last Unlock or the end of the lease. At a deadline within WithOnce, or
// at [MaxHold] within a minimum hold, only the handles are lost, and the lock stays held until the
// hold ends (hold.go). The lock also stays held after the last Unlock within a minimum hold.
//
// # Concurrency
//
// Acquisition.mu guards an acquisition, its rounds and its handles. Exported methods take the
// mutex, unless they return read-only data; unexported methods require it to be held. The clock is
// read under the mutex, or a goroutine with an old reading could renew a lock that another has
// already found expired. So [Env] is called with the mutex held, and must not call back.
package lease
