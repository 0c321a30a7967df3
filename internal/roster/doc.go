// Package roster decides which server has which of a keyspace's N seats, so that a server and its
// replacement never both vote.
//
// While an address is being replaced, some clients list the servers A, B, C, and others list A, B,
// D. The majorities A, C and B, D share no server, so both groups could get the same lock. Nothing
// on D shows the danger: to its clients, the empty D looks like C after a restart. The evidence
// therefore has to be on A and B. Every server stores a roster that says who has each seat, and D
// has to take C's seat from it.
//
// This is how rules 6, 7 and 8 of docs/safety.md are enforced where the witnesses are the other
// nodes, which takes at least three nodes. integration/model/roster.go checks the protocol. The
// package sends nothing and is told the time; internal/voters takes the steps.
//
// # Terms
//
//   - A run is the life of a server between two restarts or promotions. Seats belong to runs, so a
//     restarted server has to claim its seat again.
//   - A record says which run has one seat. Of two records of a seat the later one wins, and evicts
//     the run that the earlier one names.
//   - A claim is a record that a pool makes for a server without a seat, and stores on that server
//     first.
//   - The witnesses of a claim are the other nodes that store it.
//   - The term is for how long a reading of the rosters may be relied on: the failover time, F.
//   - The restart delay is the restart guard plus the term. After it, no lock is left that an
//     evicted server has granted.
//
// # The protocol
//
//	claim on D --> copied to A and B --> read there again --> restart delay --> D votes
//	                      |
//	                      +--> C is evicted: within a term, no pool counts it any more
//
// In that picture, D replaces C. These rules make it safe:
//
//   - Rule 6: a server counts only while the latest record of a seat names its run (status.go). A
//     pool reads a node's roster less than a term before each request. If it learns of an eviction
//     late, it discards the server's answers from a term after a majority last showed none
//     (lapse.go).
//   - Rule 7: a server without a seat claims one (claim.go). Its restart delay begins when a
//     majority of the nodes, not counting itself, store the claim (witness.go). Every quorum that
//     includes the evicted server also includes one of these witnesses.
//   - Rule 8: if too few nodes vote, all that answer are the witnesses (witness.go).
//   - A pool copies the latest records to every node, at the latest together with that node's vote
//     (claim.go).
//   - A server that votes takes a vacant seat without a delay, so a keyspace gets its first roster
//     without a pause (claim.go).
//
// roster.go has the stored data, format.go its text, and table.go what a pool makes of the rosters
// of all its nodes. witness_term.go measures the term of rule 6, also for the other kinds of
// witness: a master's replicas, and the other masters of a cluster.
package roster
