package redlock

import (
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Votes and grants are kept by node, but a quorum needs different servers. While names move, one server may answer for one node and later
// for another. internal/model/names.go finds two owners if both answers count.

const reasonNameMoved = reason.Text("its name has moved during the request: one server must not vote twice")

// attribute returns node i's answer, or a failure if its server has voted in this round already. What that server has confirmed under
// another name moves to this one: it must neither count twice, nor bridge by the confirmation of another server. a.mu must be held.
func (r *round) attribute(i int, v protocol.Answer) protocol.Answer {
	a := r.acq
	if v.Server == protocol.UnknownServer || v.Kind == protocol.NoAnswer || v.Kind == protocol.TooLate {
		return v
	}
	for j := range r.votes {
		if j != i && r.votes[j].Server == v.Server {
			return protocol.Failed(reasonNameMoved)
		}
	}
	if v.Absent && !v.Revoked && r.q.arrears().HasMoved(r.q.nodes[i], r.epoch) {
		v.Absent = false // this very release may have reached it under its last name
	}
	for j := range a.grants {
		g := &a.grants[j]
		renamed := j != i && g.server == v.Server
		replaced := j == i && g.server != v.Server && g.server != protocol.UnknownServer
		switch {
		case a.phase == asking && (renamed || replaced): // both halves of an acquire are one vote
			return protocol.Failed(reasonNameMoved)
		case renamed:
			a.grants[i].keys, a.grants[i].confirmedAt, a.grants[i].seat = g.keys, g.confirmedAt, g.seat
			a.grants[i].inDoubt = a.grants[i].inDoubt || g.inDoubt
			g.server, g.keys = protocol.UnknownServer, keysUnproven
		}
	}
	if v.Kind == protocol.NoVoteOurs && a.grants[i].seat != v.Seat {
		a.grants[i].keys = keysUnproven // this is no restart, but a moved name: the server that has confirmed the lock may still vote
	}
	a.grants[i].server, a.grants[i].seat = v.Server, v.Seat
	return v
}
