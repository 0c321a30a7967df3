package main

import "fmt"

// The fences of a single node (N = 1). No other node can give its counters back. The servers'
// clocks keep the fences in order, because a new run votes no sooner than a guard after the last
// lock of the old run. This is not enough if the counters are ahead of the clocks, because some
// clock was once wrong. Then a fence is the counter plus one, and a replica has missed the last
// fences. So such counters advance by the length of the wait, in the same step that writes the
// nonce of a new run.
//
// The model keeps each counter as its distance ahead of true time. So a tick takes one off it, and
// a counter behind every clock counts as none. A lock adds a microsecond, so there is at most one
// lock in a tick. Old masters behave, and nodes vote, as the marker's model proves.

// aloneRules are the parameters of a model, the faults that may happen in it, and the rules of the
// protocol that it breaks.
type aloneRules struct {
	guard, failover int8
	apart           int8 // a server's clock is right, or ahead by this much
	spoilt          int8 // how far ahead the counters start; aloneNothing: there are none
	empty           bool // a new run may begin without counters

	noSkip       bool // counters never advance
	skipWithVote bool // they advance when the node gets its vote
	// leap means that counters advance by much more than a wait, once they are half a guard ahead.
	leap bool
}

type aloneState struct {
	now, old aloneServer
	serves   int8 // how long the old master still goes on
	copied   int8 // the replica's counters: those of a tick ago
	newest   int8 // the fence of the last lock
	locked   bool // in this tick
	fell     bool // a lock had no higher fence than the one before it
}

type aloneServer struct {
	count int8 // its highest counter
	clock int8
	waits int8 // until it votes
}

const (
	aloneNothing = -1
	aloneLeap    = 24
	aloneMost    = 100 // a node whose counters are this far ahead has no vote
)

func (r aloneRules) initial() []aloneState {
	s := aloneState{now: aloneServer{count: r.spoilt}, copied: r.spoilt, newest: r.spoilt}
	other := s
	other.now.clock = r.apart
	return []aloneState{s, other}
}

func (r aloneRules) wrong(s aloneState) string {
	if s.fell {
		return "a later owner has no higher fence"
	}
	return ""
}

func (r aloneRules) next(s aloneState, step func(string, aloneState)) {
	step("a tick", r.tick(s))
	if to := s; to.lock(&to.now) {
		step(fmt.Sprintf("a lock with fence %d", to.newest), to)
	}
	if to := s; s.serves > 0 && to.lock(&to.old) {
		step(fmt.Sprintf("a lock of the old master with fence %d", to.newest), to)
	}
	if s.copied > aloneMost-aloneLeap {
		return
	}
	for _, clock := range []int8{0, r.apart} {
		to := s
		to.old, to.serves = s.now, r.failover+1 // gone when more than F has passed
		to.now = r.begins(s.copied, clock)
		step(fmt.Sprintf("a replica is promoted, its clock %d ahead", clock), to)
		if r.empty {
			to.now = r.begins(aloneNothing, clock)
			step(fmt.Sprintf("a server without data takes over, its clock %d ahead", clock), to)
		}
	}
}

// begins returns a server at the start of a new run, with its nonce.
func (r aloneRules) begins(count, clock int8) aloneServer {
	at := aloneServer{count, clock, r.guard + r.failover}
	if !r.skipWithVote {
		at = r.skip(at)
	}
	return at
}

// skip returns the server with its counters a wait higher, if they were a guard ahead of its clock
// when they were copied, a tick ago.
func (r aloneRules) skip(at aloneServer) aloneServer {
	switch {
	case r.leap && at.count > at.clock+r.guard/2:
		at.count += aloneLeap
	case !r.noSkip && at.count+1 >= at.clock+r.guard:
		at.count += r.guard + r.failover
	}
	return at
}

// lock gives a lock its fence, if the server votes.
func (s *aloneState) lock(at *aloneServer) bool {
	if at.waits > 0 || s.locked {
		return false
	}
	at.count = max(at.clock, at.count+1)
	s.fell = at.count <= s.newest
	s.newest, s.locked = at.count, true
	return true
}

func (r aloneRules) tick(s aloneState) aloneState {
	s.copied, s.newest = later(s.now.count), later(s.newest)
	s.now, s.old, s.serves = r.waited(s.now), r.waited(s.old), max(s.serves-1, 0)
	if s.serves == 0 {
		s.old = aloneServer{}
	}
	s.locked = false
	return s
}

// waited returns the server a tick later.
func (r aloneRules) waited(at aloneServer) aloneServer {
	at.count = later(at.count)
	if at.waits == 1 && r.skipWithVote {
		at = r.skip(at)
	}
	at.waits = max(at.waits-1, 0)
	return at
}

// later returns how far a counter is ahead of true time a tick later.
func later(count int8) int8 { return max(count-1, aloneNothing) }
