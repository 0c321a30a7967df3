// Package waiting decides which waiting call asks the nodes for a lock next, and when. It never
// decides who owns the lock: a woken call sends an ordinary acquire, so a mistake here can cost
// time or fairness, but not exclusion.
//
// # Terms
//
//   - A round is one acquire on all nodes, with its answers. It needs the grants of K nodes. To ask
//     is to begin a round.
//   - A queue is on a node. It has the processes that wait for one key, and is the only order
//     between processes (internal/protocol/queue.lua).
//   - A place is a process's position in the queues: the time at which it began to wait, and its
//     name (place.go).
//   - A line is in this process. It has the calls that wait for the same key, of which only the
//     first asks the nodes (line.go). A call that is about to run out of time is late, and lets
//     later ones go first (late.go).
//   - An offer is a released key that a node keeps for the first process of its queue, for 200 ms.
//     The node announces it in a pub/sub message, the wake-up. Others find the key taken meanwhile.
//     A process that does not want the key passes the offer on.
//
// # How a waiter is woken
//
// A call enters its line, and sleeps in [Call.AwaitTurn] unless it is the first and may ask at
// once. A node that denies its acquire puts its place into the key's queue. The first call that has
// to sleep starts a subscription to each node (subscription.go).
//
//	process A                  each node                            process B
//	                           denied: B joins the queue <--------- Lock: acquire
//	Unlock: release ---------> B is the first:
//	                           key = offer to B ------- wake-up --> offers from K nodes:
//	                           key = B's token  <------------------ acquire, at once
//
// Three things can wake the call:
//
//  1. Another process unlocks. [Lines.offered] counts the wake-ups. The Kth makes a round due at
//     once, and fewer do after a short wait (offer.go).
//  2. This process unlocks. No message is needed: [Lines.LockEnded] has the next call's acquire
//     follow the release on each connection, unless it is time to let other processes go first
//     (unlock.go). Usually that call has asked even earlier, as the holder's follower (follow.go).
//  3. Nobody unlocks, or the wake-up is lost. About once a second the poll asks the nodes when the
//     keys expire, and makes a round due for that time (poll.go). A call that gets no wake-ups, or
//     no quorum of answers, asks again after a pause (Call.Refused).
//
// For a call that sleeps, all three end in line.start. It sends the acquire from the goroutine that
// has the news, through [Caller.AskAhead], and only then wakes the call, which counts the answers.
// So no offer waits for that goroutine to be scheduled.
//
// # No waiting call is forgotten
//
//   - A node offers a key only to a process that is subscribed or about to be, and drops one that
//     does not answer. It then probes the other waiters at once, in case they have vanished
//     together.
//   - A process that does not want an offer passes it on.
//   - If a wake-up is lost or the holder dies, the poll finds within about a second that the keys
//     are gone.
//   - A call that backs off for lack of a quorum asks again when the poll finds one.
//   - Nodes may forget their queues. So the first call of a line asks again after a minute, which
//     puts it back into them. It rejoins sooner if a poll finds the key offered to a later place.
//
// # Other kinds of calls
//
// Readers wait in a line of their own, and are admitted together (readers.go). A call with
// WithPolling stays out of the queues (aside.go). Semaphores wait by the rules of package permit,
// and share only the subscriptions (listener.go).
//
// A call for several keys is alone in its line. It usually stands only in the queue of the key that
// was in its way, its blocking key, so that others can use the rest. It stands in the queues of all
// its keys in three cases:
//
//	reserve.go   it is fair                                 for a limited time, as it could deadlock with a holder
//	insist.go    its last round was a split vote            until the rivals' rounds are over
//	barrier.go   its keys are never free at the same time   by a timetable that all processes share
//
// # Concurrency
//
// One mutex, Lines.mu, guards all lines and calls. Methods of line always need it. Other unexported
// methods say so if they do.
package waiting
