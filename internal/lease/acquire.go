package lease

import (
	"slices"

	"github.com/redlock/redlock/internal/protocol"
)

// Acquire makes a lease for a new owner token, and returns its first round.
func Acquire(env *Env, req *Request, token string) *Round {
	l := &Lease{
		Policy: &req.Policy, Names: req.Names, Token: lockKinds[req.Kind].tokenMark + token, env: env,
		proof: proof{Terms: &req.Terms, grants: make([]grant, env.N), long: newLongKeys(req)},
		bid:   newBid(req, env.N),
	}
	kind := lockKinds[l.Kind].acquire
	if kind == acquiring && req.Predecessor != "" {
		kind = adopting
	}
	r := newRound(kind, l, req.TTL)
	r.Place, r.From = req.Ticket.Place, req.Predecessor
	return r
}

// BeginWith has the nodes look first at the key for which an unfair MultiLock waits. Call it before the round is sent.
//
// A node queues a call for the first key in its way. If that were a key which a rival has only for a failing round, it would be offered to
// the MultiLock, which cannot use it, and the rival's next round would fail for that offer: a livelock. The order of the fence counters does
// not matter, as all get one value.
func (r *Round) BeginWith(key int) {
	if key > 0 && !r.Lease.Fair {
		r.firstKey, r.Keys = key, slices.Concat(r.Keys[key:], r.Keys[:key])
	}
}

// Take ends an acquire after the verdict of its last round. The lease is held if that round was won, validity is left, and the pool allows
// it. Otherwise Take returns why not: the lease is then dead, and must be released.
func (r *Round) Take(allowed bool) *Failure {
	l := r.Lease
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.env.Clock.Now()
	if left := l.proof.remaining(now); r.verdict == Won && left > 0 && allowed {
		l.phase, l.bid.served, l.bid.predecessor = held, l.Kind != InTransit, ""
		l.plan.begin(l.proof.began.Mono.Add(l.NodeTimeout))
		l.env.held.Add(1)
		return nil
	}
	failure := newFailure(r)
	l.bid.denial = failure.Denial
	l.end(nil)
	return failure
}

// bid is what a lease needs to get its keys, and to leave the queues of waiters afterwards.
type bid struct {
	Ticket
	predecessor string   // the token from which it takes the keys; empty once it is held
	denial      Denial   // if it has failed
	pending     int      // nodes that have yet to answer a plain acquire, and may still queue its place
	fences      []uint64 // by node: the fencing token in its grant; 0 before
}

func newBid(r *Request, nodes int) *bid {
	b, fences := NewPerNode[bid, uint64](nodes)
	*b = bid{Ticket: r.Ticket, predecessor: r.Predecessor, pending: nodes, fences: fences}
	return b
}

// isSpent returns whether the bid has won, and no node can have its place in a queue.
func (b *bid) isSpent(grants []grant) bool {
	mayBeQueued := b.Queued || b.pending > 0 || slices.ContainsFunc(grants, func(g grant) bool { return g.inDoubt })
	return b.served && (b.Place == protocol.NoPlace || !mayBeQueued)
}

// ForgetPlace keeps the release of a new lock from taking its place out of the queues, in which later calls wait under the same name.
func (l *Lease) ForgetPlace() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bid.Ticket = Ticket{served: true}
}
