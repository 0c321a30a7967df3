package sim

import (
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// reseated checks a change of a process's roster: a claim is served only after a guard and F of
// true time.
func (k *checker) reseated(l *link, n *node, p *process, before string) {
	was, is := k.w.parseRoster(before).Own, k.w.parseRoster(n.roster(p.server())).Own
	if is.Record != was.Record {
		k.w.logf("%s claims seat %d for %s: %v", l.c.name, is.Seat, l.h.name, is.Record)
		p.claimed.in(0)
	}
	if !is.DelayOver || is == was {
		return
	}
	k.w.logf("%s gives %s its seat", l.c.name, l.h.name)
	if waited := p.claimed.ago(); waited < k.w.plan.TTL+k.w.plan.Failover {
		k.report(ruleEarly, "%s gave %s its seat after %v", l.c.name, l.h.name, waited)
	}
	k.look()
}

// lacksSeat returns whether no quorum can include a node's server, whatever its marker says. Either
// it waits for its seat, or a majority of the other nodes has a later record of that seat.
func (n *node) lacksSeat(s *peer.Server) bool {
	own := n.w.parseRoster(n.roster(s)).Own
	if own.Run == 0 {
		return false
	}
	witnesses := 0
	for _, other := range n.w.nodes {
		seats := n.w.parseRoster(other.roster(other.master().Server)).Seats
		if other != n && seats != nil && seats[own.Seat].Generation > own.Generation {
			witnesses++
		}
	}
	return own.Entry != roster.EntryFirst && !own.DelayOver || witnesses > n.w.plan.Nodes/2
}

// roster returns the node's roster on a server, as it is stored.
func (n *node) roster(s *peer.Server) (text string) {
	s.Do(func() { text = n.state(s)[protocol.RosterField] })
	return text
}

// parseRoster returns the zero roster for a text that is none.
func (w *world) parseRoster(text string) roster.Roster {
	r, _ := roster.Parse(text, w.plan.Nodes)
	return r
}
