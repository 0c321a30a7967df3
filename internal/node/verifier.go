package node

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/voters"
)

// verifier decides what answers count for. An answer says what a server did, but is no vote if the
// server has failed over or its clock has jumped. The voter has the rules; the verifier gives it
// what a batch shows, and applies the result to the batch's answers.
type verifier struct {
	index    int
	voters   *voters.Voters
	voter    *voters.Voter
	identity *identity
	events   Events
	isSlot   bool
	fences   *fence.Proposer
	damaged  error // the reason for a damaged fence counter

	refusals queueRefusals
}

// evidence is what a batch has shown of its server.
type evidence struct {
	master   bool          // no replica can have replaced it while it answered
	outdated bool          // the voter asks for another marker by now; then master is false
	seated   bool          // no other server votes in its place
	seat     protocol.Seat // in the roster
	unread   bool          // nothing speaks against it, but its seat could not be read
	server   protocol.ServerID
	trusted  bool  // its clock has kept pace with ours
	tooLate  bool  // it refused a request because its latest second had passed
	micros   int64 // its time by the last grant of an acquire or a renewal; 0 without one
}

// masterCheck is a command that shows whether the server is still the master. It covers all that
// ran before it.
type masterCheck struct {
	cmd   redis.Cmder // nil: none is needed
	asked clock.Mono
}

// now reads the clock with which the voter compares the server's.
func (v *verifier) now() clock.Instant { return v.voters.Now() }

// marker returns the marker that the server must have for a grant.
func (v *verifier) marker() protocol.Marker { return v.voter.Marker() }

// compareClock gives the voter a reading from a batch, and returns whether the server's clock has
// kept pace with ours.
func (v *verifier) compareClock(micros int64, b *batch, heard clock.Instant) bool {
	return v.voter.CompareClock(voters.ClockSample{Micros: micros, Asked: b.asked, Heard: heard})
}

// addRoster begins a batch with a reading of the roster, if the voter wants one.
func (v *verifier) addRoster(w *wire.Window, b *batch) {
	if b.roster = v.voter.AskRoster(b.asked); b.roster != nil {
		w.Add(&b.Pipeline, b.roster)
	}
}

// addCheck ends a batch with a master check, if the voter wants one.
func (v *verifier) addCheck(w *wire.Window, b *batch) {
	if b.check = (masterCheck{v.voter.MasterCheck(b.asked.Mono), b.asked.Mono}); b.check.cmd != nil {
		w.Add(&b.Pipeline, b.check.cmd)
	}
}

// lacksCheck returns whether a batch left without a master check, and has taken so long that its
// grants need one after all.
func (v *verifier) lacksCheck(b *batch) bool {
	return b.purpose == forCallers && b.check.cmd == nil && v.voter.NeedsMasterCheck(v.voters.Clock.Mono()) &&
		slices.ContainsFunc(b.requests, func(r *Request) bool { return r.Op.MayCreate() })
}

// examine tells the voter what a batch has shown that has just left the window. A grant carries the
// server's time, so a step of its clock shows before the grant counts.
func (v *verifier) examine(b *batch, later []*batch, answers []answer, heard clock.Instant) (e evidence) {
	noVote, moved := false, false
	for i := range answers {
		a := &answers[i]
		if a.to.Op.Acquires() {
			e.micros = max(e.micros, a.Micros)
		}
		noVote = noVote || a.Kind == protocol.NoVote || a.Kind == protocol.NoVoteOurs
		moved = moved || movedAway(a.Why)
		if a.Kind == protocol.NoAnswer {
			a.Why = cmp.Or(v.voter.DoubtSlot(a.Why), a.Why)
		}
		e.tooLate = e.tooLate || a.Kind == protocol.TooLate
	}
	if b.roster != nil && b.roster.Err() != wire.ErrUnanswered {
		v.voter.HeardRoster(b.roster, b.asked)
	}
	seat := v.voter.Seat()
	e.seated, e.seat = seat.Counts(), protocol.Seat(seat.Seat)
	e.unread = seat.Stage == roster.Unread && v.voter.Abstention() == protocol.Unexplained
	// The voter asks for another marker after a clock step, a failover or a fault. What was asked
	// under the old one is void.
	e.outdated = b.marker != v.voter.Marker()
	e.master = v.wasMaster(b, later) && !e.outdated
	e.trusted = e.micros == 0 || v.compareClock(e.micros, b, heard)
	if noVote && !e.outdated {
		v.voter.DoubtMarker()
	}
	if moved {
		v.voter.DoubtServer()
	}
	e.server = v.identity.server()
	return e
}

// wasMaster returns whether the server was the master while it answered b. A check that fails voids
// all batches behind it, whatever their own checks say.
func (v *verifier) wasMaster(b *batch, later []*batch) bool {
	if v.voter.PassesMasterCheck(b.check.cmd, b.check.asked) {
		return !b.voided
	}
	for _, behind := range later {
		behind.voided = true
	}
	return false
}

// movedAway returns whether a server refuses writes as an old master does: it is a replica by now,
// or its replicas have left it.
func movedAway(why error) bool {
	return why != nil && (strings.HasPrefix(why.Error(), "READONLY") || strings.HasPrefix(why.Error(), "NOREPLICAS"))
}

// checkFence rejects a fencing token that only a damaged counter can have given. It would use up
// the numbers for everybody.
func (v *verifier) checkFence(a *protocol.Answer, now clock.Mono) {
	if a.Fence > 0 && v.fences.TooFar(a.Fence, now) {
		*a = protocol.Failed(v.damaged)
	}
}

// verdict returns as much of an answer as the evidence supports, with the reason if it is no vote.
func (v *verifier) verdict(a *answer, e evidence) protocol.Answer {
	a.Server, a.Seat, a.Why = e.server, e.seat, reason.Explain(a.Why)
	switch op := a.to.Op; {
	case op.Releases():
		// A name may have strayed from the server that has the keys.
		a.Absent = a.Absent && (e.seated || a.Revoked)
		if !e.master || a.to.MayRunTwice { // its first copy may have removed the token
			a.Absent, a.Revoked = false, false
		}
	case a.Kind == protocol.NoVote && e.outdated:
		// This is no sign of a restart: the vote may just have returned.
		a.Why = cmp.Or(a.Why, v.voters.Why(v.index), error(reasonOutdated))
	case a.Kind == protocol.NoVote,
		a.Kind == protocol.NoVoteOurs && e.master && (!e.unread || op == protocol.Hold):
		// NoVoteOurs may bridge a lock; a hold needs no seat.
		a.Why = cmp.Or(a.Why, v.voters.Why(v.index), v.voters.PresumedReason())
	case a.Kind == protocol.NoAnswer:
		a.Why = cmp.Or(v.voters.Unfit(v.index), a.Why)
	case op.MayCreate() && e.outdated:
		return protocol.Failed(cmp.Or(v.voters.Unfit(v.index), error(reasonOutdated)))
	case op.MayCreate() && !e.master:
		return protocol.Failed(cmp.Or(v.voter.StaleMaster(), error(reasonMoved)))
	case op.MayCreate() && a.Kind == protocol.Granted && !e.trusted:
		return protocol.Failed(reasonClock)
	case op.MayCreate() && !e.seated && !a.Revoked:
		// The server may serve other clients, so it cannot bridge.
		return protocol.Failed(cmp.Or(v.voters.Why(v.index), v.voters.PresumedReason()))
	}
	return a.Answer
}

// refusesQueues takes an answer in which the server refused a command for waiters. If that is to be
// believed, it tells the operator and returns true.
func (v *verifier) refusesQueues() bool {
	if v.isSlot && !v.refusals.add(v.voters.Clock.Mono(), v.voter.StaleMaster() != nil) {
		return false
	}
	v.events.NoMessages(v.voters.Nodes[v.index], reasonNoQueues)
	return true
}

// queueRefusals tells a server that refuses queues from a slot that migrates: a script may then use
// no key that is missing.
type queueRefusals struct {
	since, last clock.Mono // of the present series
}

// add takes a refusal, and returns whether the series is too long for a migration, which takes the
// node's vote within a second or two.
func (q *queueRefusals) add(now clock.Mono, lostVote bool) bool {
	const believeAfter, forgetAfter = 2 * time.Second, 10 * time.Second
	if q.last == 0 || now.Sub(q.last) > forgetAfter || lostVote {
		q.since = now
	}
	q.last = now
	return now.Sub(q.since) >= believeAfter
}
