package redlock

import (
	"slices"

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
	if g := &a.grants[i]; g.holds() && g.server != v.Server && r.q.nodes[i].WasShared() {
		g.keys = keysUnproven // this may be no restart, but a corrected name: then the confirmation is another server's
	}
	if had := a.grants[i].server; had != v.Server && had != protocol.UnknownServer {
		r.beforeForgetting(i, v)
	}
	for j := range a.grants {
		g := &a.grants[j]
		renamed := j != i && g.server == v.Server
		replaced := j == i && g.server != v.Server && g.server != protocol.UnknownServer
		switch {
		case a.phase == asking && (renamed || replaced): // both halves of an acquire are one vote
			return protocol.Failed(reasonNameMoved)
		case renamed:
			a.grants[i].keys, a.grants[i].confirmedAt = g.keys, g.confirmedAt
			a.grants[i].inherit(g)
			g.server, g.keys = protocol.UnknownServer, keysUnproven
		case replaced && r.q.voters.Guard > 0 && !v.Revoked: // it votes, so this is no restart: the keys may be on the other server
			v.Absent = false
		}
	}
	a.grants[i].server = v.Server
	return v
}

// followServers makes a release reach the servers that got the keys under another name. a.mu must be held.
func (q *quorum) followServers(a *acquisition) {
	for i, n := range q.nodes {
		server := n.Server()
		if server == protocol.UnknownServer {
			continue
		}
		if a.strays != nil && slices.Contains(a.strays[:], server) {
			a.grants[i].mayHold = true
		}
		for j := range a.grants {
			if g := &a.grants[j]; j != i && g.server == server {
				a.grants[i].inherit(g)
			}
		}
	}
}

// beforeForgetting makes a release reach the server that has last answered for node i, now that another one answers v. Unless that is a
// restart, the first one may come back under the name of any node that has no server. If it may be one, Close must not wait for a
// dead node: the server gets the release only if it is back by then. a.mu must be held.
func (r *round) beforeForgetting(i int, v protocol.Answer) {
	a, g := r.acq, &r.acq.grants[i]
	votes := r.Op.MayCreate() && r.q.voters.Guard > 0 && v.Kind != protocol.NoVote && v.Kind != protocol.NoVoteOurs
	noRestart := votes || r.q.nodes[i].WasShared()
	if g.mayHold {
		a.strays = a.strays.with(g.server)
	}
	for j, n := range r.q.nodes {
		if server := n.Server(); server == g.server || server == protocol.UnknownServer && noRestart {
			a.grants[j].inherit(g)
		}
	}
}

// strays are the last servers that may have a lock's keys, and for whose nodes other servers have answered since. One that has restarted
// never comes back.
type strays [4]protocol.ServerID

// with adds a server, and forgets the oldest. s may be nil.
func (s *strays) with(server protocol.ServerID) *strays {
	if s == nil {
		s = new(strays)
	}
	if !slices.Contains(s[:], server) {
		copy(s[1:], s[:])
		s[0] = server
	}
	return s
}

// inherit notes that the node may have the keys that a server got under another node's name.
func (g *grant) inherit(from *grant) {
	if from.mayHold {
		g.mayHold, g.everHeld, g.inDoubt = true, g.everHeld || from.everHeld, g.inDoubt || from.inDoubt
	}
}

// missedRelease is a release that the server with the keys has not answered. Its node may have left that server.
type missedRelease struct {
	*nodeRequest
	holder protocol.ServerID // that server, if it has answered an earlier request
}

// noteMissed keeps a release that its holder has not answered. a.mu must be held.
func (r *round) noteMissed(req *nodeRequest, v protocol.Answer) {
	if holder := r.acq.grants[req.node].server; r.Op.Releases() && (holder == protocol.UnknownServer || holder != v.Server) {
		r.missed = append(r.missed, missedRelease{req, holder})
	}
}

// takeMissed returns those releases once all nodes have answered. Any earlier, one could overtake the round's own request to its server,
// and the missing key would count towards a loss. a.mu must be held.
func (r *round) takeMissed() []missedRelease {
	if r.outstanding > 0 {
		return nil
	}
	return r.missed
}
