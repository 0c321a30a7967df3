package node

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// An answer says what a server did. Whether that counts as a vote depends on the server: it may have failed over, or its clock may have
// jumped. The voter has the rules; this file applies them to the answers of one pipeline.

// evidence is what a pipeline has shown of its server.
type evidence struct {
	master  bool  // no replica can have replaced it while it answered
	trusted bool  // its clock has kept pace with ours
	micros  int64 // its time by the last grant of an acquire; 0 without one
}

// probe is a check that the server is still the master. It must run behind the requests for which it vouches.
type probe struct {
	cmd   redis.Cmder // nil: none is needed
	asked time.Duration
}

// appendProbe adds a probe to the pipeline, if the voter wants one.
func (n *Node) appendProbe(now time.Duration) probe {
	p := probe{n.voter.Proof(now), now}
	if p.cmd != nil {
		n.cmds = append(n.cmds, p.cmd)
	}
	return p
}

// lacksProbe returns whether a pipeline without a probe took so long that its grants need one after all.
func (n *Node) lacksProbe(p probe, answers []answer) bool {
	return p.cmd == nil && slices.ContainsFunc(answers, answer.holds) && n.voter.NeedsProof(n.clock.Mono())
}

// holds returns whether the server says that the keys are ours.
func (a answer) holds() bool {
	return a.to.Op.MayCreate() && (a.Kind == protocol.Granted || a.Kind == protocol.NoVoteOurs)
}

// examine tells the voter what a pipeline has shown. A grant carries the server's time, so a step of its clock shows before the grant counts.
func (n *Node) examine(answers []answer, p probe, asked clock.Instant) (e evidence) {
	noVote, moved := false, false
	for _, a := range answers {
		e.micros = max(e.micros, a.Micros)
		noVote = noVote || a.Kind == protocol.NoVote || a.Kind == protocol.NoVoteOurs
		moved = moved || movedAway(a.Why)
		n.clockStale = n.clockStale || a.Kind == protocol.TooLate
	}
	e.master = n.voter.Proven(p.cmd, p.asked)
	e.trusted = e.micros == 0 || n.voter.Compare(voters.Sample{Micros: e.micros, Asked: asked, Heard: n.voters.Now()})
	if noVote {
		n.voter.DoubtMarker()
	}
	if moved {
		n.voter.DoubtServer()
	}
	return e
}

// movedAway returns whether a server refuses writes as an old master does: it is a replica by now, or its replicas have left it.
func movedAway(why error) bool {
	return why != nil && (strings.HasPrefix(why.Error(), "READONLY") || strings.HasPrefix(why.Error(), "NOREPLICAS"))
}

// proven returns as much of an answer as the evidence supports, with the reason if it is no vote.
func (n *Node) proven(a answer, e evidence) protocol.Answer {
	switch op := a.to.Op; {
	case op.Releases():
		if !e.master || a.to.mayRunTwice() { // its first copy may have removed the token
			a.Absent, a.Revoked = false, false
		}
	case a.Kind == protocol.NoVote, a.Kind == protocol.NoVoteOurs && e.master: // the latter may count, see round.bridge
		a.Why = cmp.Or(a.Why, n.voters.Why(n.index), n.voters.Doubt())
	case a.Kind == protocol.NoAnswer:
		a.Why = cmp.Or(n.voters.Unfit(n.index), a.Why)
	case op.MayCreate() && !e.master:
		return protocol.Failed(cmp.Or(n.voter.NoMandate(), error(reasonMoved)))
	case op.MayCreate() && a.Kind == protocol.Granted && !e.trusted:
		return protocol.Failed(reasonClock)
	}
	return a.Answer
}
