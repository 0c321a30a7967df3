package main

import "fmt"

// The key that readers share, on one node. The key is free, or has a writer, or has readers. Then a
// list says who they are. A reader and a writer must never both count on a vote of this node: every
// majority of readers has a node in common with every majority that writes.
//
// Each reader and the writer choose a new TTL every time, so any lease can meet any other. What
// takes time on the way is left out, because a vote counts from the moment in which its request
// leaves, which is earlier than here.

// sharedRules are the parameters of a model, and the rules of the protocol that it breaks.
type sharedRules struct {
	ttl int8 // the longest

	keepsList  bool // who makes the key does not empty the list
	shortJoin  bool // a reader that joins does not keep the key for longer
	shortRenew bool // a renewal sets the key's end to its own
	freesAll   bool // each release frees the key
	keepsGone  bool // after a release the key ends with the reader that has left
}

const sharedReaders = 3

type sharedState struct {
	key  sharedKey
	left int8 // ticks until the key expires
	// list has the ticks until each reader in the list ends; sharedDead: it is over; sharedAbsent:
	// it is not in the list.
	list   [sharedReaders]int8
	vote   [sharedReaders]int8 // for how long each reader counts on this node
	missed [sharedReaders]bool // a writer had the key since the node last answered this reader
	writer int8                // for how long the writer counts on it
	broken string              // the promise that the last step broke
}

type sharedKey int8

const (
	sharedFree sharedKey = iota
	sharedRead
	sharedWritten
)

const (
	sharedDead   = 0
	sharedAbsent = -1
)

func (r sharedRules) initial() []sharedState {
	return []sharedState{{list: [sharedReaders]int8{sharedAbsent, sharedAbsent, sharedAbsent}}}
}

func (r sharedRules) wrong(s sharedState) string {
	for _, left := range s.vote {
		if left > 0 && s.writer > 0 {
			return "a reader and a writer count on the same node"
		}
	}
	return s.broken
}

func (r sharedRules) next(s sharedState, step func(string, sharedState)) {
	step("a tick", s.tick())
	for ttl := int8(1); ttl <= r.ttl; ttl++ {
		for i := range sharedReaders {
			if s.vote[i] == 0 {
				step(fmt.Sprintf("%c reads for %d", 'A'+i, ttl), r.enter(s, i, ttl, true))
			}
			step(fmt.Sprintf("%c renews for %d", 'A'+i, ttl), r.enter(s, i, ttl, false))
		}
		if s.key == sharedFree {
			to := s
			to.key, to.left, to.writer, to.missed = sharedWritten, ttl, ttl, [sharedReaders]bool{true, true, true}
			step(fmt.Sprintf("a writer for %d", ttl), to)
		}
	}
	for i := range sharedReaders {
		if s.key == sharedRead && s.list[i] != sharedAbsent {
			step(fmt.Sprintf("%c leaves", 'A'+i), r.leave(s, i))
		}
	}
	if s.writer > 0 {
		to := s
		to.key, to.left, to.writer = sharedFree, 0, 0
		step("the writer leaves", to)
	}
}

func (s sharedState) tick() sharedState {
	for i := range sharedReaders {
		s.vote[i] = max(0, s.vote[i]-1)
		if s.list[i] != sharedAbsent {
			s.list[i] = max(sharedDead, s.list[i]-1)
		}
	}
	s.writer = max(0, s.writer-1)
	if s.left = max(0, s.left-1); s.left == 0 {
		s.key = sharedFree
	}
	return s
}

// enter is an acquire or a renewal of a reader. A renewal is a vote only if the reader was in the
// list.
func (r sharedRules) enter(s sharedState, i int, ttl int8, acquires bool) sharedState {
	switch s.key {
	case sharedWritten:
		return s
	case sharedFree:
		s.key, s.left = sharedRead, ttl
		if !r.keepsList {
			s.list = r.initial()[0].list
		}
	default:
		if !(r.shortJoin && acquires) {
			s.left = max(s.left, ttl)
		}
		if r.shortRenew && !acquires {
			s.left = ttl
		}
	}
	votes := acquires || s.list[i] != sharedAbsent
	if votes && !acquires && s.missed[i] {
		s.broken = "a node confirms a lock although another owner had the key"
	}
	if s.list[i], s.missed[i] = ttl, false; votes {
		s.vote[i] = ttl
	}
	return s
}

func (r sharedRules) leave(s sharedState, i int) sharedState {
	last := int8(0)
	if r.keepsGone {
		last = s.list[i]
	}
	s.list[i], s.vote[i] = sharedAbsent, 0
	for _, left := range s.list {
		if !r.keepsGone {
			last = max(last, left)
		}
	}
	if s.left = last; last == 0 || r.freesAll {
		s.key, s.left = sharedFree, 0
	}
	return s
}

// sharedRun returns a run with changed rules, and with the expected verdict.
func sharedRun(name string, convicted bool, says string, change func(*sharedRules)) run {
	r := sharedRules{ttl: 4}
	change(&r)
	return run{"shared/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
}

func sharedRuns() []run {
	return []run{
		sharedRun("safe", false, "three readers and a writer, with leases of any length", func(*sharedRules) {}),
		sharedRun("list-kept", true, "who makes the key does not empty the list", func(r *sharedRules) { r.keepsList = true }),
		sharedRun("short-join", true, "a reader that joins does not keep the key for longer", func(r *sharedRules) { r.shortJoin = true }),
		sharedRun("short-renewal", true, "a renewal sets the key's end to its own", func(r *sharedRules) { r.shortRenew = true }),
		sharedRun("frees-all", true, "a release frees the key although others read", func(r *sharedRules) { r.freesAll = true }),
		sharedRun("ends-with-the-gone", true, "after a release the key ends with the reader that has left", func(r *sharedRules) { r.keepsGone = true }),
	}
}
