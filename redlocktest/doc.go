// Package redlocktest tests programs that use locks. It starts small Redis nodes inside a test,
// breaks them, records what each client did, and checks that no promise was broken. Most tests need
// only nodes for their pool:
//
//	nodes := redlocktest.Start(t, 3)
//	pool, err := redlock.Open(nodes.URLs())
//
// # Nodes
//
// [Start] starts n independent nodes for a test. [New] does the same for a program. Each [Node] is
// an embedded Redis (miniredis) behind a [Proxy]. You can also put a proxy in front of a real
// Redis.
//
// New nodes grant locks at once. After a [Node.Restart], a [Node.FlushAll] or a [Node.Failover], a
// node may have forgotten a lock, so it has no vote for a while, like a real server. For new
// servers of your own, call [Init] or [InitUniversal], and for a miniredis [InitMiniredis]. A mock
// gets its lock from [HeldLock].
//
// To a cluster client, a node is a cluster of one shard.
//
// Keys expire in real time, to the microsecond. TIME returns the same time, also inside scripts.
//
// # Faults
//
//	the server hangs                       Node.Freeze, Node.Thaw
//	it crashes, and comes back             Node.Stop, Node.Restart, Node.RestartWithData, Node.RestartFrom
//	a replica replaces it                  Node.Failover
//	it loses its data                      Node.FlushAll
//	it answers with errors                 Node.Fail
//	its clock jumps or has a wrong rate    Node.StepClock, Node.ClockRate
//	the network is slow                    Node.Delay, Node.Jitter, Node.Trickle
//	the network loses everything           Node.BlackHole, Node.BlackHoleRequests, Node.BlackHoleReplies
//	connections break or are refused       Node.Cut, Node.RefuseNew
//	a firewall forgets connections         Node.HalfOpen
//	replies get lost                       Node.DropReplies, Node.SwallowReplies
//	requests arrive twice                  Node.ReplayRequests
//
// # Recording
//
// A [History] records what happens. Give each client (each pool) its own [Recorder]. Take locks
// through the recorder, and write to your store through [RecordedLock.Write]. The example of
// [History] is a whole program.
//
// The recorder records renewals and losses by itself. Your test must record each fault, as [Fault]
// and [Healed], and the death of a process, as [ClientEnded].
//
// To check another lock library, [History.Add] its [Acquired] records (with their deadlines), and
// its [Releasing] and [Lost] records.
//
// Several processes can open the same file with [OpenHistory]. Their times come from a clock that
// they share. You may kill a process: what it has recorded is in the file. In a test with real
// time, run [Recorder.MeasureDelay] in each process. Without it, a loss that was reported late
// because the machine was busy looks like a bug of the lock.
//
// # Checks
//
// [History.Check] runs all checks. A check that fails returns a [Violation], with the few records
// that show what is wrong.
//
//	check           it proves, for this run                     it does not prove
//	CheckExclusive  no two clients had a valid lock of one      that a paused client does not write
//	                resource at the same time                   after its check: only the store can
//	CheckFences     each owner has a higher fence than all      anything about a store that does
//	                owners before                               not compare fences
//	CheckStore      no write was lost, and none came after      anything but the counter: a store can
//	                one of a later owner                        protect one record and not another
//	CheckHonest     each loss was reported by the deadline,     that your code reacts to it
//	                and had a cause
//	CheckClean      no key is left on the nodes                 anything, unless FindLeftovers was
//	                                                            called before
//
// A history proves only what happened in its run, so your test must make rare faults happen. A lock
// counts from the return of Lock until its end as its client knew it. The data of the servers does
// not matter for that.
//
// # Virtual time
//
// [Start], [HeldLock] and [InitMiniredis] work inside a bubble of testing/synctest. Keys and faults
// then follow its clock. Create both the nodes and the pool in the bubble, and close the pool
// before the bubble ends.
//
// Sockets stop virtual time, so nodes listen in memory there: give [Nodes.Clients] to redlock.New.
// A client of your own needs the Dialer from the options of [Node.Client]. URLs, proxies and nodes
// from outside the bubble use sockets. They log a warning, and the test hangs once it sleeps.
//
// A history needs a clock from [WithClock].
//
// # Limits
//
// A node takes at most 1024 connections. For each connection it keeps at most 1 MiB of requests,
// and then stops reading. It keeps at most 4 MiB of replies, and then cuts the connection, as Redis
// does. A node has one goroutine, and four for each connection. Close ends all of them.
//
// Each command takes about 0.3 ms for every thousand keys on its node. A few thousand keys are
// fine, a hundred thousand are not. A script takes half a millisecond more.
//
// A history in memory needs about 200 bytes for each record. Its checks take six to eight seconds
// for a million records. Each recorded lock has one goroutine until it ends.
//
// An embedded node is not Redis. These differences can matter to a lock, all of them in Lua: a
// number that becomes a string (tostring, ..) keeps all its digits, but Redis keeps 14 and writes
// 1.7e+15; tonumber refuses spaces; error() with a table loses its text; the libraries bit, struct
// and cmsgpack are missing; errors of scripts inside MULTI have other texts. MULTI cannot queue
// INFO. There is no CONFIG, ROLE or DEBUG. So test your locks on real servers, too.
package redlocktest
