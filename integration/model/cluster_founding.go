package main

// A cluster with one vote and the same cluster with three are the two pools of marker_founding.go:
// they share only the first slot. One shard can be out of reach for long, so a timeout does not let
// the large pool found its keyspace on the other two. A later slot gets a vote only from a pool
// that has seen a vote with its own settings. Nonces need no such proof, so all slots wait side by
// side.

// slotProof is what a pool must have seen of its own settings before a later slot gets a vote.
type slotProof int8

const (
	proofNone slotProof = iota
	proofVote
	proofNonce   // a vote, or a nonce on the first slot
	proofCleared // a vote, or a cleared marker
)

// shows returns whether marker m of node n is such a proof for the large pool.
func (p slotProof) shows(m foundingMarker, n int) bool {
	switch m.kind {
	case foundingVote:
		return p != proofNone && m.pool == largePool
	case foundingNonce:
		return p == proofNonce && m.pool == largePool && n == 0
	}
	return p == proofCleared && m.kind == foundingCleared
}

// slotsState adds what the large pool knows to the state of the founding model.
type slotsState struct {
	foundingState
	proven bool
}

// slotsModel lets the large pool lose the first slot, and holds back the votes that have no proof.
type slotsModel struct {
	rules foundingRules
	proof slotProof
}

func (m slotsModel) initial() []slotsState { return []slotsState{{foundingState: m.rules.start}} }

func (m slotsModel) wrong(s slotsState) string { return m.rules.wrong(s.foundingState) }

func (m slotsModel) next(s slotsState, step func(string, slotsState)) {
	if to := s; !s.cut {
		to.cut, to.pools[largePool].views[0] = true, foundingView{}
		step("large loses node 0", to)
	}
	m.rules.next(s.foundingState, func(what string, after foundingState) {
		to := slotsState{after, s.proven}
		for n, v := range after.pools[largePool].views {
			if n > 0 && v.kind == foundingVote && after.markers[n] != s.markers[n] && !s.proven && m.proof != proofNone {
				return
			}
			to.proven = to.proven || m.proof.shows(v.foundingMarker, n)
		}
		step(what, to)
	})
}

func slotsRuns() []run {
	blank, cleared := foundingMarker{kind: foundingBlank}, foundingMarker{kind: foundingCleared}
	small := foundingMarker{kind: foundingVote, pool: smallPool}
	fresh := foundingState{markers: [...]foundingMarker{blank, blank, blank}}
	initialised := foundingState{markers: [...]foundingMarker{cleared, cleared, cleared}}
	used := foundingState{markers: [...]foundingMarker{small, blank, blank}}
	grown := foundingState{markers: [...]foundingMarker{small, cleared, cleared}}
	flushed := fresh
	flushed.restarts = 1

	one := func(name string, convicted bool, says string, start foundingState, proof slotProof) run {
		m := slotsModel{foundingRules{start: start, partly: start == grown}, proof}
		return run{"cluster/founding/" + name, says, convicted, func(limit int) result { return explore(m, limit) }}
	}
	return []run{
		one("safe", false, "pools with one and three votes start at any time, and the first slot goes out of reach", fresh, proofVote),
		one("safe/init", false, "the same after redlock init", initialised, proofVote),
		one("safe/used", false, "the pool with one vote is there first", used, proofVote),
		one("safe/grown", false, "and redlock init has cleared the later slots", grown, proofVote),
		one("by-timeout", true, "the later slots vote when the first has timed out", used, proofNone),
		one("by-nonce", true, "a nonce on the first slot is a proof", fresh, proofNonce),
		one("by-cleared", true, "a cleared marker is a proof", grown, proofCleared),
		one("limit/erased", true, "the first slot loses its data while it is out of reach", flushed, proofVote),
	}
}
