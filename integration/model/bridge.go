package main

import (
	"cmp"
	"fmt"
	"slices"
)

// A holder renews its lock while nodes restart, fail over and wait for their votes. A waiting node
// bridges the lock: its renewal counts if more than F is left of that node's own last counted
// confirmation. The promise is that no rival collects a majority before the holder's deadline. The
// rival only acquires, as clients of every release do; once it has a lock, it is this model's
// holder.
//
// Each request may come at any time or never, and may reach the master or a replaced one. Transit
// times are left out, as in revoke.go.

// bridgeModel is a setting, the faults that can happen in it, and the rule that is broken.
type bridgeModel struct {
	nodes    int
	ttl      int8 // also the guard
	failover int8 // F; 0: nodes only restart
	faults   int8 // how many restarts, failovers and clock faults; 0: any number
	with     bridgeFeature
	flaw     bridgeFlaw
}

type bridgeFeature int8

const (
	bridgePlain   bridgeFeature = iota
	bridgeReaders               // the holder is one of several readers
	bridgeRevoked               // an operator revokes the lock
	bridgeClocks                // nodes also lose their votes for their clocks
)

type bridgeFlaw int8

const (
	bridgeSound      bridgeFlaw = iota
	bridgeToTheEnd              // any rest of the confirmation is enough
	bridgeByLock                // the lock's time left is judged, not the node's
	bridgeByAnyReply            // a reply that did not count is a confirmation for the next one
	bridgeByReaders             // a key that other readers hold is enough
	bridgeAnyClock              // a node that is out for its clock counts
	bridgeNoErasure             // a refusal leaves the confirmation
	bridgeUnheard               // an assumption: a node forgets a mark before the holder has met it
)

type bridgeState struct {
	node     [3]bridgeNode
	deadline int8 // ticks until the holder gives up
	faults   int8
	revoked  bool
	promised int8 // ticks until a revoked lock is free, as the operator was told
}

type bridgeNode struct {
	master, old bridgeServer
	oldFor      int8 // ticks for which the replaced master still answers
	confirmed   int8 // ticks left of the holder's last counted confirmation
	replied     int8 // the same for any reply; only for bridgeByAnyReply
	granted     int8 // ticks left of the rival's grant
}

type bridgeServer struct {
	key      revokeKey
	left     int8 // ticks until it expires
	wait     int8 // ticks until the server votes
	shared   bool // other readers hold the key
	badClock bool // until it votes, keys may expire at any time
	heard    bool // the holder has met the mark
}

func (m bridgeModel) majority() int { return m.nodes/2 + 1 }

func (m bridgeModel) initial() (all []bridgeState) {
	s := bridgeState{deadline: m.ttl}
	for i := range m.nodes {
		s.node[i] = bridgeNode{master: bridgeServer{key: revokeToken, left: m.ttl}, confirmed: m.ttl}
		if i+1 >= m.majority() {
			all = append(all, s)
		}
	}
	return all
}

// canonical returns one state for most that differ only in the numbers of the nodes.
func (m bridgeModel) canonical(s bridgeState) bridgeState {
	slices.SortFunc(s.node[:m.nodes], func(a, b bridgeNode) int {
		return int(cmp.Or(a.confirmed-b.confirmed, a.granted-b.granted, a.master.wait-b.master.wait, a.master.left-b.master.left,
			int8(a.master.key-b.master.key), a.oldFor-b.oldFor))
	})
	return s
}

// byMajority returns the highest value that a majority of the nodes reaches.
func (m bridgeModel) byMajority(s *bridgeState, value func(bridgeNode) int8) int8 {
	var values [len(s.node)]int8
	for i, at := range s.node {
		values[i] = value(at)
	}
	slices.Sort(values[:])
	return values[len(values)-m.majority()]
}

func (m bridgeModel) wrong(s bridgeState) string {
	switch {
	case s.deadline > 0 && m.byMajority(&s, func(at bridgeNode) int8 { return at.granted }) > 0:
		return "two owners"
	case s.revoked && s.deadline > s.promised:
		return "the holder has the lock for longer than the operator was told"
	}
	return ""
}

func (m bridgeModel) next(s bridgeState, step func(string, bridgeState)) {
	if s.deadline > 1 { // a lock that has ended breaks no promise
		step("a tick", s.tick())
	}
	for i := range m.nodes {
		name := fmt.Sprintf("n%d ", i)
		change := func(what string, f func(*bridgeState, *bridgeNode)) {
			to := s
			if f(&to, &to.node[i]); to != s {
				step(name+what, to)
			}
		}
		m.requests(s.node[i], change)
		if m.faults == 0 || s.faults < m.faults {
			m.mishaps(s.node[i], change)
		}
		if m.with == bridgeRevoked && !s.revoked {
			change("alone misses a revocation", func(to *bridgeState, _ *bridgeNode) { m.revoke(to, i) })
		}
	}
}

// bridgeChange takes a step that concerns one node.
type bridgeChange func(what string, f func(*bridgeState, *bridgeNode))

func (m bridgeModel) requests(now bridgeNode, change bridgeChange) {
	change("gets a renewal", func(s *bridgeState, at *bridgeNode) { m.renew(s, at, &at.master) })
	change("gets an acquire", func(_ *bridgeState, at *bridgeNode) { m.acquire(at, &at.master) })
	if now.oldFor > 0 {
		change("gets a renewal on its old master", func(s *bridgeState, at *bridgeNode) { m.renew(s, at, &at.old) })
		change("gets an acquire on its old master", func(_ *bridgeState, at *bridgeNode) { m.acquire(at, &at.old) })
	}
	if m.with == bridgeReaders && now.master.key != revokeRival {
		change("gains or loses other readers", func(_ *bridgeState, at *bridgeNode) { at.master.shared = !at.master.shared })
	}
	if now.master.badClock {
		change("expires its key early", func(_ *bridgeState, at *bridgeNode) { at.master.key, at.master.left = revokeFree, 0 })
	}
}

func (m bridgeModel) mishaps(now bridgeNode, change bridgeChange) {
	fault := func(what string, f func(*bridgeNode)) {
		change(what, func(s *bridgeState, at *bridgeNode) {
			f(at)
			at.master.wait, s.faults = m.ttl+m.failover, min(s.faults+1, m.faults)
		})
	}
	fault("restarts with its data", func(*bridgeNode) {})
	if now.master.key != revokeMark || now.master.heard || m.flaw == bridgeUnheard {
		fault("restarts empty", func(at *bridgeNode) { at.master = bridgeServer{} })
	}
	if m.failover > 0 {
		fault("fails over", func(at *bridgeNode) { at.old, at.oldFor = at.master, m.failover })
		fault("fails over to an empty replica", func(at *bridgeNode) { at.old, at.oldFor, at.master = at.master, m.failover, bridgeServer{} })
	}
	if m.with == bridgeClocks {
		fault("is out for its clock", func(at *bridgeNode) { at.master.badClock = true })
	}
}

func (m bridgeModel) acquire(at *bridgeNode, on *bridgeServer) {
	if on.wait == 0 && on.key == revokeFree && !on.shared {
		on.key, on.left, at.granted = revokeRival, m.ttl, m.ttl
	}
}

func (m bridgeModel) renew(s *bridgeState, at *bridgeNode, on *bridgeServer) {
	if on.key == revokeRival || on.key == revokeMark {
		if on.heard = on.key == revokeMark; m.flaw != bridgeNoErasure {
			at.confirmed = 0
		}
		return
	}
	counts := on.key == revokeToken
	if on.wait > 0 {
		counts = m.bridges(s, at, on)
	}
	on.key, on.left, at.confirmed = revokeToken, m.ttl, 0
	if m.flaw == bridgeByAnyReply {
		at.replied = m.ttl
	}
	if counts {
		at.confirmed = m.ttl
		s.deadline = max(s.deadline, m.byMajority(s, func(at bridgeNode) int8 { return at.confirmed }))
	}
}

// bridges returns whether the renewal of a waiting server counts.
func (m bridgeModel) bridges(s *bridgeState, at *bridgeNode, on *bridgeServer) bool {
	switch {
	case on.badClock && m.flaw != bridgeAnyClock:
		return false
	case m.flaw == bridgeToTheEnd:
		return at.confirmed > 0
	case m.flaw == bridgeByLock:
		return s.deadline > m.failover
	case m.flaw == bridgeByReaders && on.shared:
		return true
	}
	return max(at.confirmed, at.replied) > m.failover
}

// revoke marks all nodes but one, if they have the token. revoke.go has the steps of that.
func (m bridgeModel) revoke(s *bridgeState, missed int) {
	to := *s
	for i := range m.nodes {
		if on := &to.node[i].master; i != missed {
			if on.key != revokeToken {
				return
			}
			on.key, to.promised = revokeMark, max(to.promised, on.left)
		}
	}
	for i := range m.nodes {
		if i != missed {
			to.node[i].master.left = to.promised
		}
	}
	to.revoked = true
	*s = to
}

func (s bridgeState) tick() bridgeState {
	countDown(&s.deadline, &s.promised)
	for i := range s.node {
		at := &s.node[i]
		at.master.tick()
		at.old.tick()
		if countDown(&at.oldFor, &at.confirmed, &at.replied, &at.granted); at.oldFor == 0 {
			at.old = bridgeServer{}
		}
	}
	return s
}

func (s *bridgeServer) tick() {
	if countDown(&s.left, &s.wait); s.left == 0 {
		s.key, s.heard = revokeFree, false
	}
	s.badClock = s.badClock && s.wait > 0
}

func countDown(timers ...*int8) {
	for _, t := range timers {
		*t = max(0, *t-1)
	}
}

func (m bridgeModel) run(name string, flaw bridgeFlaw, says string) run {
	m.flaw = flaw
	return run{"bridge/" + name, says, flaw != bridgeSound, func(limit int) result { return explore(m, limit) }}
}

func bridgeRuns() []run {
	restarts := bridgeModel{nodes: 3, ttl: 3}
	failovers := bridgeModel{nodes: 3, ttl: 4, failover: 2, faults: 2}
	single := bridgeModel{nodes: 1, ttl: 6, failover: 3}
	readers := bridgeModel{nodes: 3, ttl: 2, with: bridgeReaders}
	clocks := bridgeModel{nodes: 3, ttl: 2, with: bridgeClocks}
	revoked := bridgeModel{nodes: 3, ttl: 2, with: bridgeRevoked}
	return []run{
		restarts.run("restarts", bridgeSound, "three nodes restart at any time under a held lock"),
		restarts.run("by-lock", bridgeByLock, "the lock's time left is judged, not that of the node's confirmation"),
		restarts.run("by-any-reply", bridgeByAnyReply, "a reply that did not count is a confirmation"),
		failovers.run("failovers", bridgeSound, "two failovers or restarts of three nodes; old masters answer for F"),
		failovers.run("to-the-end", bridgeToTheEnd, "less than F of the confirmation is enough"),
		single.run("single", bridgeSound, "the only node fails over and restarts at any time"),
		readers.run("readers", bridgeSound, "other readers come and go"),
		readers.run("by-readers", bridgeByReaders, "a key that other readers hold needs no confirmation"),
		clocks.run("clocks", bridgeSound, "nodes that are out for their clocks expire keys early"),
		clocks.run("any-clock", bridgeAnyClock, "such nodes count"),
		revoked.run("revoked", bridgeSound, "a lock is revoked, also on waiting nodes"),
		revoked.run("no-erasure", bridgeNoErasure, "a refusal leaves the node's confirmation"),
		revoked.run("unheard", bridgeUnheard, "a known limit: the holder meets no mark before a restart drops it"),
	}
}
