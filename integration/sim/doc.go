// Package sim runs the library against model servers in virtual time, and checks its promises. See
// docs/internals/verification.md.
//
// A seed decides a plan, from which run builds a world: nodes on hosts of their own or in a
// cluster, and clients with their machines, pools and links. Then workers draw calls while the
// nemesis draws faults, or a scenario directs both. Calls go through client.with, which shows each
// step to the checker.
//
//	make sim SCHEDULES=3000 SEED=7    # or DURATION=8h
//	make sim CLASS=operator           # one class or scenario
//	make sim CLASS=cluster            # only on a Redis Cluster
//	make sim SEED=50 TRACE=1          # replay one schedule; TRACE=2 adds script calls
//
// # Schedules
//
// A seed draws 1, 3, 4 or 5 nodes with skewed and drifting clocks, 2 to 4 client machines, network
// delays, and calls that combine every kind of lock with every option. Servers freeze, restart with
// any part of their data, fail over and return errors. Packets are lost, truncated, delayed,
// refused and replayed, also in the middle of a window. Names lead to wrong nodes, and stamps are
// damaged. Clients freeze (often just after reading the clock), suspend and crash. In a third
// of the random schedules, the clocks of every other machine advance in ticks of up to 15.625 ms,
// as on Windows (see internal/testkit/coarse).
//
// The class of a schedule chooses its faults, and may add a requirement to the usual checks:
//
//   - calm: jitter. No lock is lost, no uncontended call fails; fair locks keep their order.
//   - minority: any fault, on a minority of nodes. No lock is lost, no uncontended call fails.
//   - busy: up to 16 000 callers, round trips up to 160 ms. No lock is lost, no uncontended call
//     fails.
//   - clocks: steps and drift on a minority. No lock is lost, except to missing keys.
//   - alone: the only node fails over. No lock acquired before is lost.
//   - rollout, paced: all nodes restart, without or with readiness probes. No lock is lost; if
//     paced, no uncontended call fails.
//   - operator: revocations, deleted keys, Close, mismatched settings. No other lock is lost;
//     Unlock reports these losses.
//   - everyday: all nodes stall for up to 2 s, clocks are set back by up to 2 s, a minority dies;
//     any node timeout, with or without a guard. No lock is lost, and an uncontended call fails
//     only during a stall or just after it.
//   - isolation, amnesia, storm: paused and partitioned clients; mass data loss; everything.
//   - directed: scripted scenarios with default settings.
//
// For every ten schedules, one more runs on a fake Redis Cluster of 3 to 5 shards, with one or
// three votes. It has the same clients, calls and checks, in the classes calm, minority, operator,
// isolation, amnesia and storm, and scenarios of its own. Its masters are also killed, frozen,
// flushed, cut off and taken over, and migrations are finished or abandoned, within the assumptions
// of docs/safety.md. After the last fault, a new process must get a lock.
//
// # Interrupted work
//
// A function under Do, Lead or Lock.Do may end with a write (writes.go). If the write's ctx ends
// first, the function fails: with that ctx's error, a broken connection, a timeout that only the
// text shows, a failed dial, or an error marked by NoPendingWrite. The simulator computes the lock
// delay that the documentation promises for that failure, and the write lands anywhere within it.
// Until then the work counts as an owner, whatever becomes of its process or the nodes. So does
// work under Lock that Close has told to stop, until it returns or its deadline passes. Some work
// fails so soon that its lock delay is shorter than a round trip.
//
// Where every request is answered, a lock's keys must be gone when its call returns, or end with
// its minimum hold or its lock delay (freed.go). When Shutdown returns nil, no function may still
// run, even if its lock is lost.
//
// # Followers
//
// In a third of the random schedules, each client also gets bursts of plain calls with short work
// (hot.go), so that its pool makes followers. Some of that work calls ReserveFence or Handoff, or
// causes a lock delay. Scenarios lose, delay, refuse and replay the passes, restart nodes and stop
// the process at the gate, and revoke the lock before it.
//
// The checks learn from the requests who follows whom (followers.go). A follower is an owner like
// any other, but a key with its predecessor's token covers it, too. While it is an owner, its pool
// may send no release that frees such a key. Where every request is answered, it must end as soon
// as its predecessor's Unlock reports a loss. The report counts the locks that were followers.
//
// # Order
//
// In the class calm, fair calls keep their order even when they are late, that is, in the last
// quarter of their time (order.go). Among one pool's calls for a single write lock, a call that is
// not late is passed neither by a later call nor by a late one. In every class, a call gets no lock
// that the nodes granted, or whose gate opened, only after its ctx had ended.
//
// # Refusals and recovery
//
// Two checks in every schedule look for outages, not for a second owner.
//
// A refusal is true (refusals.go). After ErrHeld, the call's requests must have met another pool's
// token, offer or place in a queue, or its own pool must have had another call or hold for the
// resource. For a semaphore that goes for every permit. The error never names an attempt that its
// own pool has given up. Of simultaneous calls for a free resource, one gets it or one reports a
// failure.
//
// A healthy majority serves (serves.go). After the last fault a minority may die for good, other
// nodes may restart, and the old processes may end. Then each remaining process must get a lock
// within two waits, and so must a new one that names and orders the nodes in its own way. It gets
// 5 s more, because the pauses between dials do not shrink with the short TTLs of most schedules.
//
// # Exemptions
//
// The checks exempt a paused VM's locks until it detects the pause, and a lock whose key an
// operator deleted. They also allow keys that were left by replayed requests, releases that a wrong
// name led elsewhere, failovers, old snapshots, killed processes or a Close that reported them. The
// bounds on waits begin later if a new cluster's first slot fails before a second one votes.
//
// A follower may be lost if an operator has revoked or deleted an earlier lock of its run.
//
// A write is not protected under a read lock, a permit or WithGrace(0), past a lease, after a
// handoff, or after any loss but the end of WithMaxHold. Where renewals may fail, or the pool is
// closed, it lands by the lock's deadline.
//
// A client whose clock ticks owns a lock for as long as its handle says so, and the keys must last
// even if its clock lags by a whole tick at the deadline. It may report a loss until then. Its
// minimum and maximum holds and its WithMaxWait may end a tick early, and its leases two. It may
// lose a lock whose grace begins within three ticks of its renewal. The place of its fair calls is
// less exact by a tick.
//
// The order within a pool is not checked for readers, permits, calls for several resources, polling
// pools, and calls that have reached WithMaxWait.
//
// An empty server to which another node's name has moved may bridge that node's locks. No client
// can tell it from a restart, see docs/internals/rare-cases.md#names-that-move.
//
// A key or a place in a queue that another pool has given up justifies ErrHeld, because no client
// can tell it from a holder's or a waiter's. The key has to go in time, like every leftover. A
// pool's own key justifies ErrHeld only if it is one of those that are allowed to stay: after a
// replay, for example, or on a server whose clock was set back. Of several readers, an error may
// name any. A call that has waited for a semaphore, and has met a rival, may miss a permit that was
// first offered to its pool in the last 200 ms.
//
// No minority dies at the end if the quorum is above a majority, or if the schedule has a server to
// replace another. Nor does one in a cluster, which may stop as a whole. No scenario begins a
// replacement during a partition, which docs/safety.md rules out.
//
// # Replaying a seed
//
// make sim builds with an overlay (see ./exact) that removes the Go runtime's randomness; the first
// build takes a minute or two. A seed then replays exactly, whatever the load and the schedules
// before it, until the library's timing changes. Under plain go test, or a Go version that the
// overlay does not know, the faults repeat but the interleaving may differ. So mutants are killed
// by scenarios, not by random schedules. CI runs make test-sim: every scenario, and about a hundred
// random schedules. A seed that finds a bug is no regression test either: give the fix a direct
// test.
package sim
