package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// ExtendFor changes the TTL of a held lease. A confirmation must still mean "the node has our keys
// for one TTL from then". Three steps keep this true:
//
//  1. When the TTL grows, all confirmations are backdated by the difference, so that their ends do
//     not move. When the TTL shrinks, the deadline moves earlier.
//  2. The answer to a request for less than the present TTL is backdated likewise.
//  3. A "cut", a request that shortens the expiry, may be applied after a later request. While this
//     is possible, the node cannot confirm a longer TTL. An answer to the cut ends the risk,
//     because the script applies each cut only once.

// resizing is what a lease remembers once its terms have changed.
type resizing struct {
	longest time.Duration // the longest expiry that any request has asked for
	serial  int64         // of the last cut
	cuts    []cuts        // by node
}

// cuts describes the cuts that one node may still apply.
type cuts struct {
	shortest   time.Duration     // the shortest expiry among them; 0: there are none
	unanswered int               // how many are in flight
	lastSecond int64             // until this server time, a cut that got no answer may apply
	server     protocol.ServerID // the server, which may later answer for another node
}

const reasonCut = reason.Text("it may still apply an earlier ExtendFor for a shorter time: try again in a few seconds")

// Resize changes the duration of a held lease for ExtendFor, and returns a round that sets the new
// expiry on the nodes. It does nothing if the handle or the lock has ended, or if choose returns an
// error. choose computes the new terms from the present terms and the rest of the minimum hold, and
// runs with the mutex held.
func (h *Handle) Resize(choose func(present *Terms, hold time.Duration) (Terms, error)) (Effects, error) {
	a := h.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	p, now := &a.proof, a.env.Clock.Now()
	if h.err != nil || p.remaining(now) <= 0 {
		return Effects{}, nil
	}
	t, err := choose(p.Terms, p.keep().left(now))
	if err != nil {
		return Effects{}, err
	}
	return Effects{Send: a.resize(&t, now).forCaller(), Reschedule: true}, nil
}

// ShortenLease makes the round that cuts a lease which is still in use at Close to a TTL, or to the
// rest of its minimum hold, because no Unlock can release it any more. It returns nil for other
// locks, and for a lease that ends sooner. termsOf returns the terms of a lease of that length.
func (a *Acquisition) ShortenLease(termsOf func(length, confirmedFor time.Duration) Terms) *Round {
	a.mu.Lock()
	defer a.mu.Unlock()
	p, now := &a.proof, a.env.Clock.Now()
	length := max(p.ConfirmedFor, p.keep().left(now))
	if a.phase != held || a.handles == nil || !p.IsLease() || p.remaining(now) <= 0 || p.lifeLeft(now) <= length {
		return nil
	}
	t := termsOf(length, p.ConfirmedFor)
	return a.resize(&t, now)
}

// resize installs a lease's new terms, and makes the round that sets the new expiry on the nodes.
func (a *Acquisition) resize(t *Terms, now clock.Instant) *Round {
	p := &a.proof
	p.changeTerms(t, now)
	r := newRound(renewing, a, t.Life())
	if s := p.resized(); r.TTL < s.longest {
		r.Op, r.Serial = protocol.Shorten, s.noteCut(r.TTL, p.grants)
	}
	return r
}

// resized returns the state of ExtendFor; nil while a lease has its original terms.
func (p *proof) resized() *resizing { return p.long.orZero().resizing }

// changeTerms installs the new terms of ExtendFor. If the TTL grows, the nodes' confirmations are
// backdated, so that their ends do not move. The deadline stays or moves earlier: a longer lease
// begins only when a majority has confirmed it.
func (p *proof) changeTerms(t *Terms, now clock.Instant) {
	if p.resized() == nil {
		p.long = cmp.Or(p.long, &longKeys{})
		p.long.resizing = &resizing{longest: p.Life(), cuts: make([]cuts, len(p.grants))}
	}
	p.resized().longest = max(p.resized().longest, t.Life())

	trusted := p.validityLeft(now)
	p.long.lifetime = Span{now, min(cmp.Or(p.lifetime().left(now), trusted), t.LongLease)}
	confirmedAt := now.Earlier(max(0, t.Validity-trusted))
	// Keep the order of refilledAt and confirmedAt, which is all that weigh uses, and let the next
	// confirmation come after the refill.
	p.refilledAt = min(p.refilledAt.Add(confirmedAt.Mono.Sub(p.confirmedAt.Mono)), now.Mono.Add(time.Nanosecond))
	for i := range p.grants {
		p.grants[i].confirmedAt = p.grants[i].confirmedAt.Earlier(max(0, t.TTL-p.TTL))
	}
	p.Terms, p.confirmedAt = t, confirmedAt
}

// backdate returns the instant from which a grant counts for one TTL. This is normally from. After
// ExtendFor, a request may have asked for less than the present TTL, so its grant counts from
// earlier.
func (p *proof) backdate(from, sentAt clock.Instant, askedFor time.Duration) clock.Instant {
	if p.resized() == nil {
		return from
	}
	return clock.Earliest(from, sentAt.Earlier(max(0, p.TTL-askedFor)))
}

// noteCut records that a request that shortens the expiry (a cut) is about to be sent to all nodes.
// It returns the serial number by which the nodes apply the cut only once.
func (s *resizing) noteCut(expiry time.Duration, grants []grant) int64 {
	for i := range s.cuts {
		c := &s.cuts[i]
		c.shortest, c.server = min(cmp.Or(c.shortest, expiry), expiry), grants[i].server
		c.unanswered++
	}
	s.serial++
	return s.serial
}

// discount turns the grant v into a failure if the node may still apply an earlier request that
// shortens the expiry (a cut) below the present TTL. Otherwise we would rely on a long expiry that
// the node then shortens.
//
// A cut that got no answer can be applied until lastSecond on the server's clock, so an answer from
// a later second proves that the cut never will be. Cuts are stored by node, but follow their
// server to another node.
func (s *resizing) discount(v *Reply, op protocol.Op, ttl time.Duration) {
	own := &s.cuts[v.Node]
	if op == protocol.Shorten {
		own.unanswered--
		if v.Resent || v.Kind == protocol.NoAnswer {
			own.lastSecond = max(own.lastSecond, v.LastSecond)
		}
	}
	if own.unanswered == 0 && own.lastSecond == 0 {
		*own = cuts{}
	}
	if v.Kind != protocol.Granted && v.Kind != protocol.NoVoteOurs || !op.MayCreate() || op == protocol.Hold {
		return
	}
	for i := range s.cuts {
		switch c := &s.cuts[i]; {
		case c != own && (c.server != v.Server || v.Server == protocol.UnknownServer):
		case c.unanswered == 0 && v.Micros/1_000_000 > c.lastSecond:
			*c = cuts{}
		case c.shortest > 0 && c.shortest < ttl:
			v.Answer = protocol.Failed(reasonCut)
			return
		}
	}
}
