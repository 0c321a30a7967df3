package redlock

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// ExtendFor changes the TTL of a lease that is held. A confirmation is still read as "the node has our keys for one TTL from then", and
// three rules keep that true:
//
//  1. When the TTL grows, all confirmations are dated back by as much, so that they end when they did. When it shrinks, the deadline falls.
//  2. The answer to a request for less than the present TTL is dated back likewise.
//  3. A request that shortens the keys, a cut, may be applied after a later one. While it can, its node confirms no longer TTL.
//     An answer ends that, because the script applies each cut once.
//
// The acquisition's mu must be held for all of this file.

// resizing is what a lease remembers once its terms have changed.
type resizing struct {
	longest time.Duration // expiry that any of its requests has asked for
	serial  int64         // of the last cut
	cuts    []cuts        // by node
}

// cuts are those that one node may still apply.
type cuts struct {
	shortest   time.Duration     // expiry among them; 0: there are none
	unanswered int               // how many are under way
	lastSecond int64             // of the server's clock, in which it may apply those that got no answer
	server     protocol.ServerID // which may later answer for another node
}

const reasonCut = reason.Text("it may still apply an earlier ExtendFor for a shorter time: try again in a few seconds")

// resized returns nil while a lease has its first terms.
func (l *lease) resized() *resizing { return l.tenure.orZero().resizing }

// changeTerms is rule 1. It proves nothing new: a longer lease begins when a majority has confirmed it.
func (l *lease) changeTerms(t *terms, now clock.Instant) {
	if l.resized() == nil {
		l.tenure = cmp.Or(l.tenure, &tenure{})
		l.tenure.resizing = &resizing{longest: l.life(), cuts: make([]cuts, len(l.grants))}
	}
	l.resized().longest = max(l.resized().longest, t.life())

	trusted := remaining(l.validity, l.confirmedAt, now)
	l.tenure.term = span{now, min(cmp.Or(l.term().left(now), trusted), t.longLease)}
	confirmedAt := now.Earlier(max(0, t.validity-trusted))
	l.refilledAt = l.refilledAt.Add(confirmedAt.Mono.Sub(l.confirmedAt.Mono)) // only their order matters
	for i := range l.grants {
		l.grants[i].confirmedAt = l.grants[i].confirmedAt.Earlier(max(0, t.ttl-l.ttl))
	}
	l.terms, l.confirmedAt = t, confirmedAt
}

// confirms returns from when a grant for req counts, by rule 2.
func (r *round) confirms(req *nodeRequest) clock.Instant {
	from := *cmp.Or(r.countsFrom, &req.sentAt)
	if r.acq.resized() == nil {
		return from
	}
	if latest := req.sentAt.Earlier(max(0, r.acq.ttl-r.TTL)); latest.Mono <= from.Mono {
		return latest
	}
	return from
}

// noteCut notes that all nodes are about to be asked for a cut, and returns its serial number.
func (s *resizing) noteCut(expiry time.Duration, grants []grant) int64 {
	for i := range s.cuts {
		c := &s.cuts[i]
		c.shortest, c.server = min(cmp.Or(c.shortest, expiry), expiry), grants[i].server
		c.unanswered++
	}
	s.serial++
	return s.serial
}

// discountCut is rule 3. It returns the answer to req, or a failure if a cut may yet undo that.
func (r *round) discountCut(req *nodeRequest, v protocol.Answer) protocol.Answer {
	s := r.acq.resized()
	if s == nil {
		return v
	}
	own := &s.cuts[req.node]
	if r.Op == protocol.Shorten {
		own.unanswered--
		if req.Resent || v.Kind == protocol.NoAnswer {
			own.lastSecond = max(own.lastSecond, req.LastSecond())
		}
	}
	if own.unanswered == 0 && own.lastSecond == 0 {
		*own = cuts{}
	}
	if v.Kind != protocol.Granted && v.Kind != protocol.NoVoteOurs || !r.Op.MayCreate() || r.Op == protocol.Hold {
		return v
	}
	for i := range s.cuts {
		switch c := &s.cuts[i]; {
		case c != own && (c.server != v.Server || v.Server == protocol.UnknownServer):
		case c.unanswered == 0 && v.Micros/1_000_000 > c.lastSecond:
			*c = cuts{}
		case c.shortest > 0 && c.shortest < r.acq.ttl:
			return protocol.Failed(reasonCut)
		}
	}
	return v
}
