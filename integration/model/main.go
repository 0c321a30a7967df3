// Command model checks the protocols of the lock. For small numbers of nodes and clients it walks
// through every order in which their steps can happen.
//
// Some runs must hold. Others break a rule of the protocol on purpose, and must be convicted: a
// checker that finds nothing wrong proves something only if it also finds the known faults.
//
//	go run ./model                       all runs, in the directory integration
//	go run ./model -run '^fence' -trace  some of them, with the trace of each conviction
//	go run ./model -states 100000000     as far as memory allows
//
// # Models
//
// Each model's file lists its rules. These are their scopes:
//
//   - Voting: one replicated node, two clients; restarts, failovers, flushes, clock steps, init.
//     One node suffices, because any two quorums share one. Search: exhaustive, 623 000 states.
//   - Keyspace founding: pools of one and three nodes, init, two restarts. Search: exhaustive.
//   - Stamps: short-lived clients, a wrong clock, old data. Search: exhaustive, 716 000 states.
//   - A stock master: the only node, without min-replicas-to-write; a partition, and pools that come
//     and go. Further runs show its limits. Search: exhaustive.
//   - Bridging: 1 and 3 nodes; restarts, stale masters, readers, clock faults, revocation. Search:
//     exhaustive.
//   - Long keys: a lease, a minimum hold and a handoff on 3 nodes. Search: exhaustive.
//   - Cluster: one slot, 2 to 5 masters: partitions, freezes, TAKEOVER, bridging; finished and
//     abandoned migrations; one vote beside three; two halves with any promotions, 2 to 6 shards.
//     Search: exhaustive.
//   - Roster: two lists of 3 or 5 nodes; up to two empty restarts, bridging, founding, a lost
//     majority; no clocks, names, or damaged or foreign rosters. Further runs show its limits.
//     Search: exhaustive for 2 to 4 claims; with 5 nodes, only for some quorums of the holder.
//   - Names: a server that answers under two names. Search: exhaustive.
//   - Ownership and time: 1 and 3 nodes, two clients; restarts, failovers, lost keys, drift,
//     waiters. Search: 2.8 million states; bounded for 5 nodes, and for unlimited failovers on 3.
//   - Fencing: 3 to 5 nodes, two or three owners; duplicate requests, lost counters. Search: 8.7
//     million states.
//   - Read-write lock and its queue: three readers and a writer on one node. Search: exhaustive,
//     2 000 states each.
//   - Handoff: three adopters; late and lost requests, old data. Search: bounded.
//   - Revocation: an operator against a holder. Search: exhaustive, 106 000 states.
//   - Gate: a holder, two followers and a rival on one node; lost, late and repeated requests,
//     restarts, old data, revocation, lock delays. Search: exhaustive, 147 000 states.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"time"
)

// run is one question put to the checker, with the answer we expect.
type run struct {
	name      string                 // what -run matches; begins with the model's name
	says      string                 // the claim, in one line
	convicted bool                   // a promise is expected to break
	do        func(limit int) result // limit bounds the states kept
}

// runs returns all runs, in the order in which they are printed.
func runs() []run {
	return slices.Concat(fenceRuns(), aloneRuns(), timeRuns(), markerRuns(), foundingRuns(), stampRuns(), followingRuns(),
		sharedRuns(), queueRuns(), handoverRuns(), revokeRuns(), outliveRuns(), bridgeRuns(), namesRuns(),
		clusterRuns(), migrationRuns(), slotsRuns(), rosterRuns(), gateRuns())
}

func main() {
	states := flag.Int("states", 1_000_000, "most states kept in one run")
	pattern := flag.String("run", "", "only runs whose name matches this expression")
	traces := flag.Bool("trace", false, "print the shortest trace of each conviction")
	flag.Parse()
	only, err := regexp.Compile(*pattern)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if surprises := walk(os.Stdout, runs(), only, *states, *traces); surprises > 0 {
		os.Exit(1)
	}
	fmt.Printf("RESULT: Each model holds, and fails without each of its rules. A search keeps up to %d states.\n", *states)
}

// walk does the runs whose names match only, and prints a line for each. It returns how many ended
// otherwise than expected.
func walk(w io.Writer, all []run, only *regexp.Regexp, limit int, traces bool) (surprises int) {
	for _, r := range all {
		if !only.MatchString(r.name) {
			continue
		}
		got := r.do(limit)
		verdict := "as expected"
		if !r.expected(got) {
			verdict = "NOT as expected"
			surprises++
		}
		fmt.Fprintf(w, "%-34s %9d states %3d deep  %-9s %8s  %-9s %s: %s\n", r.name, got.states, got.depth,
			got.extent(), got.took.Round(10*time.Millisecond), got.verdict(), verdict, r.says)
		if traces || !r.expected(got) {
			for _, step := range got.trace {
				fmt.Fprintln(w, "    "+step)
			}
			if got.wrong != "" {
				fmt.Fprintln(w, "    so: "+got.wrong)
			}
		}
	}
	return surprises
}

func (r run) expected(got result) bool { return r.convicted == (got.wrong != "") }

func (r result) verdict() string {
	if r.wrong != "" {
		return "convicted"
	}
	return "holds"
}

// extent returns how much of the model was explored: all of it, up to the limit, or up to the first
// broken promise.
func (r result) extent() string {
	switch {
	case r.wrong != "":
		return "stopped"
	case r.complete:
		return "complete"
	}
	return "bounded"
}
