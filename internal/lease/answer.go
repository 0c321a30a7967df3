package lease

import (
	"cmp"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Reply is one node's answer to a round, and what the transport knows about its request.
type Reply struct {
	protocol.Answer
	Node       int
	Resent     bool  // the request was sent twice, so the first copy may still be applied
	Passes     bool  // the request was a release that passes keys to a follower
	LastSecond int64 // last second, by the server's clock, in which the request may be applied
}

const (
	reasonNameMoved = reason.Text("its address has led to another server during the request: one server must not vote twice")
	reasonEvicted   = reason.Text("its server may have been replaced, so this answer does not count")
)

// Answered counts a node's answer, and changes v to what was counted: an untrustworthy grant
// becomes a failure. An answer counts however late this process reads it, because validity runs
// from the request. After the round is decided, a grant still counts for the lock's margin and
// deadline.
func (r *Round) Answered(v *Reply) Effects {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()

	// 1. Find out what the answer proves.
	if v.Kind == protocol.Denied && r.firstKey > 0 {
		v.Key = (v.Key + r.firstKey) % len(r.Keys) // undo the rotation of beginWith
	}
	if s := a.proof.resized(); s != nil {
		s.discount(v, r.Op, a.proof.TTL)
	}
	r.discountEvicted(v)
	r.attribute(v)
	r.discountUnpassed(v)
	if v.Kind == protocol.NoVoteOurs && a.phase == held && r.bridge(v.Node) {
		v.Kind = protocol.Granted
		r.bridged++
	}

	// 2. Apply the answer to the deadline, the evidence of a loss, and the verdict.
	wasRefilled := r.findsRefill(v.Node) // before record counts a grant as the node's confirmation
	if r.Op.MayCreate() {
		r.record(v)
	}
	r.weigh(v, wasRefilled)
	r.outstanding--
	e := r.count(v.Node, v.Answer)
	if loss := r.unclaimedLoss(); loss != nil && a.phase == held {
		decided := e.Decided
		e = a.lose(loss)
		e.Decided = decided
	}
	e.LostFollower = a.tellFollower(v)
	e.LastAnswer = r.outstanding == 0
	a.coverage.complete = a.coverage.complete || e.LastAnswer && r.Op.MayCreate()

	// 3. Correct the node's queue of waiters if the call has gone on without this answer.
	switch {
	case r.Place == protocol.NoPlace || a.phase != dead:
	case v.Kind == protocol.NotSent && len(r.Keys) == 1 && a.bid != nil && a.bid.denial.Held:
		e.Queue = QueueJoin
	case v.Kind == protocol.Denied && r.kind == acquiring && r.verdict == Won:
		e.Queue = QueueLeave
	}
	return e
}

// discountEvicted voids grants, possibly including v, that a server gave before the pool could know
// of its replacement (its eviction from the roster).
//
// A server counts only for the failover time F after the other nodes have confirmed that it is
// still in the roster (rule 6 of docs/safety.md). Then a roster.Lapse begins: if the server turns
// out to have been replaced, its successor may vote before keys granted in the lapse expire. So a
// request that left within the lapse is not a vote, and a held lock's confirmation is dated back to
// the start of the lapse.
func (r *Round) discountEvicted(v *Reply) {
	if !r.Op.MayCreate() {
		return
	}
	for _, lapse := range r.Acquisition.env.Voters.Lapses() {
		g, b := &r.Acquisition.proof.grants[lapse.Node], &r.votes[lapse.Node]
		if g.holds() && lapse.Covers(g.server, g.confirmedAt) {
			g.confirmedAt = clock.Earliest(g.confirmedAt, lapse.From)
		}
		if r.verdict == Undecided && b.Kind == protocol.Granted && lapse.Covers(b.server, r.askedAt(b)) {
			b.setAnswer(protocol.Failed(reasonEvicted))
			if r.Acquisition.phase == asking { // a held lock keeps the older date, for mayBridge
				g.keys = keysUnproven
			}
			r.tally.granted--
			r.tally.silent++
		}
		server := v.Server
		if v.Kind == protocol.NoVoteOurs {
			// Covers spares a successor, but a successor without a vote counts only by the old
			// server's confirmation, see Round.bridge.
			server = protocol.UnknownServer
		}
		if lapse.Node == v.Node && b.Sent && lapse.Covers(server, b.sentAt) && (v.Kind == protocol.Granted || v.Kind == protocol.NoVoteOurs) {
			v.Answer = protocol.Failed(reasonEvicted)
		}
	}
}

// askedAt returns when a node's request left, which is after the round's start if the node was
// reconnecting. For a skipped node it returns the round's start.
func (r *Round) askedAt(b *Ballot) clock.Instant {
	if b.Sent {
		return b.sentAt
	}
	return r.start
}

// attribute makes each server count only once. Votes and grants are stored by node, but while host
// names move, a server may answer first for one node and then for another. If both answers count,
// integration/model/names.go finds two owners.
//
// So v becomes a failure if its server has already voted in this round. A confirmation that the
// server gave as another node moves to v's node: the server must neither count twice, nor use
// another server's confirmation to renew without a vote (Round.bridge).
func (r *Round) attribute(v *Reply) {
	a, i := r.Acquisition, v.Node
	if v.Server == protocol.UnknownServer || v.Kind == protocol.NoAnswer || v.Kind == protocol.TooLate {
		return
	}
	for j := range r.votes {
		if j != i && r.votes[j].server == v.Server {
			v.Answer = protocol.Failed(reasonNameMoved)
			return
		}
	}
	own := &a.proof.grants[i]
	if v.Absent && !v.Revoked && a.env.Servers.HasMoved(i, r.epoch) {
		v.Absent = false // this release may have reached the server under its old name
	}
	for j := range a.proof.grants {
		g := &a.proof.grants[j]
		renamed := j != i && g.server == v.Server
		replaced := j == i && g.server != v.Server && g.server != protocol.UnknownServer
		switch {
		case a.phase == asking && (renamed || replaced): // all rounds of an acquire are one vote
			v.Answer = protocol.Failed(reasonNameMoved)
			return
		case renamed:
			own.keys, own.confirmedAt, own.seat = g.keys, g.confirmedAt, g.seat
			own.inDoubt = own.inDoubt || g.inDoubt
			g.server, g.keys = protocol.UnknownServer, keysUnproven
		}
	}
	if v.Kind == protocol.NoVoteOurs && own.seat != v.Seat {
		own.keys = keysUnproven // a moved name, not a restart: the confirming server may still vote
	}
	own.server, own.seat = v.Server, v.Seat
}

// record notes what the answer to an acquire or a renewal proves about the node's keys, and moves
// the deadline if a majority has now confirmed the lock. For an acquire it also notes the node's
// fencing token, or that the node may have queued the call.
func (r *Round) record(v *Reply) {
	a := r.Acquisition
	g, ballot := &a.proof.grants[v.Node], &r.votes[v.Node]
	if ballot.Sent {
		g.noteReturned(v.Kind, v.Resent)
	}
	g.note(v.Kind, a.proof.backdate(*cmp.Or(r.countsFrom, &ballot.sentAt), ballot.sentAt, r.TTL))
	if b := a.bid; b != nil {
		if r.kind == acquiring || r.kind == following {
			b.pending--
		}
		switch {
		case v.Kind == protocol.Denied:
			b.Queued = true
		case v.Kind == protocol.Granted && a.phase == asking:
			b.fences[v.Node] = max(b.fences[v.Node], v.Fence)
		}
	}
	if r.Op.Renews() && a.phase == held {
		a.proof.moveDeadline(protocol.Majority(a.env.N), a.env.Clock.Now)
	}
}
