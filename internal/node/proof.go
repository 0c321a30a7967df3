package node

import (
	"cmp"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// An answer says what a server did. Whether that counts as a vote depends on the server: it may have failed over, or its clock may have
// jumped. The voter has the rules; this file applies them to the answers of one flight.

// evidence is what a flight has shown of its server.
type evidence struct {
	master   bool // no replica can have replaced it while it answered
	outdated bool // the voter asks for another marker by now; then master is false
	seated   bool // no other server votes in its place
	seat     protocol.Seat
	trusted  bool  // its clock has kept pace with ours
	micros   int64 // its time by the last grant of an acquire or a renewal; 0 without one
}

// probe is a check that the server is still the master. It vouches for all that ran before it.
type probe struct {
	cmd   redis.Cmder // nil: none is needed
	asked clock.Mono
}

// addProbe ends a flight with a probe, if the voter wants one.
func (n *Node) addProbe(f *flight) {
	if f.probe = (probe{n.voter.Proof(f.asked.Mono), f.asked.Mono}); f.probe.cmd != nil {
		n.add(f, f.probe.cmd)
	}
}

// awaitsProof returns whether the oldest flight, which is answered, has to wait. It may have no probe, but have taken so long that it needs
// one after all. Then it takes that of a later flight.
func (n *Node) awaitsProof(f *flight) bool {
	if !n.lacksProbe(f) {
		return false
	}
	for _, later := range n.flights.all() {
		if later.probe.cmd == nil {
			continue
		}
		if later.isAnswered() {
			f.probe = later.probe
		}
		return f.probe.cmd == nil
	}
	later := n.newFlight(requests)
	later.asked = n.voters.Now()
	if n.addProbe(later); later.probe.cmd != nil {
		n.launch(later, n.blockedFor())
	}
	return later.probe.cmd != nil
}

func (n *Node) lacksProbe(f *flight) bool {
	return f.cargo == requests && f.probe.cmd == nil && n.voter.NeedsProof(n.clock.Mono()) &&
		slices.ContainsFunc(f.requests, func(r *Request) bool { return r.Op.MayCreate() })
}

// examine tells the voter what a flight has shown that has just left the window. A grant carries the server's time, so a step of its clock
// shows before the grant counts.
func (n *Node) examine(f *flight, answers []answer, heard clock.Instant) (e evidence) {
	noVote, moved := false, false
	for i := range answers {
		a := &answers[i]
		if a.to.Op.Acquires() {
			e.micros = max(e.micros, a.Micros)
		}
		noVote = noVote || a.Kind == protocol.NoVote || a.Kind == protocol.NoVoteOurs
		moved = moved || movedAway(a.Why)
		if a.Kind == protocol.NoAnswer {
			a.Why = cmp.Or(n.voter.DoubtSlot(a.Why), a.Why)
		}
		n.clockStale = n.clockStale || a.Kind == protocol.TooLate
	}
	if f.roster != nil && f.roster.Err() != errUnanswered {
		n.voter.HeardRoster(f.roster, f.asked)
	}
	seat := n.voter.Seat()
	e.seated, e.seat = seat.Counts(), protocol.Seat(seat.Seat)
	// The voter asks for another marker after a clock step, a failover or a fault. What was asked under the old one is void.
	e.outdated = f.marker != n.voter.Marker()
	e.master = n.isProven(f) && !e.outdated
	e.trusted = e.micros == 0 || n.voter.Compare(voters.Sample{Micros: e.micros, Asked: f.asked, Heard: heard})
	if noVote && !e.outdated {
		n.voter.DoubtMarker()
	}
	if moved {
		n.voter.DoubtServer()
	}
	return e
}

// isProven returns whether the server was the master while it answered f. A probe that fails voids all flights behind it, whatever their own
// probes say.
func (n *Node) isProven(f *flight) bool {
	if n.voter.Proven(f.probe.cmd, f.probe.asked) {
		return !f.voided
	}
	for _, behind := range n.flights.all() {
		behind.voided = true
	}
	return false
}

// movedAway returns whether a server refuses writes as an old master does: it is a replica by now, or its replicas have left it.
func movedAway(why error) bool {
	return why != nil && (strings.HasPrefix(why.Error(), "READONLY") || strings.HasPrefix(why.Error(), "NOREPLICAS"))
}

// proven returns as much of an answer as the evidence supports, with the reason if it is no vote.
func (n *Node) proven(a *answer, e evidence) protocol.Answer {
	switch op := a.to.Op; {
	case op.Releases():
		a.Absent = a.Absent && (e.seated || a.Revoked) // a name may have strayed from the server that has the keys
		if !e.master || a.to.mayRunTwice() {           // its first copy may have removed the token
			a.Absent, a.Revoked = false, false
		}
	case a.Kind == protocol.NoVote, a.Kind == protocol.NoVoteOurs && e.master: // the latter may count, see round.bridge
		a.Why = cmp.Or(a.Why, n.voters.Why(n.index), n.voters.Doubt())
	case a.Kind == protocol.NoAnswer:
		a.Why = cmp.Or(n.voters.Unfit(n.index), a.Why)
	case op.MayCreate() && e.outdated:
		return protocol.Failed(cmp.Or(n.voters.Unfit(n.index), error(reasonOutdated)))
	case op.MayCreate() && !e.master:
		return protocol.Failed(cmp.Or(n.voter.NoMandate(), error(reasonMoved)))
	case op.MayCreate() && a.Kind == protocol.Granted && !e.trusted:
		return protocol.Failed(reasonClock)
	case op.MayCreate() && !e.seated && !a.Revoked: // its marker votes, so it may serve other clients, and cannot bridge
		return protocol.Failed(cmp.Or(n.voters.Why(n.index), n.voters.Doubt()))
	}
	return a.Answer
}
