package main

// The model of the marker has one voting node, the clients that maintain its marker, one lock, and
// a rival that wants this lock.
//
// One node is enough. No marker depends on another node's marker, and any two quorums share a node.
// Suppose that no node votes for a rival while a lock that it voted for may live. Then no quorum
// does so either, however many nodes there are. With N = 1 the node is the quorum.
//
// The node may be a replicated group behind one address. A promotion brings up a server with the
// marker of an earlier time. The old master goes on for up to F, for clients that are connected to
// it or still find it. A server that is demoted and promoted again counts as one more server with
// old data, because its last promotion is part of its run.
//
// An old master that was frozen goes on at any later time: it reads acknowledgements that have
// waited in its sockets, and believes that its replicas follow. So a client counts a master only
// for F after it wrote a probe that the replicas have acknowledged. They receive nothing that the
// master writes after the promotion.
//
// A lock lives for at most a guard. Here it is taken and renewed at one instant; the model of the
// lock in time covers rounds that take time. Old data never bring the lock's key back here, because
// the key would only deny the rival.
//
// Time is a row of ticks. Runs and nonces are compared, but never ordered. So a new one takes the
// first number that nothing mentions any more, and states that differ only in these numbers count
// as one. This allows any number of faults and nonces with a finite number of states.

// markerRules are the parameters of a model, the faults that may happen in it, and the rules of the
// protocol that it breaks.
type markerRules struct {
	clients  int
	guard    uint8
	failover uint8 // F: how long an old master goes on
	writes   int   // how many writes may be on their way to the node at once

	restarts   bool // empty
	copies     bool // a restart or a promotion may bring back the marker of an earlier time
	promotions bool
	flushes    bool // FLUSHALL: the memory is gone, the run is the same
	marks      bool // clients that saw a clock step take `steady` away
	inits      bool // an operator may clear the node while no lock is held
	rollbacks  bool // the marker of an earlier time comes back in the same run
	outlives   bool // an old master goes on for longer than F
	// freezes means that an old master may wake at any time, with or without its connections;
	// clients send probes.
	freezes bool

	trustsLag  bool // clients believe a master that says it has just heard its replicas
	probesOnce bool // an acknowledged probe counts for as long as its connection lasts
	// probeFromAck means that F is counted from when the acknowledgement is seen, not from when the
	// probe was written.
	probeFromAck  bool
	noFailover    bool // the nonce is watched for a guard, without F
	seenFailover  bool // F is added only if the present run began with a promotion
	healsEarly    bool // the nonce is watched for one tick too few
	watchFromSend bool // the watch begins with the sending of the nonce
	// guardPerClient means that a client that has been connected for guard + F trusts the node,
	// without a marker.
	guardPerClient bool
	wallClock      bool // the marker holds a time by the server's clock, which may be set forward
	processIsRun   bool // the run is the process alone, without its last promotion
	// staleRun means that clients do not read the run again after a reconnect, or when a connection
	// outlives a demotion.
	staleRun    bool
	firstUse    bool // a missing marker is taken for a first use, and the node votes at once
	sameNonce   bool // nonces repeat
	overwrites  bool // writes do not compare the marker first
	resends     bool // a write whose connection broke is sent again as it was
	initByKeys  bool // the operator believes nothing is held if the node lacks the lock's key
	initEarly   bool // the operator does not wait until an old master is gone
	initFromAny bool // the operator's write may replace a missing marker, not only a nonce
}

type markerState struct {
	lock   uint8        // time left of the lock
	now    markerServer // where the address leads
	old    markerServer // a master whose replica was promoted
	serves uint8        // how long the old master still goes on
	copied markerValue  // the marker of an earlier time: on a replica, or on disk
	writes [2]markerWrite
	views  [2]markerView
}

// markerServer is a server during one run. Its next run counts as another server.
type markerServer struct {
	run      uint8 // 0: there is none
	marker   markerValue
	key      bool // the lock's key is here
	promoted bool // this run began with a promotion; kept only if a rule needs it
}

// markerValue is the marker's string.
type markerValue struct{ kind, run, nonce uint8 }

const (
	markerMissing = 0
	markerWaits   = 1 // run and nonce
	markerCleared = 2 // run; an operator said that nothing is held
	markerSteady  = 3 // run; the node votes
)

// markerWrite is a compare-and-set on its way to the server whose run it names. Its reply needs no
// step: a client that reads the marker right after the write learns the same, just as early.
type markerWrite struct{ from, to markerValue }

// markerView is a client's knowledge of the node.
type markerView struct {
	run     uint8 // of the server at the other end of its connection; 0: not connected
	nonce   markerValue
	watched uint8 // time since nonce was first seen, at most guard + F
	// probe is for how long a probe that reached the replicas would let the server count; its
	// acknowledgement is not seen yet.
	probe  uint8
	counts uint8 // for how long the server counts, by the last acknowledgement that was seen
}

// initial returns two nodes: one that nobody has used, and one that is in use.
func (r markerRules) initial() []markerState {
	unused := markerState{now: markerServer{run: 1}}
	used := unused
	used.now.marker = markerValue{markerSteady, 1, 0}
	return []markerState{unused, used}
}

// wrong checks the one promise: a rival never gets this node's vote while a lock that has this vote
// may live.
func (r markerRules) wrong(s markerState) string {
	if s.lock > 0 && (r.votes(&s, &s.now) && !s.now.key || r.votes(&s, &s.old) && !s.old.key) {
		return "a rival gets the vote of a node that forgot the lock"
	}
	return ""
}

// votes returns whether some client would get the vote of this server.
func (r markerRules) votes(s *markerState, at *markerServer) bool {
	for _, v := range s.views[:r.clients] {
		trusted := at.marker == markerValue{markerSteady, v.run, 0}
		if r.guardPerClient {
			trusted = v.watched >= r.guard+r.failover
		}
		if r.freezes && !r.trustsLag && v.counts == 0 {
			continue
		}
		if v.run != 0 && r.server(s, v.run) == at && trusted {
			return true
		}
	}
	return false
}

// server returns the server at the other end of a connection that was made to this run; nil if the
// connection is broken.
func (r markerRules) server(s *markerState, run uint8) *markerServer {
	switch {
	case run == s.now.run:
		return &s.now
	case run == s.old.run:
		return &s.old
	case r.staleRun:
		return &s.now
	}
	return nil
}

// next calls step for every event that is possible in s.
func (r markerRules) next(s markerState, step func(string, markerState)) {
	emit := func(what string, to markerState) { step(what, r.settle(to)) }
	emit("a tick", r.tick(s))
	r.fault(s, emit)
	for w := range r.writes {
		r.apply(s, w, emit)
	}
	for c := range r.clients {
		r.connect(s, c, emit)
		r.tend(s, c, emit)
		if r.freezes {
			r.probe(s, c, emit)
		}
	}
	if r.inits {
		r.clear(s, emit)
	}
	if r.votes(&s, &s.now) && (s.lock == 0 || s.now.key) {
		emit("the lock is taken or renewed", s.locked(true))
	}
	if r.votes(&s, &s.old) && (s.lock == 0 || s.old.key) {
		emit("the lock is taken or renewed on the old master", s.locked(false))
	}
}

// locked returns s with a new lock on the present master, or on the old master if now is false. The
// lock lives for a guard: see settle. On the other master its key counts as gone.
func (s markerState) locked(now bool) markerState {
	s.lock, s.now.key, s.old.key = markerFresh, now, !now
	return s
}

// markerFresh stands for a whole guard until the state is settled.
const markerFresh = 255

// settle completes a step. It sets the lifetime of a new lock, and drops connections and writes to
// a server that is gone.
func (r markerRules) settle(s markerState) markerState {
	s.lock = min(s.lock, r.guard)
	if s.serves == 0 {
		s.old = markerServer{}
	}
	for c := range s.views {
		if v := &s.views[c]; v.run != 0 && r.server(&s, v.run) == nil {
			*v = markerView{}
		}
	}
	for w := range s.writes {
		if to := &s.writes[w]; *to != (markerWrite{}) && r.server(&s, to.to.run) == nil {
			*to = markerWrite{}
		}
	}
	return s
}

func (r markerRules) tick(s markerState) markerState {
	s.lock = less(s.lock)
	if !r.freezes {
		s.serves = less(s.serves)
	}
	s.now.key, s.old.key = s.now.key && s.lock > 0, s.old.key && s.lock > 0
	for c := range s.views {
		if v := &s.views[c]; v.nonce.kind != markerMissing || r.guardPerClient && v.run != 0 {
			v.watched = min(v.watched+1, r.guard+r.failover)
		}
		if !r.probeFromAck {
			s.views[c].probe = less(s.views[c].probe)
		}
		if !r.probesOnce {
			s.views[c].counts = less(s.views[c].counts)
		}
	}
	return s
}
