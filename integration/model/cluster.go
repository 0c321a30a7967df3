package main

import (
	"cmp"
	"fmt"
	"slices"
)

// The cluster model has one hash slot, the two servers that claim it, and the other masters of the
// cluster as witnesses. As in marker.go, the promise is that a rival never gets the slot's vote
// while a lock that has this vote may live. With n masters, the rules are:
//
//  1. A server counts for F after the start of a census in which floor(n/2) witnesses named it as
//     the slot's master.
//  2. A server without a vote gets a nonce, and bridges renewals, only after ceil(n/2) witnesses
//     have named it. There are n-1 witnesses, so too few are left to name its predecessor.
//  3. The witnesses are the masters that the server itself lists.
//
// It is assumed that both servers list the same witnesses, and that a witness gives up a claim only
// for one with a higher epoch. It may hear a claim at any time or never, and neither server hears
// of the other. That covers elections, TAKEOVER, partitions and freezes. The witnesses stay the
// same because a replaced master is assumed to be stopped, or to hear of its successor, before
// another shard fails over.
//
// It is also assumed that the old master does not win the slot back by raising its epoch. That
// would take the epoch as part of the run, which costs a vote whenever a master imports any slot.
// To void the marker when the server's time runs out does not help.
//
// A server's own pong-recv is no evidence: a pong may have waited in a socket, gossip raises the
// time too, and the UPDATE that deposes the server follows the pong on another link.
//
// Clients have no state here. Some client may have asked each witness at the last moment, and each
// may use the stamp of the one that wrote the nonce. None need be there when a server's time runs
// out.

// clusterModel is a setting, the faults that can happen in it, and the rule that is broken.
type clusterModel struct {
	masters  int
	guard    int8
	failover int8 // F
	restarts bool
	flaw     clusterFlaw
}

type clusterFlaw int8

const (
	clusterSound     clusterFlaw = iota
	clusterNoCensus              // a server counts while it serves the slot
	clusterOneCensus             // a census counts for as long as the connection lasts
	// With clusterByPongs, F is counted from the server's pong-recv after the first census.
	clusterByPongs
	clusterFewWitnesses // one witness fewer lets a server count
	clusterAnyWitness   // a replaced master of another shard is a witness
	clusterWaitsAtOnce  // the wait begins before any witness has named the server
	clusterWaitsEarly   // floor(n/2) witnesses begin the wait
	clusterBridgesEarly // floor(n/2) witnesses let it bridge
	// clusterWinsBack is an assumption: the old master raises its epoch, by BUMPEPOCH, an import or
	// a collision.
	clusterWinsBack
	// clusterVoidsOnLapse is the same, but the marker is voided as soon as the server's time runs
	// out.
	clusterVoidsOnLapse
	clusterForgets // an assumption: a witness returns to a claim of a lower epoch
	clusterAlone   // an assumption: there is no witness
)

// clusterClaim is a server's claim to the slot. A later constant has a higher epoch, but may be
// made earlier.
type clusterClaim int8

const (
	clusterFirst    clusterClaim = iota // by the old master
	clusterPromoted                     // by its replica
	clusterRaised                       // by the old master again
	clusterClaims
)

func (c clusterClaim) String() string {
	return [...]string{"the old master", "the new master", "the old master's new epoch"}[c]
}

type clusterState struct {
	made    [clusterClaims]bool
	server  [2]clusterServer // the old master, and its replica
	witness [4]clusterWitness
	lock    int8 // ticks left
}

type clusterServer struct {
	marker slotMarker
	run    clusterClaim // which the marker names
	key    int8         // ticks left of the lock's key
}

// slotMarker is a marker with the wait of its nonce.
type slotMarker struct {
	kind int8 // markerMissing, markerWaits or markerSteady
	wait int8 // ticks left
}

type clusterWitness struct {
	names clusterClaim
	// By run:
	counts [clusterClaims]int8 // ticks for which its last answer counts
	named  [clusterClaims]bool // it has given such an answer
}

func (s *clusterState) serverOf(c clusterClaim) *clusterServer { return &s.server[c%2] }

func (m clusterModel) initial() []clusterState {
	s := clusterState{made: [clusterClaims]bool{clusterFirst: true}}
	s.server[0].marker.kind = markerSteady
	return []clusterState{m.asked(s)}
}

// canonical returns one state for most that differ only in the numbers of the witnesses.
func (m clusterModel) canonical(s clusterState) clusterState {
	slices.SortFunc(s.witness[:m.masters-1], func(a, b clusterWitness) int {
		return cmp.Or(int(a.names-b.names), slices.Compare(a.counts[:], b.counts[:]))
	})
	return s
}

func (m clusterModel) wrong(s clusterState) string {
	for run := range clusterClaims {
		if s.lock > 0 && m.counts(&s, run) && s.votes(run) && s.serverOf(run).key == 0 {
			return "two owners: a rival gets the vote of " + run.String()
		}
	}
	return ""
}

func (s *clusterState) votes(run clusterClaim) bool {
	at := s.serverOf(run)
	return at.marker.kind == markerSteady && at.run == run
}

// counts returns whether some client uses the replies of this run.
func (m clusterModel) counts(s *clusterState, run clusterClaim) bool {
	need := m.masters / 2
	switch m.flaw {
	case clusterNoCensus:
		need = 0
	case clusterFewWitnesses:
		need--
	case clusterAnyWitness:
		if run == clusterFirst {
			need--
		}
	case clusterOneCensus:
		return m.named(s, run, need)
	}
	return s.made[run] && m.witnesses(s, func(w clusterWitness) bool { return w.counts[run] > 0 }) >= need
}

// named returns whether so many witnesses have named this run at some time.
func (m clusterModel) named(s *clusterState, run clusterClaim, need int) bool {
	return s.made[run] && m.witnesses(s, func(w clusterWitness) bool { return w.named[run] }) >= need
}

func (m clusterModel) witnesses(s *clusterState, are func(clusterWitness) bool) (n int) {
	for _, w := range s.witness[:m.masters-1] {
		if are(w) {
			n++
		}
	}
	return n
}

// asked returns s after a client has asked every witness.
func (m clusterModel) asked(s clusterState) clusterState {
	for i := range m.masters - 1 {
		w := &s.witness[i]
		for run := range clusterClaims {
			if run == w.names%2 && s.made[run] { // the epoch is not part of a run
				w.counts[run], w.named[run] = m.failover+1, true // void when more than F has passed
			}
		}
	}
	return s
}

func (m clusterModel) next(s clusterState, step func(string, clusterState)) {
	when := func(possible bool, what string, change func(*clusterState)) {
		if to := s; possible {
			change(&to)
			step(what, m.asked(to))
		}
	}
	when(true, "a tick", m.tick)
	m.claims(&s, when)
	for run := range clusterClaims {
		if s.made[run] {
			m.requests(&s, run, func(possible bool, what string, change func(*clusterState)) {
				if possible {
					when(true, run.String()+" "+what, change)
				}
			})
		}
	}
}

// clusterStep takes a step if it is possible.
type clusterStep func(possible bool, what string, change func(*clusterState))

// claims takes the steps of the cluster.
func (m clusterModel) claims(s *clusterState, when clusterStep) {
	when(!s.made[clusterPromoted], "the replica is promoted", func(s *clusterState) { s.made[clusterPromoted] = true })
	winsBack := m.flaw == clusterWinsBack || m.flaw == clusterVoidsOnLapse
	when(winsBack && !s.made[clusterRaised], "the old master raises its epoch", func(s *clusterState) { s.made[clusterRaised] = true })
	for i, w := range s.witness[:m.masters-1] {
		for c := range clusterClaims {
			if s.made[c] && (c > w.names || c < w.names && m.flaw == clusterForgets) {
				when(true, fmt.Sprintf("witness %d names %v", i, c), func(s *clusterState) { s.witness[i].names = c })
			}
		}
		when(m.flaw == clusterByPongs && w.counts[clusterFirst] == 0, "the old master wakes, and reads a pong that has waited in its socket",
			func(s *clusterState) { s.witness[i].counts[clusterFirst] = m.failover + 1 })
	}
}

// requests takes the steps of the clients that know a server by this run.
func (m clusterModel) requests(s *clusterState, run clusterClaim, when clusterStep) {
	toWait, toBridge := (m.masters+1)/2, (m.masters+1)/2
	switch m.flaw {
	case clusterWaitsAtOnce:
		toWait = 0
	case clusterWaitsEarly:
		toWait = m.masters / 2
	case clusterBridgesEarly:
		toBridge = m.masters / 2
	case clusterAlone:
		toWait, toBridge = 0, 0
	}
	at, counts := s.serverOf(run), m.counts(s, run)
	marked := at.run == run && at.marker.kind != markerMissing
	confirm := func(s *clusterState) { s.lock, s.serverOf(run).key = m.guard, m.guard }

	when(!marked && m.named(s, run, toWait), "gets a nonce", func(s *clusterState) {
		at := s.serverOf(run)
		at.marker, at.run = slotMarker{markerWaits, m.guard + m.failover}, run
	})
	when(marked && at.marker == slotMarker{kind: markerWaits}, "gets its vote", func(s *clusterState) { s.serverOf(run).marker.kind = markerSteady })
	when(counts && s.votes(run) && (s.lock == 0) == (at.key == 0), "grants or renews the lock", confirm)
	when(counts && !s.votes(run) && s.lock > m.failover && m.named(s, run, toBridge), "bridges a renewal", confirm)
	when(m.restarts, "restarts empty", func(s *clusterState) { *s.serverOf(run) = clusterServer{} })
}

func (m clusterModel) tick(s *clusterState) {
	countDown(&s.lock)
	for i := range s.server {
		countDown(&s.server[i].key, &s.server[i].marker.wait)
	}
	for i := range s.witness {
		for run := range clusterClaims {
			countDown(&s.witness[i].counts[run])
		}
	}
	for run := range clusterRaised {
		if m.flaw == clusterVoidsOnLapse && !m.counts(s, run) {
			s.serverOf(run).marker = slotMarker{}
			for i := range s.witness {
				s.witness[i].named[run] = false
			}
		}
	}
}

func (m clusterModel) run(name string, flaw clusterFlaw, says string) run {
	m.flaw = flaw
	return run{"cluster/" + name, says, flaw != clusterSound, func(limit int) result { return explore(m, limit) }}
}

func clusterRuns() []run {
	failover := func(masters int) clusterModel { return clusterModel{masters: masters, guard: 3, failover: 1} }
	restarts := func(masters int) clusterModel {
		return clusterModel{masters: masters, guard: 3, failover: 1, restarts: true}
	}
	three := failover(3)
	return []run{
		restarts(3).run("safe", clusterSound, "three masters; a promotion that each hears or not, restarts"),
		restarts(2).run("safe/2", clusterSound, "the same with two masters"),
		restarts(4).run("safe/4", clusterSound, "with four"),
		restarts(5).run("safe/5", clusterSound, "with five"),

		three.run("no-census", clusterNoCensus, "a master that is cut off counts"),
		three.run("one-census", clusterOneCensus, "a census counts for as long as the connection lasts"),
		three.run("by-pongs", clusterByPongs, "a frozen master's pong-recv is believed on an old connection"),
		failover(4).run("few-witnesses", clusterFewWitnesses, "half of the masters, with the server itself, let it count"),
		three.run("any-witness", clusterAnyWitness, "a server is a witness by its own word, though its replica took over long ago"),
		three.run("waits-at-once", clusterWaitsAtOnce, "the wait begins at a TAKEOVER on a replica that is cut off"),
		three.run("waits-early", clusterWaitsEarly, "the wait begins at a TAKEOVER that reaches one other master"),
		three.run("bridges-early", clusterBridgesEarly, "such a master bridges renewals"),

		three.run("limit/wins-back", clusterWinsBack, "the old master raises its epoch, and keeps its vote"),
		three.run("limit/voids-on-lapse", clusterVoidsOnLapse, "the same, although clients void the marker when its time runs out"),
		three.run("limit/forgets", clusterForgets, "a witness returns to the old master, or is replaced itself and goes on naming it"),
		failover(1).run("limit/one-shard", clusterAlone, "the only shard has no witness, and no min-replicas-to-write"),
	}
}
