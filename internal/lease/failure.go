package lease

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

// ReasonPending is the reason given for a node whose answer a round did not wait for.
const ReasonPending = reason.Symptom("no answer yet")

// Failure is a read-only copy of a failed round, with the conclusions from its answers.
type Failure struct {
	PartOf        protocol.Op // what has failed: Acquire, Renew or Release
	Op            protocol.Op // of this round
	Resources     []string
	Need, Granted int
	Ballots       []Ballot // by node
	Begun         bool     // a request has left

	// For acquires.
	Denial
	Expiry           time.Duration // until enough conflicting keys have expired; 0 if unknown
	Unfenced         bool          // a minority failed the fence or WithOnce round; a retry may win
	OnceNotStored    bool          // the lock was granted, but storing the hold of WithOnce failed
	Spent, Contested bool          // of Adopt, see judgeAdoption
}

// Denial says whether an acquire has failed because others have the keys.
type Denial struct {
	Held     bool  // the denials alone rule out a quorum
	Outvoted bool  // not Held, but the nodes that denied would have completed a quorum
	Key      int32 // the index of the key to wait for
}

// newFailure copies a failed round. For an acquire it also works out whether others have the keys,
// when the keys expire, and whether an immediate retry could succeed.
func newFailure(r *Round) *Failure {
	a, t := r.Acquisition, r.tally
	f := &Failure{PartOf: roundKinds[r.kind].partOf, Op: r.Op, Resources: a.Resources(), Need: t.need, Granted: t.granted,
		Ballots: slices.Clone(r.votes), Begun: r.begun, OnceNotStored: r.kind == storingOnce}
	f.Key = int32(r.votes.obstacle(r.firstKey, a.Fair))
	if f.PartOf != protocol.Acquire || f.OnceNotStored {
		f.Unfenced = f.OnceNotStored && r.verdict != Won && t.silent > 0 && t.nodes-t.silent >= a.env.K
		return f
	}
	f.Held = r.verdict == Refused
	f.Outvoted = r.verdict == Unknown && t.denied > 0 && t.nodes-t.silent >= t.need
	f.Unfenced = r.kind.raisesFence() && r.verdict != Won && r.votes.ableToCarry() >= t.need
	free := t.nodes - t.denied
	if !f.Held {
		free -= t.silent
	}
	f.Expiry = r.votes.expiryOf(t.need - free)
	if r.Op.NeedsKey() {
		f.Spent, f.Contested = r.votes.judgeAdoption(t.need, a.env.Fences.Time(a.env.Clock.Mono()), a.env.BaseTimeout)
	}
	return f
}

// MayHaveRefusedOthers returns whether the acquire failed for lack of answers, but may have set
// keys on enough nodes to block other callers. An Unfenced acquire even had a quorum.
func (f *Failure) MayHaveRefusedOthers() bool {
	keys := 0
	for _, b := range f.Ballots {
		if b.Sent && (!b.Cast || b.Kind != protocol.Denied) {
			keys++
		}
	}
	return f.Unfenced || !f.Held && keys > len(f.Ballots)-f.Need
}

// HasHolder returns whether a single owner has the keys on enough nodes to refuse the acquire. A
// key that is only reserved for a waiter (an offer) has no owner.
func (f *Failure) HasHolder() bool {
	owned := map[string]int{}
	for _, b := range f.Ballots {
		if !b.Cast || b.Kind != protocol.Denied {
			continue
		}
		if denial := b.Refusal(); !protocol.IsOffer(denial.Owner) {
			name := ownerName(denial)
			if owned[name]++; owned[name] > len(f.Ballots)-f.Need {
				return true
			}
		}
	}
	return false
}

// CountLateDenials counts the denials that arrived after an acquire was refused, and returns the
// updated Failure, or nil if there were none. The first denials may have named a losing contender
// as the holder.
func (r *Round) CountLateDenials() *Failure {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	denied := r.tally.denied
	for i, b := range r.votes {
		if b.late && b.Kind == protocol.Denied && r.verdict == Refused {
			r.cast(i, b.Refusal())
		}
	}
	if r.tally.denied == denied {
		return nil
	}
	return newFailure(r)
}

// NeedsQueue returns whether a call with WithPolling must join the nodes' queues after all, because
// it was denied by callers that may never leave the key free: queued callers pass the key to each
// other, and readers overlap. Calls of polling pools do not count even if queued, or they would
// keep each other in the queue forever.
func (r *Round) NeedsQueue() bool {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	return slices.ContainsFunc(r.votes, func(b Ballot) bool {
		if b.Kind != protocol.Denied {
			return false
		}
		value := b.Refusal().Owner
		if protocol.IsOffer(value) {
			return !protocol.Place(value).Waiter().Polls()
		}
		owner, isToken := token.Read(value)
		return isToken && !owner.Revoked && (owner.Reads || !token.Polls(value))
	})
}

// expiryOf returns how long until the conflicting keys have expired on the given number of nodes,
// so that a waiter knows when to ask again; 0 if unknown.
func (votes ballots) expiryOf(nodes int) time.Duration {
	var left []time.Duration
	for _, b := range votes {
		if b.Cast && b.Kind == protocol.Denied && b.Refusal().MayExpire() {
			left = append(left, b.Refusal().Left)
		}
	}
	if nodes < 1 || nodes > len(left) {
		return 0
	}
	slices.Sort(left)
	return left[nodes-1] + time.Millisecond // the nodes count whole milliseconds, rounded down
}

// obstacle returns the index of the key for which a failed acquire should wait. Denials may name
// different keys. A fair call waits for the highest index. An unfair call stays with firstKey, the
// key that it has waited for so far, while most denials name it.
//
// On a tie the call switches, because either key may be only a rival's grant in a failing round, or
// a leftover on one node. A wrong switch corrects itself: unlike a held key, that key is soon free
// and offered to the call, and the next round switches back.
func (votes ballots) obstacle(firstKey int, fair bool) int {
	var first, others, last int
	for _, b := range votes {
		switch {
		case !b.Cast || b.Kind != protocol.Denied:
		case b.Refusal().Key == firstKey && !fair:
			first++
		default:
			others, last = others+1, max(last, b.Refusal().Key) // a renewal does not name its key
		}
	}
	if others == 0 || first > others {
		return firstKey
	}
	return last
}
