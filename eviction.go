package redlock

import (
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

const reasonEvicted = reason.Text("another server has taken its seat")

// discountEvicted takes back what servers have said while the pool could not know of their eviction, see roster.Lapse. It returns the answer
// to req, or a failure if that is such a one. a.mu must be held.
func (r *round) discountEvicted(req *nodeRequest, v protocol.Answer) protocol.Answer {
	if !r.Op.MayCreate() {
		return v
	}
	for _, lapse := range r.q.voters.Lapses() {
		g, cast := &r.acq.grants[lapse.Node], &r.votes[lapse.Node]
		if g.holds() && lapse.Covers(g.confirmedAt) {
			g.confirmedAt = lapse.From
		}
		if r.verdict == undecided && cast.Kind == protocol.Granted && lapse.Covers(r.start) {
			cast.Answer, g.keys = protocol.Failed(reasonEvicted), keysUnproven
			r.tally.granted--
			r.tally.silent++
		}
		if lapse.Node == req.node && req.sent && lapse.Covers(req.sentAt) && (v.Kind == protocol.Granted || v.Kind == protocol.NoVoteOurs) {
			v = protocol.Failed(reasonEvicted)
		}
	}
	return v
}
