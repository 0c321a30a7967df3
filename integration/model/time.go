package main

import "fmt"

// The lock in time: two clients want one resource. Time is a row of ticks. Everything but a tick
// happens between two ticks, in any order and any number of times. So a message may be late by any
// time, and a client frozen for any time: some ticks just come first. Every time is kept as the
// time left, or as an age that stops at the TTL. So the number of states is finite, while runs are
// endless.
//
// Two things are left out on purpose, because they only ever add refusals. First, a token ends with
// its handle: its keys and requests vanish at that moment. In fact the keys of a dead token deny
// others for a while, but a denied request is like a lost one. The model of the undo proves that
// these keys go away. Second, no reply needs a step to get lost: it may stay uncounted.

// timedRules are the parameters of a model, and the rules of the protocol that it breaks. The zero
// value breaks none.
type timedRules struct {
	nodes    int
	ttl      uint8
	timeout  uint8 // a vote later than this does not decide a round
	latest   uint8 // oldest age at which a node still creates a key for a request
	guard    uint8 // for how long a node that forgot has no vote, plus F
	failover uint8 // F: how long an old master goes on; 0: there are no replicas
	// drift is by how much a node's key may end too early; so every validity is shortened by as
	// much.
	drift  uint8
	losses int  // how often nodes restart empty or fail over, in total; endless: without a limit
	unseen bool // a key may vanish unseen, once in a TTL
	// keeps means that a renewal counts on a node without a vote, if more than spare is left of the
	// lock.
	keeps bool
	spare uint8
	// midway means that at the start a client has had the lock for a tick, and a node without its
	// key fails over.
	midway bool
	// offers means that releases offer keys to clients that wait. Most runs leave this out, because
	// it only adds refusals.
	offers bool

	noElapsedCheck bool // a quorum counts however long it took
	noNodeTimeout  bool // a late vote decides a round, if there is validity left
	fromReply      bool // validity is counted from the reply
	// lateCount means that a handle goes on after its deadline, and a renewal counted then moves
	// the deadline.
	lateCount        bool
	refillVotes      bool // a refilled key is a vote
	noFailover       bool // a node that forgot has no vote for the guard alone, without F
	unsteadyAcquires bool // a node in its guard votes in acquires
	unsteadyWrites   bool // a node in its guard writes the key of an acquire, without a vote
	fewerRenew       bool // the deadline follows one node less than a majority
	ignoresDrift     bool // validity is not shortened by the drift
	trustsBareQuorum bool // a lock without margin is believed to survive a loss
	// trustsOldMargin means that a lock that had the margin when a key vanished is believed to
	// survive, whatever happens next.
	trustsOldMargin bool
	offersTokens    bool // a release offers a key that another client has
	takesTokens     bool // an acquire takes another client's key as if it were an offer
	countsOffers    bool // a client counts an offer as a grant
}

const endless = -1

// timedState is the whole model at one moment.
type timedState struct {
	nodes   [5]timedNode // those that the model does not use stay zero
	clients [2]timedClient
	unseen  uint8 // time left in which nothing more may vanish unseen
	losses  uint8 // restarts and failovers so far, if they are counted
}

// timedNode is one server, or a replicated group behind one address.
type timedNode struct {
	now    timedServer
	old    timedServer // a master whose replica was promoted
	serves uint8       // how long the old master still goes on
	by     [2]timedAsk
}

type timedServer struct {
	owner    uint8 // 1 and 2: the client whose key is here; 0: there is none, or it is an offer
	left     uint8 // until the key or the offer ends; 0: there is neither
	unsteady uint8 // for how long it has no vote
}

// timedAsk is the state of a client's requests to a node.
type timedAsk struct {
	// ask is the request of the client's present round: timedNone, timedAsked, timedYes or
	// timedKept.
	ask  uint8
	good uint8 // time left of a TTL that began with the latest round that this node confirmed
}

const (
	timedNone  = 0
	timedAsked = 1 // sent, not yet applied
	timedYes   = 2 // applied and confirmed, not yet counted
	timedKept  = 3 // the same by a node without a vote
)

type timedClient struct {
	phase    uint8
	renewing bool  // the present round is a renewal
	age      uint8 // of the present round
	left     uint8 // time until the deadline; the handle is valid while some is left
	lapsed   bool  // another owned the resource after this handle did
}

const (
	timedIdle    = 0
	timedTrying  = 1
	timedHolding = 2
)

func (r timedRules) quorum() int { return r.nodes/2 + 1 }

func (r timedRules) initial() []timedState {
	var s timedState
	if r.midway {
		left := r.ttl - 1
		s.clients[0] = timedClient{phase: timedHolding, age: 1, left: left}
		for i := range r.quorum() {
			s.nodes[i].now = timedServer{owner: 1, left: left}
			s.nodes[i].by[0].good = left
		}
		s.nodes[r.nodes-1] = timedNode{now: timedServer{unsteady: r.guard + r.failover}, serves: r.failover + 1}
	}
	return []timedState{s}
}

// wrong checks the two promises: there is one owner at a time, and no handle is valid again after
// another client owned the resource.
func (r timedRules) wrong(s timedState) string {
	a, b := s.clients[0], s.clients[1]
	if a.valid() && b.valid() && r.survives(s) {
		return "two clients are both valid"
	}
	if a.valid() && a.lapsed || b.valid() && b.lapsed {
		return "a handle is valid again although another owned the resource in between"
	}
	return ""
}

// survives returns whether s must have a single owner. If a key vanished unseen within the last
// TTL, only a lock with a margin is promised to survive. Then both locks are valid by votes that
// count, and one of them is confirmed by more than N + 1 - K nodes.
func (r timedRules) survives(s timedState) bool {
	margin := max(r.confirmed(s, 0), r.confirmed(s, 1)) + r.quorum() - r.nodes - 1
	return s.unseen == 0 || margin > 0 || r.trustsBareQuorum || r.trustsOldMargin
}

// confirmed returns on how many nodes client c knows that it holds the key. It judges by the clock:
// a confirmation lasts for a TTL.
func (r timedRules) confirmed(s timedState, c int) int {
	count := 0
	for i := range r.nodes {
		if s.nodes[i].by[c].good > 0 {
			count++
		}
	}
	return count
}

func (c timedClient) valid() bool { return c.phase == timedHolding && c.left > 0 }

// next calls step for every event that is possible in s.
func (r timedRules) next(s timedState, step func(string, timedState)) {
	emit := func(what string, to timedState) { step(what, r.settle(to)) }
	emit("a tick", r.tick(s))
	for i := range r.nodes {
		r.fault(s, i, emit)
	}
	for c := range s.clients {
		r.client(s, c, emit)
		for i := range r.nodes {
			r.apply(s, c, i, false, emit)
			r.offer(s, c, i, false, emit)
			if s.nodes[i].serves > 0 {
				r.apply(s, c, i, true, emit)
				r.offer(s, c, i, true, emit)
			}
			r.count(s, c, i, emit)
		}
	}
}

// lease returns the validity that a request gives, counted from the moment in which it is sent.
func (r timedRules) lease() uint8 {
	if r.ignoresDrift {
		return r.ttl
	}
	return r.ttl - r.drift
}

// tick lets one unit of time pass everywhere.
func (r timedRules) tick(s timedState) timedState {
	for i := range s.nodes {
		n := &s.nodes[i]
		n.now, n.old, n.serves = n.now.tick(), n.old.tick(), less(n.serves)
		if n.serves == 0 {
			n.old = timedServer{}
		}
		for c := range n.by {
			n.by[c].good = less(n.by[c].good)
		}
	}
	s.unseen = less(s.unseen)
	for c := range s.clients {
		who := &s.clients[c]
		who.left = less(who.left)
		if who.phase != timedIdle {
			who.age = min(who.age+1, r.ttl)
		}
		lost := who.phase == timedHolding && who.left == 0 && !r.lateCount
		late := who.phase == timedTrying && who.age > r.timeout && !r.noElapsedCheck && !r.noNodeTimeout
		if lost || late {
			s = r.end(s, c)
		}
	}
	return s
}

func (at timedServer) tick() timedServer {
	at.left, at.unsteady = less(at.left), less(at.unsteady)
	if at.left == 0 {
		at.owner = 0
	}
	return at
}

// without returns the server without the key of client c.
func (at timedServer) without(c int) timedServer {
	if at.owner == uint8(c+1) {
		at.owner, at.left = 0, 0
	}
	return at
}

func less(t uint8) uint8 { return minus(t, 1) }

// minus returns the time left of t after by more ticks.
func minus(t, by uint8) uint8 { return t - min(t, by) }

// fault emits the faults that node i can suffer.
func (r timedRules) fault(s timedState, i int, emit func(string, timedState)) {
	n := s.nodes[i]
	if s.losses != uint8(max(r.losses, 0)) || r.losses == endless {
		r.lose(s, i, emit)
	}
	if n.now.owner != 0 && n.now.left <= r.drift {
		to := s
		to.nodes[i].now.owner, to.nodes[i].now.left = 0, 0
		emit(fmt.Sprintf("node %d's clock runs ahead: the key ends", i+1), to)
	}
	if r.unseen && s.unseen == 0 && n.now.owner != 0 && (!r.trustsOldMargin || r.confirmed(s, int(n.now.owner)-1) == r.nodes) {
		to := s
		to.nodes[i].now.owner, to.nodes[i].now.left = 0, 0
		to.unseen = r.ttl
		emit(fmt.Sprintf("the key on node %d vanishes unseen", i+1), to)
	}
}

// lose lets node i restart empty, or fail over to a replica with or without the key. A failover is
// the same as a restart if nobody asks the old master again. Of two old masters only one goes on:
// the later one has no vote before the earlier one is gone.
func (r timedRules) lose(s timedState, i int, emit func(string, timedState)) {
	if r.losses != endless {
		s.losses++
	}
	n := s.nodes[i]
	fresh := timedServer{unsteady: r.guard + r.failover}
	if r.noFailover {
		fresh.unsteady = r.guard
	}
	s.nodes[i].now = fresh
	if r.failover == 0 || n.serves > 0 {
		emit(fmt.Sprintf("node %d restarts empty", i+1), s)
	}
	if r.failover == 0 {
		return
	}
	s.nodes[i].old, s.nodes[i].serves = n.now, r.failover+1 // gone when more than F has passed
	emit(fmt.Sprintf("node %d fails over to a replica without the key", i+1), s)
	s.nodes[i].now.owner, s.nodes[i].now.left = n.now.owner, n.now.left
	emit(fmt.Sprintf("node %d fails over to a replica with the key", i+1), s)
}

// client emits the decisions that client c can make by itself: to try, to start a renewal, to give
// up or to unlock.
func (r timedRules) client(s timedState, c int, emit func(string, timedState)) {
	name := string(rune('A' + c))
	who := s.clients[c]
	if who.phase != timedIdle {
		emit(name+" ends: gives up or unlocks", r.end(s, c))
	}
	if who.phase == timedTrying {
		return
	}
	to, what := s, name+" tries"
	if who.phase == timedHolding {
		what = name + " renews"
	}
	asks := &to.clients[c]
	asks.phase, asks.renewing, asks.age = max(who.phase, timedTrying), who.phase == timedHolding, 0
	for i := range r.nodes {
		to.nodes[i].by[c].ask = timedAsked
	}
	emit(what, to)
}

// end forgets everything about the token of client c.
func (r timedRules) end(s timedState, c int) timedState {
	s.clients[c] = timedClient{}
	for i := range s.nodes {
		n := &s.nodes[i]
		n.by[c] = timedAsk{}
		n.now, n.old = n.now.without(c), n.old.without(c)
	}
	return s
}
