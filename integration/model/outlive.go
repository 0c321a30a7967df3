package main

import (
	"bytes"
	"fmt"
	"slices"
)

// Keys that outlive what their holder believes: a lease above the restart guard, and a minimum
// hold. There are three promises. Nobody else owns the lock before its holder's deadline. A hold
// that a majority has stored keeps others out unless one of these nodes restarts. And the string of
// a handoff works once.
//
// A long key never expires here. Each request may come at any time or never. A node restarts empty,
// or with the key that it last got from the holder, whatever has happened to that key since.

// outliveRules are the story of a model, and the rules of the protocol that it breaks.
type outliveRules struct {
	story outliveStory

	trustsExpiry bool // a confirmation counts for as long as the key lasts
	shortMarks   bool // a revocation cuts the key to less than a guard
	lateShortens bool // a renewal from before Unlock sets the TTL
	silenceEnds  bool // a hold is released at the lock's deadline
	keepsExpiry  bool // a handoff leaves the expiry as it is
}

type outliveStory uint8

const (
	outliveLease outliveStory = iota
	outliveHold
	outliveHandoff
)

const (
	outliveNodes    = 3
	outliveMajority = 2
	outliveTTL      = 2 // and the guard
	outliveLong     = 9 // does not count down
)

type outliveValue uint8

const (
	outliveFree outliveValue = iota
	outliveToken
	outliveString // the token of a handoff
	outliveMark
)

type outliveKey struct {
	value outliveValue
	left  uint8
}

type outliveNode struct {
	key, saved outliveKey
	vote       uint8 // for how long the holder counts on this node
	guard      uint8 // ticks until it votes again
	stored     uint8 // 1: it has confirmed the hold, and not restarted since
}

type outliveState struct {
	node     [outliveNodes]outliveNode
	workOver bool
	adopted  uint8
}

func (outliveRules) initial() []outliveState {
	var s outliveState
	for i := range s.node {
		s.node[i] = outliveNode{key: outliveKey{outliveToken, outliveTTL}, vote: outliveTTL}
	}
	return []outliveState{s}
}

// canonical returns one state for all that differ only in the numbers of the nodes.
func (outliveRules) canonical(s outliveState) outliveState {
	fields := func(n outliveNode) []byte {
		return []byte{byte(n.key.value), n.key.left, byte(n.saved.value), n.saved.left, n.vote, n.guard, n.stored}
	}
	slices.SortFunc(s.node[:], func(a, b outliveNode) int { return bytes.Compare(fields(a), fields(b)) })
	return s
}

func (s outliveState) majority(is func(outliveNode) bool) bool {
	n := 0
	for _, at := range s.node {
		if is(at) {
			n++
		}
	}
	return n >= outliveMajority
}

func (s outliveState) confirmed() bool {
	return s.majority(func(n outliveNode) bool { return n.vote > 0 })
}

func (n outliveNode) votesWith(v outliveValue) bool { return n.guard == 0 && n.key.value == v }

func (outliveRules) wrong(s outliveState) string {
	free := s.majority(func(n outliveNode) bool { return n.votesWith(outliveFree) })
	switch {
	case free && !s.workOver && s.confirmed():
		return "two owners"
	case free && s.majority(func(n outliveNode) bool { return n.stored > 0 }):
		return "the job runs again within its hold"
	case s.adopted > 1:
		return "two processes got the lock from one string"
	}
	return ""
}

func (r outliveRules) next(s outliveState, step func(string, outliveState)) {
	if !s.workOver && !s.confirmed() {
		return // the lock is lost for good
	}
	step("a tick", s.tick())
	if to := s; !s.workOver && r.story != outliveLease {
		to.workOver = true
		step("the work is over", to)
	}
	if to := s; s.majority(func(n outliveNode) bool { return n.votesWith(outliveString) }) {
		to.adopted++
		for i, n := range s.node {
			if n.votesWith(outliveString) {
				to.node[i].key = outliveKey{}
			}
		}
		step("the string is adopted, and unlocked", to)
	}
	for i, n := range s.node {
		r.nextOfNode(s, n, func(what string, changed outliveNode) {
			to := s
			to.node[i] = changed
			step(fmt.Sprintf("n%d %s", i, what), to)
		})
	}
}

func (r outliveRules) nextOfNode(s outliveState, n outliveNode, step func(string, outliveNode)) {
	step("restarts empty", outliveNode{vote: n.vote, guard: outliveTTL})
	step("restarts with old data", outliveNode{key: n.saved, saved: n.saved, vote: n.vote, guard: outliveTTL})
	ours := n.key.value == outliveToken
	if !ours && n.key.value != outliveFree {
		return
	}
	switch {
	case !s.workOver && r.story == outliveHold:
		step("gets a renewal", r.renew(n, outliveTTL))
	case !s.workOver:
		step("gets a renewal", r.renew(n, outliveLong))
		if ours && r.story == outliveLease {
			if n.key = (outliveKey{outliveMark, outliveTTL}); r.shortMarks {
				n.key.left--
			}
			step("is revoked", n)
		}
	case r.story == outliveHold:
		r.hold(s, n, step)
	case ours && n.guard == 0 && s.adopted == 0:
		if !r.keepsExpiry {
			n.key.left = outliveTTL
		}
		step("gets the handoff", n.set(outliveString, n.key.left))
	}
}

// hold does what can happen to a node after Unlock.
func (r outliveRules) hold(s outliveState, n outliveNode, step func(string, outliveNode)) {
	held := r.renew(n, outliveLong)
	held.stored = 1
	step("gets the hold", held)
	left := max(outliveTTL, n.key.left)
	if r.lateShortens {
		left = outliveTTL
	}
	step("gets a renewal from before Unlock", n.set(outliveToken, left))
	if r.silenceEnds && !s.confirmed() {
		n.key = outliveKey{}
		step("gets a release", n)
	}
}

func (r outliveRules) renew(n outliveNode, expiry uint8) outliveNode {
	if n.votesWith(outliveToken) {
		if n.vote = outliveTTL; r.trustsExpiry {
			n.vote = expiry
		}
	}
	return n.set(outliveToken, expiry)
}

func (n outliveNode) set(v outliveValue, expiry uint8) outliveNode {
	n.key = outliveKey{v, expiry}
	n.saved = n.key
	return n
}

func (s outliveState) tick() outliveState {
	for i := range s.node {
		n := &s.node[i]
		for _, left := range []*uint8{&n.vote, &n.guard, &n.key.left, &n.saved.left} {
			if *left > 0 && *left != outliveLong {
				*left--
			}
		}
		for _, k := range []*outliveKey{&n.key, &n.saved} {
			if k.left == 0 {
				k.value = outliveFree
			}
		}
	}
	return s
}

func outliveRuns() []run {
	of := func(name string, convicted bool, says string, r outliveRules) run {
		return run{"outlive/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
	}
	return []run{
		of("lease", false, "a lease above the guard, with restarts, old data and revocation", outliveRules{}),
		of("lease/trusts-expiry", true, "the holder trusts the keys for as long as they last", outliveRules{trustsExpiry: true}),
		of("lease/short-marks", true, "a revocation frees the keys in less than a guard", outliveRules{shortMarks: true}),
		of("hold", false, "a minimum hold, with renewals that come after Unlock", outliveRules{story: outliveHold}),
		of("hold/late-renewal", true, "a late renewal shortens the keys", outliveRules{story: outliveHold, lateShortens: true}),
		of("hold/deadline", true, "silent nodes end a hold as they end a lock", outliveRules{story: outliveHold, silenceEnds: true}),
		of("handoff", false, "a long lease is handed off, and old data comes back", outliveRules{story: outliveHandoff}),
		of("handoff/long", true, "the handoff keeps the long expiry", outliveRules{story: outliveHandoff, keepsExpiry: true}),
	}
}
