package main

import (
	"fmt"
	"slices"
)

// The founding model has the markers of three nodes, and two pools whose lists disagree: the small
// pool has the first node alone, the large one all three. Their quorums need not share a node, so
// only the markers keep them apart. Each pool acts on what it last read, and every write is a
// compare-and-set. A running pool reads all its nodes in every tick, and replaces what it may
// replace at once.

const (
	smallPool = iota
	largePool
)

const (
	foundingWait  = 2 // ticks for which a nonce is watched, and a lock lasts without a renewal
	foundingNodes = 3
)

type foundingKind uint8

const (
	foundingUnread foundingKind = iota
	foundingBlank
	foundingCleared
	foundingNonce
	foundingVote
)

type foundingMarker struct {
	kind        foundingKind
	pool        uint8 // whose nonce or vote it is
	quarantines bool  // a nonce that replaced a marker under which locks may be held
}

// foundingView is what a pool last read of a node.
type foundingView struct {
	foundingMarker
	age   uint8 // ticks since the pool first saw it
	stale bool  // the node has another marker by now
}

type foundingPool struct {
	running bool
	views   [foundingNodes]foundingView
	barred  uint8 // ticks without a new lock
	lock    uint8 // ticks for which its lock is still valid
}

type foundingState struct {
	markers  [foundingNodes]foundingMarker
	pools    [2]foundingPool
	restarts uint8
	cut      bool // the large pool's requests to the first node time out; see cluster_founding.go
}

type foundingRules struct {
	start  foundingState
	partly bool // init was given only some of the nodes

	// Rules that are left out.
	hasty         bool // a founder does not wait for all nodes
	ignoresVotes  bool // a founder goes on beside a foreign vote
	ignoresNonces bool // a founder votes beside a foreign nonce
	patient       bool // a pool that has votes lets a foreign nonce ripen
	noQuarantine  bool // new locks go on while foreign ones may be held
	uncounted     bool // init does not note how many nodes it was given
}

func (r foundingRules) initial() []foundingState { return []foundingState{r.start} }

func (foundingRules) wrong(s foundingState) string {
	if s.pools[smallPool].lock > 0 && s.pools[largePool].lock > 0 {
		return bothLists
	}
	return ""
}

const bothLists = "pools with different lists both own the lock"

func foundingList(pool uint8) int { return [...]int{smallPool: 1, largePool: foundingNodes}[pool] }

func (r foundingRules) next(s foundingState, step func(string, foundingState)) {
	settled := true
	for p := range uint8(len(s.pools)) {
		name := [...]string{"small", "large"}[p]
		if !s.pools[p].running {
			to := s
			to.pools[p].running = true
			step(name+" starts", to)
			continue
		}
		for n := range foundingList(p) {
			if s.cut && p == largePool && n == 0 {
				continue
			}
			to := s
			if v := s.pools[p].views[n]; v.stale || v.kind == foundingUnread {
				settled = false
				to.read(p, n)
				step(fmt.Sprint(name, " reads node ", n), to)
			} else if m, ok := r.write(s, p, n); ok {
				settled = settled && m.kind == foundingVote
				to.set(n, m)
				to.read(p, n)
				step(fmt.Sprint(name, " writes node ", n), to)
			}
		}
		if to := s; r.mayHold(s, p) {
			to.pools[p].lock = foundingWait
			step(name+" acquires or renews", to)
		}
	}
	for n := range foundingNodes {
		if to := s; s.restarts > 0 {
			to.restarts--
			to.set(n, foundingMarker{kind: foundingBlank})
			step(fmt.Sprint("node ", n, " restarts empty"), to)
		}
	}
	if settled {
		step("tick", s.tick())
	}
}

func (s *foundingState) set(n int, m foundingMarker) {
	s.markers[n] = m
	for p := range s.pools {
		v := &s.pools[p].views[n]
		v.stale = v.kind != foundingUnread
	}
}

func (s *foundingState) read(p uint8, n int) {
	m := s.markers[n]
	s.pools[p].views[n] = foundingView{foundingMarker: m}
	founds := !slices.ContainsFunc(s.pools[p].views[:], func(v foundingView) bool { return v.kind == foundingVote && v.pool == p })
	if p == largePool && (m.quarantines || m.pool == smallPool && (m.kind == foundingVote || m.kind == foundingNonce && founds)) {
		s.pools[p].barred = foundingWait
	}
}

func (s foundingState) tick() foundingState {
	for p := range s.pools {
		pool := &s.pools[p]
		pool.lock, pool.barred = max(pool.lock, 1)-1, max(pool.barred, 1)-1
		for n := range pool.views {
			v := pool.views[n]
			if v.kind >= foundingNonce && v.pool != uint8(p) {
				s.read(uint8(p), n)
			}
			if v.kind == foundingNonce {
				pool.views[n].age = min(v.age+1, foundingWait)
			}
		}
	}
	return s
}

// write returns the marker that pool p writes to node n, if any.
func (r foundingRules) write(s foundingState, p uint8, n int) (foundingMarker, bool) {
	pool := s.pools[p]
	var own, foreign [foundingVote + 1]int
	for _, v := range pool.views[:foundingList(p)] {
		if v.kind >= foundingNonce && v.pool != p {
			foreign[v.kind]++
		} else {
			own[v.kind]++
		}
	}
	if s.cut && p == largePool {
		own[foundingUnread]--
	}
	v, founds := pool.views[n], own[foundingVote] == 0
	nonce, vote := foundingMarker{kind: foundingNonce, pool: p}, foundingMarker{kind: foundingVote, pool: p}
	switch {
	case founds && (own[foundingUnread] > 0 && !r.hasty || foreign[foundingVote] > 0 && !r.ignoresVotes):
		return nonce, false
	case v.kind == foundingVote:
		nonce.quarantines = true
		return nonce, v.pool != p && 2*own[foundingVote] > foundingList(p) && !r.ignoresVotes
	case v.kind == foundingNonce && v.pool != p:
		nonce.quarantines = founds && v.pool == smallPool
		return nonce, (v.age == foundingWait || !founds && !r.patient) && !r.ignoresNonces
	case founds && foreign[foundingNonce] > 0 && !r.ignoresNonces:
		return nonce, false
	case v.kind == foundingBlank:
		return nonce, true
	case founds && !r.hasty && (own[foundingBlank] > 0 || r.isBarred(pool)):
		return vote, false
	case v.kind == foundingCleared:
		return vote, (p == largePool || r.uncounted) && !(r.partly && founds && own[foundingNonce] > 0)
	}
	return vote, v.age == foundingWait
}

func (r foundingRules) isBarred(pool foundingPool) bool { return pool.barred > 0 && !r.noQuarantine }

// mayHold returns whether pool p can acquire or renew its lock. A pool of one node renews while
// that node waits, too.
func (r foundingRules) mayHold(s foundingState, p uint8) bool {
	pool, votes := s.pools[p], 0
	for _, m := range s.markers[:foundingList(p)] {
		if m.kind == foundingVote && m.pool == p {
			votes++
		}
	}
	if 2*votes > foundingList(p) {
		return pool.lock > 0 || !r.isBarred(pool)
	}
	return p == smallPool && pool.lock > 0 && pool.views[0].kind == foundingNonce && pool.views[0].pool == p
}

func foundingRuns() []run {
	from := func(restarts uint8, markers ...foundingMarker) foundingState {
		return foundingState{markers: [foundingNodes]foundingMarker(markers), restarts: restarts}
	}
	blank, cleared := foundingMarker{kind: foundingBlank}, foundingMarker{kind: foundingCleared}
	small, large := foundingMarker{kind: foundingVote, pool: smallPool}, foundingMarker{kind: foundingVote, pool: largePool}
	fresh, initialised, grown := from(2, blank, blank, blank), from(1, cleared, cleared, cleared), from(2, small, cleared, cleared)
	unnoticed := from(0, small, large, large)
	split := unnoticed
	split.pools[largePool].running = true
	split.read(largePool, 0)

	one := func(name string, convicted bool, says string, r foundingRules) run {
		return run{name: "marker/founding/" + name, says: says, convicted: convicted, do: func(limit int) result { return explore(r, limit) }}
	}
	return []run{
		one("safe", false, "pools of one and of three nodes start at any time, and nodes restart", foundingRules{start: fresh}),
		one("safe/init", false, "the same after redlock init", foundingRules{start: initialised}),
		one("safe/grown", false, "two initialised nodes are added to one in use", foundingRules{start: grown, partly: true}),
		one("safe/split", false, "both lists have a quorum; the larger takes its node back", foundingRules{start: split}),

		one("hasty", true, "a founder does not wait for all nodes", foundingRules{start: grown, partly: true, hasty: true}),
		one("beside-a-vote", true, "a foreign vote costs only that node", foundingRules{start: fresh, ignoresVotes: true, noQuarantine: true}),
		one("beside-a-nonce", true, "a foreign nonce costs only that node", foundingRules{start: fresh, ignoresNonces: true}),
		one("patient", true, "a pool that has votes lets a foreign nonce ripen", foundingRules{start: fresh, patient: true}),
		one("no-quarantine", true, "new locks go on while a node is taken back", foundingRules{start: split, noQuarantine: true}),
		one("no-quarantine/nonce", true, "a single node's nonce is taken to keep no lock alive", foundingRules{start: fresh, noQuarantine: true}),
		one("uncounted", true, "init does not note its number of nodes", foundingRules{start: initialised, uncounted: true}),
		one("partial-init", true, "init of some nodes is taken to speak for the others", foundingRules{start: grown}),

		one("limit/erased", true, "an initialised node restarts, serves the small pool, and restarts again before the large one looks",
			foundingRules{start: from(2, cleared, cleared, cleared)}),
		one("limit/unheard", true, "both lists have a quorum, and the dissenting node answers last", foundingRules{start: unnoticed}),
	}
}
