// Package voters decides which nodes of a pool may vote.
//
// Redlock is safe because any two quorums share a node, and that node refuses the second client.
// The argument fails when a node forgets a lock, as after a restart, a failover or a jump of its
// clock, and when two servers answer for one node. This package finds such nodes, keeps them from
// voting until every lock that they may have forgotten has expired, and then gives them their votes
// back.
//
// # Terms
//
//   - A server is a Redis process. A node has one vote on each lock; it is a server, a replicated
//     group's master, or a cluster's hash slot.
//   - A pool is one client. A keyspace is one key prefix on one list of nodes. Its settings are the
//     node count, the quorum, the guard and F.
//   - The guard (WithRestartGuard) is the longest TTL of a lock. F (WithFailover) is how long a
//     replaced master may go on granting locks.
//   - The restart delay is guard + F, plus an allowance for clock drift. A node that is sitting it
//     out is waiting.
//   - A run is the life of a server between two restarts or promotions.
//   - The marker is a value that each server stores beside its locks, and loses together with them.
//     It names the settings and a run, and is either a vote or a nonce: a random value that has to
//     stay for a whole restart delay.
//   - An inspection reads a server's INFO and its marker.
//   - A stamp records when a restart delay began, so that later processes can go on counting.
//   - The witnesses of a server confirm that it has not been replaced: the other nodes, the other
//     masters of its cluster, or its replicas.
//   - A seat is one of the N places in a keyspace of three or more nodes. The roster says which run
//     has each; see package roster.
//
// A marker changes as follows. Every arrow is a compare-and-set, by whichever client gets there
// first:
//
//	marker missing, or of another run --> nonce --(the same nonce for a whole restart delay)--> vote
//	vote or nonce --(invalidated: the server may have lost keys within its run)--> a new nonce
//
// Each lock request carries the vote marker that the pool expects (Voter.Marker), and the script
// grants nothing unless the server has it.
//
// # The ten rules
//
// They are numbered as in docs/safety.md.
//
//	rule                                                          enforced in
//	 1  A quorum of distinct servers that vote grants a lock.     duplicates.go; package lease counts the grants
//	 2  Only a master that evicts no keys votes.                  inspection.go, with package serverinfo
//	 3  Its marker must name its present run and our settings.    marker.go, failover_check.go; settings*.go for other settings
//	 4  A missing or outdated marker begins a restart delay.      delay_steps.go, marker_steps.go; failback*.go for a master that returns
//	 5  A clock fault or a slot's migration begins it anew.       clock_*.go, slot*.go
//	 6  A server counts only for F after witnesses have named it. seat*.go (nodes), slot_master.go (masters), failover_replicas*.go (replicas)
//	 7  A successor's delay begins once its witnesses know of it. seat.go, slot.go
//	 8  If too few nodes vote, those that answer are witnesses.   witness.go in package roster
//	 9  A server gets the fence counters before it votes.         counters*.go
//	10  A waiting server may renew a lock that it has confirmed.  bridging.go; bridge.go in package lease
//
// A file whose name ends in _steps.go has those methods of Voter that carry out its subject. mode.go
// lists what a best-effort pool skips. examine*.go serves Pool.Check.
//
// # Why has this node no vote?
//
// Begin with the reason that the pool gives: it comes from Voters.Why (explainer.go), or for
// Pool.Check from Voters.Judge (examine.go). Most reasons are string constants beside the code that
// decides, so a search for their words finds it. The decision is made in Voter.decide, after each
// inspection: on a new connection, after a suspicious reply, and otherwise every 10 s, or every
// second without a vote. It leaves the node unfit, waiting or voting. Before that the node is
// unseen, and while it does not answer it is away; package node then has the cause.
//
// A node is unfit until an inspection finds the cause gone:
//
//   - "it is a slave, not a master", "it would evict locks", "its INFO shows no run_id" and the
//     like: this kind of server never votes (serverinfo.Parse). An operator has to act, unless the
//     node's name comes to lead to a master.
//   - "may not call INFO", "the library's state cannot be read" or "written", "its stored list of
//     nodes cannot be written", "its fence counters cannot be read": it refuses a command
//     (config.parseInspection, Voter.markUnfit).
//   - "it is the same server as": two names lead to one server (duplicates.go). The node redials
//     until its name leads elsewhere.
//   - "one may have been promoted", "it takes no writes": it may be a replaced master
//     (Voter.probeReplicas, Voter.DoubtServer, config.parseInspection). The node redials until its
//     replicas confirm it, or its name leads to the successor.
//   - "its slot has moved", "its slot is migrating", "the cluster is down" (readSlot,
//     slot_steps.go); or "other masters must confirm", which ends with a census in which enough do
//     (slotMaster.check).
//   - "its marker is damaged", "its clients have another version" (config.whyNotOurs). An operator
//     has to act.
//   - Its marker, or another node's while none votes for us, has other settings
//     (settings_permission.go). The pool takes a node over once its own majority votes, or a
//     foreign nonce is abandoned. Otherwise an operator has to act.
//   - "best-effort clients use this key prefix", on this node or another: the user has named no
//     guard, and has to choose (settings_unguarded.go).
//
// A node is waiting until all of these are over (Voter.advanceToVote):
//
//   - "it is new, or lost its data", "it restarted, failed over or had its clock set": its nonce
//     has to stay for the restart delay, or for a longer quarantine that is noted with it. It got
//     the nonce because its marker was missing or outdated (config.stageOf), or was invalidated for
//     a wrong clock (clock_judge.go), a fail-back (failback.go) or a migration (slot_steps.go).
//     Time that earlier processes have stamped counts (delay.go). A small step back of its clock
//     begins the delay anew in this pool. redlock init spares new servers the delay.
//   - "it replaces another server", "have to confirm it", "two servers contend": its claim to a
//     seat has a delay of its own, which begins when the other nodes have recorded it
//     (seatKeeper.seatedAt). That has no bound while they are out of reach, or while clients with
//     different lists contend for the seat.
//   - "no node votes yet", "no slot votes yet": the first vote of a keyspace has further conditions
//     (settings_permission.go).
//   - "it waits for the others' fence counters", which takes a majority in reach
//     (counterCopier.collect).
//   - "our own clock was wrong during its restart delay", which then begins anew in this pool.
//   - "it is about to vote": its vote is being written, or a clock is being checked
//     (clockJudge.doubtsOurClock).
//
// A voting node's answers do not count in this pool:
//
//   - "its clock went ahead of ours", "its clock fell behind ours": for a restart delay, unless our
//     clock turns out to be the wrong one, or a new run begins (clock_judge.go).
//   - From the moment at which a reply shows a promotion or an eviction from its seat, or its
//     witnesses' confirmation runs out (Voter.PassesMasterCheck, Voter.Seat, Voter.StaleMaster). A
//     new confirmation ends that, or the next inspection finds one of the above.
//   - If the request left after the other nodes' confirmation of its seat had run out, and the
//     server then turns out to be evicted or replaced (roster.Lapse); or if its server has answered
//     the same round under another name. Package lease discards these answers.
//
// "it refuses locks" is only a report, from a trial of package node (Voter.ReportRefusal). Such a
// node is asked, and its answers count.
//
// Though its nodes vote, a pool takes no new lock after "our own clock was wrong" (clock_own.go),
// or while "clients with other settings may hold locks" (settings_quarantine.go). Without a guard
// nothing waits, and no clock is compared. Then a node lacks its vote only if it is away, Garnet or
// a duplicate, refuses writes or its slot, or has the marker of clients with a guard.
//
// # Who owns what
//
// Voters is the pool's side, and Voter takes the steps for one node. Both are made of parts, none
// of which refers back to them. All may read config, which never changes. The pool's parts are for
// any goroutine, and each uses only those above it:
//
//	roster.SeatTable    which server has which seat
//	nodeTable           each node's state, as its Voter last published it
//	settingsCheck       whose marker each node has; the quarantine
//	clockJudge          which clocks are wrong, including ours
//	counterCopier       the fence counters that are collected for waiting nodes
//	failbackDetector    which runs were replaced
//	voteExplainer       no state: says whether a node votes, why not, and when it will
//	Gate                whether acquires have to wait for the nodes
//	timeCollector       the nodes' times that are collected for stamps
//
// A Voter and its own parts belong to the node's goroutine, and have no mutex. seatKeeper and
// promotionWatch share the Voter's inspectionSchedule, and may bring an inspection forward:
//
//	inspectionSchedule  when the next inspection is due
//	serverMarker        the server's marker, and when it may be written again
//	restartDelays       since when the node has waited for its marker and its seat
//	seatKeeper          the server's roster, and its claim
//	slotMaster          what the other masters of a cluster say of the server
//	replicaProber       what its replicas say of it
//	clockTracker        the readings of its clock
//	promotionWatch      without a guard: whether a replica has just left; when to look for it
//	reporter            what the operator has been told
//
// # Mutexes
//
//	Gate.opening --> nodeTable.mu --> the mutex of roster.SeatTable
//
// nodeTable.mu, which comments call table.mu, also guards the pool's parts that are listed below
// nodeTable. Each of their decisions rests on the states of all nodes, which must not change
// meanwhile. A method whose name ends in Locked needs table.mu; all others take it themselves if
// they need it.
//
// No mutex is held while a command is sent or Pool is called, with one exception: Gate.opening is
// held during the Pool.Report that announces a restart delay, so that no acquire fails before it.
// table.mu is held during the callback of Voters.ExpectReconnect.
package voters
