// Package voters decides which nodes of a pool may vote.
//
// A server that lost its data, restarted, failed over or had its clock set may have forgotten a lock. It must not grant that lock to anybody
// else until it has expired. So each server stores a marker that says whether it votes, and that is lost together with the locks:
//
//	marker missing, or of another run --> nonce --(the same nonce for a whole wait)--> vote
//	vote or nonce --(revoked)--> a new nonce
//
// A run is a server's process since its last promotion. A wait is the restart guard + F, where F is how long an old master may go on
// granting locks after its replica was promoted. Every arrow is a compare-and-set, by whichever client gets there first. Each request names
// the marker of a vote in the run that its connection has shown (Voter.Marker), and the script votes only if it finds that marker.
//
// # Why has this node no vote?
//
// Voters.Why gives a pool's reason, and Voters.Judge that for Check. An inspection reads INFO and the marker: on each new connection, after a
// suspicious reply, and otherwise every 10 s, or every second without a vote. Then Voter.decide finds the node unfit, waiting or voting.
// Before that it is unseen, and while it does not answer it is away. The transport then has the cause: a failed dial or login, or a timeout.
//
// A node is unfit until an inspection finds the cause gone:
//
//   - It is a replica, a Sentinel, Garnet, miniredis, a proxy that hides its run or role, a cluster node that was listed as a plain server,
//     or too old for a cluster; or it may evict keys (serverinfo.Parse). An operator has to act, unless its name comes to lead to a master.
//   - It refuses INFO, or a command for its marker, roster, fence counters or migration (rules.read, Voter.markUnfit).
//   - It is the same server as another node (table.duplicates). It redials until its name leads elsewhere.
//   - It may be a replaced master: it refuses writes (Voter.DoubtServer), or it has min-replicas-to-write, and its replicas have confirmed
//     nothing for F (rules.read, Voter.keepReplicaLease). It redials until they do, or its name leads to the successor.
//   - Its hash slot has moved or is migrating, or the cluster is down (readSlot, Voter.Located, Voter.DoubtSlot); or too few other masters have
//     named its master within F (slotMaster.check), which ends with a census in which enough do.
//   - Its marker is damaged, or of a later format (rules.objection). An operator has to delete it.
//   - It belongs to clients with other settings, or another node does while none votes for us (founding.permission). The pool takes a node over
//     once its own majority votes, or a foreign nonce is abandoned. Otherwise an operator has to act.
//   - Our guard is only assumed, and the clients of most nodes have none (owners.unguarded). The user has to choose.
//
// A node is waiting until all of these are over (Voter.restore):
//
//   - Its marker is missing, of another run or of redlock/1 (rules.standingOf). It gets a nonce, which has to stay for a wait, or for the
//     quarantine that is noted with it. Time that earlier processes have stamped counts (waits). Init spares new servers this wait.
//     A small step back of its clock begins this wait, and that for its seat, anew in this pool (waits.measureAnew).
//   - Its vote was revoked, which takes a new nonce: the other nodes have refuted its clock (package clockcheck), it has returned after
//     another master replaced it (failback.go), or its slot was migrating (slot.go).
//   - It has no seat in the roster (seat.seatedAt). Its claim waits for a wait after the other nodes have recorded it. That has no bound while
//     they are out of reach, or while clients with different lists contend for the seat.
//   - No node votes yet, and not all have answered or timed out, too few could vote, or foreign locks may be left (founding.asFounderLocked).
//     In a cluster the first slot has to vote first (founding.firstSlotLocked).
//   - A clock is in doubt, or ours was wrong within the last wait, so the wait cannot be measured (Arbiter.DoubtsOurClock).
//   - It lacks the other nodes' fence counters, which takes a majority in reach (counters.collect).
//
// A voting node's answers do not count in this pool:
//
//   - For a wait after its clock has jumped against ours, unless ours turns out to be wrong, or a new run begins (Voter.Compare). One step
//     back of up to 2 s in each wait is forgiven.
//   - From the moment at which a reply shows a promotion or an eviction from its seat, or its replicas' or the other masters' confirmation
//     runs out (Voter.Proven, Voter.Seat, Voter.StaleMaster). A new confirmation ends that, or the next inspection finds one of the above.
//   - If the request left after the other nodes' confirmation of its seat had run out, and the server then turns out to be evicted or
//     replaced (roster.Lapse); or if its server has answered the same round under another name. Package lease discards these answers.
//
// Though its nodes vote, a pool takes no new lock after its own clock was wrong (Voters.Barred), or while clients with other settings may
// hold locks (Voters.Quarantine). Without a restart guard nothing waits, and no clock is compared. Then a node lacks its vote only if it is
// away, Garnet or a duplicate, refuses writes or its slot, or has the marker of clients with a guard.
//
// # Who owns what
//
// Voters is the pool's view, and Voter takes the steps for one node. Both are made of parts, none of which refers back to them. All may read
// rules, which never changes. The pool's parts are for any goroutine, and each uses only those above it:
//
//	roster.Table        which server has which seat
//	table               each node's state, as its Voter last published it
//	founding            whose marker each node has; the quarantine
//	Arbiter  which clocks are wrong, including ours; exclusions
//	counters            the fence counters that are collected for waiting nodes
//	successions         which runs were replaced
//	explainer           no state: says whether a node votes, why not, and when it will
//	gate                whether acquires have to wait for the nodes
//	timeReadings        the nodes' times that are collected for stamps
//
// A Voter and its own parts belong to the node's goroutine, and have no mutex:
//
//	schedule            when the next inspection is due
//	marker              the server's marker, and when it may be written again
//	waits               since when the node has waited for its marker and its seat
//	seat                the server's roster, and its claim
//	slotMaster          what the other masters of a cluster say of the server
//	Lease  what its replicas say of it
//	Tracker  the readings of its clock
//	promotion           without a guard: whether a replica has just left
//	reporter            what the operator has been told
//
// # Mutexes
//
//	gate.opening --> table.mu --> the mutex of roster.Table
//
// table.mu also guards the parts that are listed below table. Each of their decisions rests on the states of all nodes, which must not
// change meanwhile. A method whose name ends in Locked needs table.mu; all others take it themselves if they need it.
//
// No mutex is held while a command is sent or Pool is called, with one exception: gate.opening is held during the Pool.Report that announces
// a wait, so that no acquire fails before it. table.mu is held during the callback of Voters.ExpectReconnect.
package voters
