package node

import (
	"cmp"
	"slices"

	"github.com/redlock/redlock/internal/protocol"
)

// An acquire may be denied for something that this pool has given up, because the server has
// applied an earlier attempt late, or has missed its release. That is the attempt's token, or an
// offer to the place that the attempt has left in a queue. No caller must take either for a holder.
// So the node removes it, and sends the acquire again right behind.

// maxOwnDenials is how often one acquire is sent again. A key may have several readers of ours, and
// a request several keys.
const maxOwnDenials = 3

// askAgain takes a denial, and returns true if the request will be sent again. If that has not
// helped, as when the server refuses releases, the denial becomes a failure.
func (s *sender) askAgain(a *answer) bool {
	removal := s.removalOf(a)
	switch {
	case removal == nil:
		return false
	case a.to.ownDenials == maxOwnDenials:
		a.Answer = protocol.Failed(reasonOwnKey)
		return false
	}
	a.to.ownDenials++
	s.resend.push(removal)
	s.resend.push(a.to)
	return true
}

// removalOf returns the request that removes what has denied an acquire; nil unless this pool has
// given that up.
func (s *sender) removalOf(denial *answer) *Request {
	if !denial.to.Op.Acquires() || denial.Owner == "" {
		return nil
	}
	if !protocol.IsOffer(denial.Owner) {
		return cmp.Or(s.box.releaseOf(denial.Owner), s.overtakenRelease(denial.Owner))
	}
	place, keys := protocol.Place(denial.Owner), denial.to.Keys[denial.Key:denial.Key+1]
	if waiters, ok := denial.to.Handler.(Waiters); !ok || !waiters.HasLeft(place, keys[0]) {
		return nil
	}
	return &Request{Question: &protocol.Question{Op: protocol.Pass, Keys: keys, Next: protocol.Leave(place)}, Handler: unawaited{}}
}

// overtakenRelease returns a copy of a token's release that is being sent again; nil if there is
// none. The server has refused the first one, as after SCRIPT FLUSH, and has run later requests.
func (s *sender) overtakenRelease(token string) *Request {
	again := slices.Clip(s.resend.all())
	for _, b := range s.inFlight.batches.all() {
		// Requests that are sent again have batches of their own.
		if len(b.requests) > 0 && b.requests[0].resends > 0 {
			again = append(again, b.requests...)
		}
	}
	for _, r := range again {
		if r.Op.Releases() && r.Token == token {
			return (&undo{keys: r.Keys, token: token, next: r.Next.Deferred()}).request()
		}
	}
	return nil
}
