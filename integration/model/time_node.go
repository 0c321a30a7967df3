package main

import (
	"fmt"
	"strings"
)

// apply lets node i, or its old master, do a request of client c that is under way.
func (r timedRules) apply(s timedState, c, i int, old bool, emit func(string, timedState)) {
	who, at, ask := s.clients[c], *s.server(i, old), s.nodes[i].by[c].ask
	client, node := string(rune('A'+c)), fmt.Sprintf("node %d", i+1)
	if old {
		node = fmt.Sprintf("the old master of node %d", i+1)
	}
	mine, free := at.owner == uint8(c+1), r.free(at, who.renewing)
	if who.phase == timedHolding && (mine && at.left < r.ttl || r.free(at, true)) {
		// A renewal of an earlier round, whose reply nobody waits for any more, may be applied at
		// any time.
		emit(fmt.Sprintf("%s does an old renewal of %s", node, client), s.write(i, old, c, r.ttl))
	}
	if ask != timedAsked {
		return
	}
	to, reply := s, uint8(timedNone)
	switch {
	case !mine && !free:
	case who.renewing && (mine || who.age <= r.latest):
		to, reply = s.write(i, old, c, r.ttl), r.renewed(at, mine)
	case who.renewing, who.age > r.latest: // too late to create a key
	case at.unsteady == 0 || r.unsteadyAcquires:
		to, reply = s.write(i, old, c, r.ttl), timedYes
	case r.unsteadyWrites:
		to = s.write(i, old, c, r.ttl)
	}
	to.nodes[i].by[c].ask = reply
	verb := "an acquire"
	if who.renewing {
		verb = "a renewal"
	}
	answers := [...]string{timedNone: "no", timedYes: "yes", timedKept: "yes, without a vote"}
	emit(fmt.Sprintf("%s does %s of %s: %s", node, verb, client, answers[reply]), to)
}

// free returns whether a request may take a key that its client does not have: a missing key, or an
// offer.
func (r timedRules) free(at timedServer, renewing bool) bool {
	return at.left == 0 || at.owner == 0 || !renewing && r.takesTokens
}

// offer lets a release reach node i, or its old master, and offer the missing key to client c. A
// release may be late by any time, so one can come at any moment. The queue is left out: either
// client may take the offer. An offer lasts for a tick; a longer one is several in a row.
func (r timedRules) offer(s timedState, c, i int, old bool, emit func(string, timedState)) {
	at, by := s.server(i, old), &s.nodes[i].by[c]
	if !r.offers || at.left > 0 && (at.owner == 0 || !r.offersTokens) {
		return
	}
	at.owner, at.left = 0, 1
	if r.countsOffers && by.ask == timedAsked {
		by.ask = timedYes
	}
	emit(fmt.Sprintf("a release offers the key on node %d", i+1), s)
}

// renewed returns a server's answer to a renewal that it did. there says whether the key was still
// there.
func (r timedRules) renewed(at timedServer, there bool) uint8 {
	switch {
	case at.unsteady > 0 && r.keeps:
		return timedKept
	case at.unsteady == 0 && (there || r.refillVotes):
		return timedYes
	}
	return timedNone
}

// server returns the present or the old master of node i.
func (s *timedState) server(i int, old bool) *timedServer {
	if old {
		return &s.nodes[i].old
	}
	return &s.nodes[i].now
}

// write sets or prolongs the key of c on node i.
func (s timedState) write(i int, old bool, c int, ttl uint8) timedState {
	at := s.server(i, old)
	at.owner, at.left = uint8(c+1), ttl
	return s
}

// count lets client c see the confirmation of node i.
func (r timedRules) count(s timedState, c, i int, emit func(string, timedState)) {
	who, by := &s.clients[c], &s.nodes[i].by[c]
	if by.ask < timedYes || by.ask == timedKept && who.left <= r.spare {
		return
	}
	good := minus(r.lease(), who.age)
	if r.fromReply {
		good = r.lease()
	}
	if r.noElapsedCheck {
		good = max(good, 1) // the caller believes what it is told at least for that moment
	}
	by.ask, by.good = timedNone, max(by.good, good)
	need := r.quorum()
	if who.phase == timedHolding && r.fewerRenew {
		need--
	}
	if left := r.latestOf(s, c, need); left > 0 {
		who.phase, who.left = timedHolding, max(who.left, left)
	}
	emit(fmt.Sprintf("%c counts node %d", 'A'+c, i+1), s)
}

// latestOf returns the time left of the n-th best confirmation that c has.
func (r timedRules) latestOf(s timedState, c, n int) uint8 {
	for left := r.ttl; left > 0; left-- {
		count := 0
		for i := range r.nodes {
			if s.nodes[i].by[c].good >= left {
				count++
			}
		}
		if count >= n {
			return left
		}
	}
	return 0
}

// settle marks a handle as lapsed if another client owns the resource while this handle is not
// valid. It also forgets requests that no longer matter.
func (r timedRules) settle(s timedState) timedState {
	for c := range s.clients {
		who, other := &s.clients[c], s.clients[1-c]
		if who.phase == timedHolding && !who.valid() && other.valid() {
			who.lapsed = true
		}
		if who.phase != timedHolding || !r.useless(who.age) {
			continue
		}
		for i := range r.nodes {
			s.nodes[i].by[c].ask = timedNone
		}
	}
	return s
}

// canonical returns one state for all states that differ only in the names of nodes and clients.
func (r timedRules) canonical(s timedState) timedState {
	swapped := s
	swapped.clients[0], swapped.clients[1] = s.clients[1], s.clients[0]
	for i := range r.nodes {
		n := &swapped.nodes[i]
		n.by[0], n.by[1] = n.by[1], n.by[0]
		n.now, n.old = n.now.swapped(), n.old.swapped()
	}
	sortTimed(s.nodes[:r.nodes])
	sortTimed(swapped.nodes[:r.nodes])
	if timedLess(swapped, s) {
		return swapped
	}
	return s
}

// useless returns whether the replies of a round of this age give no validity any more. Its
// requests may still write, but an old renewal writes the same.
func (r timedRules) useless(age uint8) bool {
	return age >= r.lease() && !r.fromReply && !r.noElapsedCheck
}

func sortTimed(nodes []timedNode) {
	for i := 1; i < len(nodes); i++ {
		for j := i; j > 0 && nodes[j].packed() < nodes[j-1].packed(); j-- {
			nodes[j], nodes[j-1] = nodes[j-1], nodes[j]
		}
	}
}

// swapped returns the server with the names of the clients exchanged.
func (at timedServer) swapped() timedServer {
	if at.owner != 0 {
		at.owner = 3 - at.owner
	}
	return at
}

// packed returns a different number for each different node. Every field is below 16.
func (n timedNode) packed() uint64 {
	p := uint64(n.serves)
	for _, at := range [...]timedServer{n.now, n.old} {
		p = p<<12 | uint64(at.owner)<<8 | uint64(at.left)<<4 | uint64(at.unsteady)
	}
	for _, by := range n.by {
		p = p<<8 | uint64(by.ask)<<4 | uint64(by.good)
	}
	return p
}

func (c timedClient) packed() uint64 {
	p := uint64(c.phase)<<8 | uint64(c.age)<<4 | uint64(c.left)
	if c.renewing {
		p |= 1 << 12
	}
	if c.lapsed {
		p |= 1 << 13
	}
	return p
}

func timedLess(a, b timedState) bool {
	for c := range a.clients {
		if x, y := a.clients[c].packed(), b.clients[c].packed(); x != y {
			return x < y
		}
	}
	for i := range a.nodes {
		if x, y := a.nodes[i].packed(), b.nodes[i].packed(); x != y {
			return x < y
		}
	}
	return false
}

// String returns the state as traces show it.
func (s timedState) String() string {
	var b strings.Builder
	for c, who := range s.clients {
		phases := [...]string{"idle", "trying", "holding"}
		fmt.Fprintf(&b, "%c %s", 'A'+c, phases[who.phase])
		if who.phase != timedIdle {
			fmt.Fprintf(&b, ", round %d old, %d left", who.age, who.left)
		}
		b.WriteString(" | ")
	}
	for i, n := range s.nodes {
		fmt.Fprintf(&b, "%d:%v", i+1, n.now)
		if n.serves > 0 {
			fmt.Fprintf(&b, " (old master:%v)", n.old)
		}
		for c, by := range n.by {
			if by.good > 0 {
				fmt.Fprintf(&b, " confirmed %c for %d", 'A'+c, by.good)
			}
		}
		b.WriteString("; ")
	}
	return b.String()
}

func (at timedServer) String() string {
	var b strings.Builder
	if at.owner != 0 {
		fmt.Fprintf(&b, " key of %c for %d", 'A'-1+at.owner, at.left)
	} else if at.left > 0 {
		b.WriteString(" offer")
	}
	if at.unsteady > 0 {
		fmt.Fprintf(&b, " no vote for %d", at.unsteady)
	}
	return b.String()
}
