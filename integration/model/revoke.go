package main

import (
	"cmp"
	"fmt"
	"slices"
)

// An operator revokes a lock while its holder renews it and others want it. The command asks each
// node twice: first it puts a mark in the token's place, then it makes all marks last as long as
// the longest. There are two promises. Nobody else owns the lock before its holder's deadline. And
// its holder does not have it for longer than the command has said.
//
// Each request may come at any time or never, so any node may be away from anybody. The holder
// never learns that a node refuses it: it stops at its deadline. What takes time on the way is left
// out, because a vote counts from the moment in which its request leaves, which is earlier than
// here. Left out is also a node that comes back with old data and tells the command an earlier end
// of the key: then the holder may have the lock for longer than the command said.

// revokeRules are the rules of the protocol that a model breaks.
type revokeRules struct {
	deletes  bool // the command deletes the token
	uneven   bool // each mark lasts as long as the key did
	looks    bool // the command first only looks how long the keys last, and then puts the marks
	minority bool // one mark is enough
	trusts   bool // a second run does not make the marks of the first one last longer
	late     bool // nodes that were silent at first count, too
}

const (
	revokeNodes    = 3
	revokeMajority = 2
	revokeTTL      = 2
)

type revokeState struct {
	node    [revokeNodes]revokeNode
	command revokeCommand
	// longest is how long the longest mark lasts, as the nodes have said. After revokeSaid it is
	// the ticks until the lock is free, as the command has said.
	longest int8
}

type revokeNode struct {
	key   revokeKey
	left  int8 // ticks until the token or the mark expires
	vote  int8 // for how long the holder counts on this node
	guard int8 // ticks until it votes again after a restart
	asked int8 // how often it has answered the command
}

type revokeKey int8

const (
	revokeFree revokeKey = iota
	revokeToken
	revokeMark
	revokeRival // another process has it, for as long as it likes
)

type revokeCommand int8

const (
	revokeMarks    revokeCommand = iota // it puts the marks
	revokeProlongs                      // it makes them last longer
	revokeSaid                          // it has said that the lock is revoked
)

func (r revokeRules) initial() []revokeState {
	var s revokeState
	for i := range s.node {
		s.node[i] = revokeNode{key: revokeToken, left: revokeTTL, vote: revokeTTL}
	}
	return []revokeState{s}
}

// canonical returns one state for all that differ only in the numbers of the nodes.
func (revokeRules) canonical(s revokeState) revokeState {
	slices.SortFunc(s.node[:], func(a, b revokeNode) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.left, b.left), cmp.Compare(a.vote, b.vote), cmp.Compare(a.guard, b.guard),
			cmp.Compare(a.asked, b.asked))
	})
	return s
}

// deadline returns for how long the holder has the lock: as long as a majority votes for it.
func (s *revokeState) deadline() int8 {
	var votes [revokeNodes]int8
	for i, at := range s.node {
		votes[i] = at.vote
	}
	slices.Sort(votes[:])
	return votes[revokeNodes-revokeMajority]
}

func (revokeRules) wrong(s revokeState) string {
	rivals := 0
	for _, at := range s.node {
		if at.key == revokeRival {
			rivals++
		}
	}
	switch {
	case s.deadline() > 0 && rivals >= revokeMajority:
		return "two owners"
	case s.command == revokeSaid && s.deadline() > s.longest:
		return "the holder has the lock for longer than the command said"
	}
	return ""
}

func (r revokeRules) next(s revokeState, step func(string, revokeState)) {
	if s.deadline() == 0 {
		return // the lock is lost for good
	}
	step("a tick", s.tick())
	for i, at := range s.node {
		change := func(what string, f func(to *revokeState, at *revokeNode)) {
			to := s
			f(&to, &to.node[i])
			step(fmt.Sprintf("n%d %s", i, what), to)
		}
		switch at.key {
		case revokeToken, revokeFree:
			change("gets a renewal", func(_ *revokeState, at *revokeNode) {
				if at.key == revokeToken && at.guard == 0 {
					at.vote = revokeTTL
				}
				at.key, at.left = revokeToken, revokeTTL
			})
		case revokeRival:
			change("is given back", func(_ *revokeState, at *revokeNode) { at.key = revokeFree })
		}
		if at.key == revokeFree && at.guard == 0 {
			change("is taken by another", func(_ *revokeState, at *revokeNode) { at.key = revokeRival })
		}
		change("restarts", func(_ *revokeState, at *revokeNode) { at.key, at.left, at.guard = revokeFree, 0, revokeTTL })
		if s.command != revokeSaid && (at.key == revokeToken || at.key == revokeMark) {
			change("answers the command", r.answer)
		}
	}
	r.command(s, step)
}

func (s revokeState) tick() revokeState {
	for i := range s.node {
		at := &s.node[i]
		at.vote, at.guard = max(0, at.vote-1), max(0, at.guard-1)
		if at.left = max(0, at.left-1); at.left == 0 && at.key != revokeRival {
			at.key = revokeFree
		}
	}
	if s.command == revokeSaid {
		s.longest = max(0, s.longest-1)
	}
	return s
}

// answer is what a node does that has the token or a mark.
func (r revokeRules) answer(s *revokeState, at *revokeNode) {
	marked := at.key == revokeMark
	switch {
	case s.command == revokeMarks:
		s.longest, at.asked = max(s.longest, at.left), 1
		if !r.looks {
			at.key = revokeMark
		}
		if r.trusts && marked {
			at.asked = 2
		}
	case at.asked == 1 && (marked || r.looks) || r.late && marked:
		at.key, at.asked = revokeMark, 2
		if !r.uneven {
			at.left = max(at.left, s.longest)
		}
	}
	if r.deletes {
		at.key, at.left = revokeFree, 0
	}
}

// command does what the command does by itself. It may die, and be run again.
func (r revokeRules) command(s revokeState, step func(string, revokeState)) {
	done, need := 0, revokeMajority
	for _, at := range s.node {
		if at.asked == 2 {
			done++
		}
	}
	if r.minority {
		need = 1
	}
	to := s
	switch s.command {
	case revokeMarks:
		to.command = revokeProlongs
		step("all are asked again", to)
	case revokeProlongs:
		if done >= need {
			to.command = revokeSaid
			step("the command says that the lock is revoked", to)
		}
		to = s
		to.command, to.longest = revokeMarks, 0
		for i := range to.node {
			to.node[i].asked = 0
		}
		step("the command is run again", to)
	}
}

// revokeRun returns a run with a broken rule, and with the expected verdict.
func revokeRun(name string, convicted bool, says string, r revokeRules) run {
	return run{"revoke/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
}

func revokeRuns() []run {
	return []run{
		revokeRun("safe", false, "a lock is revoked while its holder renews it and others want it", revokeRules{}),
		revokeRun("deletes", true, "the command deletes the token", revokeRules{deletes: true}),
		revokeRun("uneven", true, "each mark lasts as long as the key did", revokeRules{uneven: true}),
		revokeRun("looks-first", true, "the marks last as long as the keys did before the first mark", revokeRules{looks: true}),
		revokeRun("minority", true, "one mark is enough", revokeRules{minority: true}),
		revokeRun("trusts-marks", true, "a second run does not make the marks of the first one last longer", revokeRules{trusts: true}),
		revokeRun("late", true, "nodes that were silent at first count, too", revokeRules{late: true}),
	}
}
