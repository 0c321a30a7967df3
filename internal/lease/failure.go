package lease

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

// ReasonPending is the reason of a node for which a round has not waited.
const ReasonPending = reason.Symptom("no answer yet")

// Failure is a read-only copy of a round that has not had its effect, and what follows from its answers.
type Failure struct {
	PartOf        protocol.Op // what has failed: Acquire, Renew or Release
	Op            protocol.Op // of this round
	Resources     []string
	Need, Granted int
	Ballots       []Ballot // by node
	Begun         bool     // a request has left

	// For acquires.
	Denial
	Expiry           time.Duration // until enough of the keys in the way have expired; 0 if unknown
	Unfenced         bool          // a minority failed in a later round, for the fence or the hold of WithOnce; the others could grant another attempt
	OnceNotStored    bool          // the lock was granted, but the round for the hold of WithOnce has failed
	Spent, Contested bool          // of Adopt, see judgeAdoption
}

// Denial is whether the keys of others have made an acquire fail.
type Denial struct {
	Held     bool // the denials alone rule out a quorum
	Outvoted bool // they do not, but the acquire would have a quorum with those nodes
	Key      int  // the index of the key to wait for
}

// newFailure copies a round that has failed. For an acquire it also works out what its caller needs in order to go on: whether others have
// the keys, when those expire, and whether another attempt could succeed at once.
func newFailure(r *Round) *Failure {
	a, t := r.Acquisition, r.tally
	f := &Failure{PartOf: roundKinds[r.kind].partOf, Op: r.Op, Resources: a.Resources(), Need: t.need, Granted: t.granted,
		Ballots: slices.Clone(r.votes), Begun: r.begun, OnceNotStored: r.kind == storingOnce}
	f.Key = r.votes.obstacle(r.firstKey, a.Fair)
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

// MayHaveRefusedOthers returns whether the acquire has failed for want of answers, and may have had enough keys to refuse other callers.
func (f *Failure) MayHaveRefusedOthers() bool {
	keys := 0
	for _, b := range f.Ballots {
		if b.Sent && (!b.Cast || b.Kind != protocol.Denied) {
			keys++
		}
	}
	return f.Unfenced || !f.Held && keys > len(f.Ballots)-f.Need
}

// HasHolder returns whether the keys of one owner are enough to refuse the acquire. A waiter to whom they are only offered is no owner.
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

// CountLateDenials adds to a refused acquire the denials that came after its verdict: the first ones may have named a loser as the holder.
// It returns nil if there are none.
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

// NeedsQueue returns whether an acquire was denied for callers that may never leave the key free: those that queue pass it to each other, and
// readers overlap. The calls of polling pools do not count even if they have queued, or they would keep each other in the queue for good.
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

// expiryOf returns how long until the keys in the way have expired on so many nodes; 0 if that is unknown.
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

// obstacle returns the index of the key for which a failed acquire waits. Nodes may name different ones. A fair call waits for the last.
// An unfair one keeps to its first key while most denials name that. After a tie it changes: one of the two may be a rival's grant in a
// failing round, or left over on one node. Such a key is soon offered, and the round that follows changes back. One that is held is not.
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
