// Package presets has the runs of the harness that CI and the make targets make, and the tests of
// docs/deploy and examples/containers. docs/internals/results.md has their results.
//
// They use short timings. With REDLOCK_TEST_DEFAULTS=1 most of them set no option or flag, and take
// minutes.
//
// # Presets
//
//   - make soak: five nodes, three of them replicated; TTL and guard 1.5 s. Faults: random.
//     Workload: four processes contend for twelve resources, and write to a fenced store.
//   - make rolling: the pods of the manifest, as processes; default timings. Faults: all restart
//     empty in turn, with and without the readiness probe. Workload: 100 held locks, a rival and
//     steady calls.
//   - make ordinary: one server, guarded and with best effort; one replicated node; three servers;
//     a cluster. Default timings. Faults: harmless events. Workload: harness.Everyday, beside
//     redsync.
//   - make fleet: TLS servers; default timings. Faults: stalls, CLIENT KILL, restarts and
//     failovers. Workload: 150 to 1 000 pools of package harness/fleet, and then as many of
//     redsync.
//   - make network: one server and three, in network namespaces; default timings. Faults: nftables
//     and SIGSTOP. Workload: the pools of package harness/network, beside as many of redsync. Up
//     to five servers also pause, or get a broken proxy, under calls whose time is limited. The
//     limit on dials to a paused server allows for overdue renewals, which shorten the back-off.
//
// make rolling also runs the other files of docs/deploy. make acceptance runs scheduled jobs after
// a restart of all servers, and simultaneous calls that split the vote. Both have default timings.
//
// # An ordinary day
//
//	make ordinary
//	ORDINARY=1 go test -v -run OrdinaryDay/cluster -out DIR    # in this package: one site, and keep its history
//
// The sites run side by side. Each gets four rounds of events, and the larger ones then lose
// servers for good. The run ends with a table of what that has cost both libraries, and has three
// checks beside the usual ones:
//
//   - held: no held lock is lost.
//   - votes: no node waits, except after its failover.
//   - calls: a call fails only while a majority refuses writes, or within 250 ms after that. A
//     stall of up to 2 s may fail only the calls whose ctx ends in it. The harness pings each
//     master and measures its own delay, so a stall that a busy machine causes counts like a
//     planned one.
//
// CI plays the first round without the cluster, in a quarter of the time. stalls_test.go aims a
// stall at each kind of call, and majority_test.go requires service beside a dead node from clients
// that name the servers differently.
//
// # Soak test
//
//	make soak DURATION=1h SEED=7 PROVIDER=containers
//
// Most faults leave each client a majority, and a clock changes only while all other nodes are
// healthy. Replicas are cut off before a failover, so that they lack the last writes. Ctrl-C ends
// the faults early, and the run is still checked.
//
// The output directory has summary.html, summary.json and the histories. In this package, "go test
// -v -run TestSoak -judge DIR" checks it again, and "go test -args -h" lists the other flags, such
// as -ttl and -faults.
//
// # Failovers and clusters
//
//	make failover FAILOVERS=11                      # each kind once
//	make cluster FAULTS=100 SEED=2                  # TTL 5 s, F 3 s, cluster-node-timeout 1.5 s
//	REDLOCK_TEST_DEFAULTS=1 make cluster FAULTS=19  # default timings
//
// The workload is harness.Contest, and faults come one at a time. The run ends with a table of each
// kind's worst cost, and has five checks beside the usual ones. F is the pool's WithFailover.
//
//   - masked: with three votes, a fault of one loses no held lock.
//   - brief: such a fault pauses new locks for at most 1 s; 3 s on a cluster or for a new client. A
//     busy machine can fail this check, so make test-servers tries it once more, alone.
//   - deposed: the old master's last write comes within F of the promotion.
//   - resumed: a single node votes again within guard + F + 2 s of being found, and held locks
//     survive a short downtime.
//   - recovered: after the repair, all nodes vote within 3 × (guard + F).
//
// Time in which the test's own process stood still is added to these bounds. CI's short forms allow
// longer pauses, but less than guard + F.
//
// integration/suites/topologies tests every call and command on a cluster with TLS, and each kind
// of Sentinel client.
package presets
