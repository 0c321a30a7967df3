package main

import (
	"cmp"
	"fmt"
	"slices"
)

// A lock that was handed over, and processes that adopt it. The promise is that only one of them
// ever gets it, also after that one has released it. It holds because a node has the token of the
// string from the beginning or never: nothing that is sent sets it on a node whose key is missing.
//
// A request may arrive at any time, or never. A release is repeated until the request that it takes
// back can no longer arrive.

// handoverRules are the parameters of a model, and the rules of the protocol that it breaks.
type handoverRules struct {
	tries    int   // to adopt the lock, each with a token of its own
	restores uint8 // how often a node may come back with old data

	refills bool // the giver sets missing keys again when it prolongs the lock
	// oldToken means that the string has the token of the lock before, for which a renewal may be
	// under way to each node.
	oldToken   bool
	backSets   bool // who gives the token back does not check that it has the key
	everywhere bool // the giver also prolongs the lock on nodes without a vote
	// overOffers means that the giver also prolongs the lock where the key is offered to a call
	// that waits for it.
	overOffers bool
}

const (
	handoverNodes = 3
	handoverNeed  = 2
	handoverTries = 3 // at most
)

// The value of a key: offered, free, the string's token, or one more than the number of a try.
const (
	handoverOffered int8 = -2
	handoverFree    int8 = -1
	handoverKept    int8 = 0
)

type handoverState struct {
	node     [handoverNodes]handoverNode
	is       [handoverTries]handoverIs
	won      int8 // how many tries have got the lock so far
	restores uint8
}

type handoverNode struct {
	key     int8
	sent    uint8 // tries whose request may still arrive
	granted uint8 // tries that have a grant from here
	undone  uint8 // tries that are over, and may have the key
	late    bool  // a renewal of the lock before may still arrive
	barred  bool  // it came back with old data, and has no vote while they last
}

type handoverIs int8

const (
	handoverIdle   handoverIs = iota
	handoverAsks              // its requests are under way
	handoverFailed            // it gives its keys back
	handoverHas               // it has the lock
	handoverDone              // it has released it
)

func (r handoverRules) initial() []handoverState {
	s := handoverState{restores: r.restores}
	for i := range s.node {
		s.node[i].late = r.oldToken
	}
	return []handoverState{s}
}

// canonical returns one state for all that differ only in the numbers of the nodes.
func (handoverRules) canonical(s handoverState) handoverState {
	slices.SortFunc(s.node[:], func(a, b handoverNode) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.sent, b.sent), cmp.Compare(a.granted, b.granted), cmp.Compare(a.undone, b.undone),
			cmp.Compare(fmt.Sprint(a.late, a.barred), fmt.Sprint(b.late, b.barred)))
	})
	return s
}

func (handoverRules) wrong(s handoverState) string {
	if s.won > 1 {
		return "two processes got the lock from one string"
	}
	return ""
}

func (r handoverRules) next(s handoverState, step func(string, handoverState)) {
	for i, is := range s.is[:r.tries] {
		r.try(s, i, is, fmt.Sprintf("%c", 'A'+i), step)
	}
	for n, at := range s.node {
		name := fmt.Sprintf("n%d", n)
		change := func(what string, f func(at *handoverNode)) {
			to := s
			f(&to.node[n])
			step(name+" "+what, to)
		}
		if at.key == handoverFree && (r.refills || at.late) {
			change("gets a renewal", func(at *handoverNode) { at.key, at.late = handoverKept, false })
		}
		if at.key == handoverFree && r.overOffers {
			change("is offered", func(at *handoverNode) { at.key = handoverOffered })
		}
		if at.key == handoverOffered {
			change("gets a renewal", func(at *handoverNode) { at.key = handoverKept })
		}
		if at.key >= handoverKept && !(at.barred && r.everywhere) {
			change("loses the key", func(at *handoverNode) { at.key, at.barred = handoverFree, false })
		}
		if at.barred && r.everywhere {
			change("votes again", func(at *handoverNode) { at.barred = false })
		}
		if s.restores > 0 {
			to := s
			to.restores--
			to.node[n].key, to.node[n].barred = handoverKept, true
			step(name+" comes back with old data", to)
		}
	}
}

// try does all that can happen to one try.
func (r handoverRules) try(s handoverState, i int, is handoverIs, name string, step func(string, handoverState)) {
	bit, token := uint8(1)<<i, int8(i+1)
	to := s
	switch is {
	case handoverIdle:
		to.is[i] = handoverAsks
		for n := range to.node {
			to.node[n].sent |= bit
		}
		step(name+" asks", to)
	case handoverAsks:
		grants := 0
		for _, at := range s.node {
			grants += int(at.granted >> i & 1)
		}
		if grants >= handoverNeed {
			to.is[i], to.won = handoverHas, s.won+1
			step(name+" has the lock", to)
		}
		to = s
		to.is[i] = handoverFailed
		for n := range to.node {
			to.node[n].undone |= bit
		}
		step(name+" gives up", to)
	case handoverHas:
		to.is[i] = handoverDone
		for n := range to.node {
			to.node[n].undone |= bit
		}
		step(name+" unlocks", to)
	}
	for n, at := range s.node {
		if at.sent&bit != 0 {
			to := s
			to.node[n].sent &^= bit
			if !at.barred && (at.key == handoverKept || at.key == token) {
				to.node[n].key = token
				to.node[n].granted |= bit
			}
			step(fmt.Sprintf("n%d answers %s", n, name), to)
			to.node[n] = at
			to.node[n].sent &^= bit
			step(fmt.Sprintf("n%d never gets the request of %s", n, name), to)
		}
		if at.undone&bit != 0 {
			to := s
			if at.sent&bit == 0 {
				to.node[n].undone &^= bit
			}
			switch {
			case is == handoverFailed && (at.key == token || r.backSets && at.key == handoverFree):
				to.node[n].key = handoverKept
			case is == handoverDone && at.key == token:
				to.node[n].key = handoverFree
			}
			step(fmt.Sprintf("n%d is released by %s", n, name), to)
		}
	}
}

// handoverRun returns a run with changed rules, and with the expected verdict.
func handoverRun(name string, convicted bool, says string, r handoverRules) run {
	return run{"handover/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
}

func handoverRuns() []run {
	return []run{
		handoverRun("safe", false, "three tries to adopt a lock, with requests that come late or never", handoverRules{tries: 3}),
		handoverRun("safe/old-data", false, "the same, and a node comes back with old data", handoverRules{tries: 3, restores: 1}),
		handoverRun("refills", true, "the giver sets missing keys again", handoverRules{tries: 2, refills: true}),
		handoverRun("old-token", true, "the string has the token that the lock had before", handoverRules{tries: 2, oldToken: true}),
		handoverRun("over-offers", true, "the giver overwrites an offer to a call that waits", handoverRules{tries: 2, overOffers: true}),
		handoverRun("back-without-check", true, "who gives the token back does not check that it has the key", handoverRules{tries: 3, backSets: true}),
		handoverRun("without-a-vote", true, "the giver prolongs the lock on nodes without a vote, too", handoverRules{tries: 2, restores: 2, everywhere: true}),
	}
}
