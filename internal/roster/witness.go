package roster

import (
	"slices"

	"github.com/redlock/redlock/internal/clock"
)

// Rule 7 (docs/safety.md): a server that claims a seat evicts the previous one, but clients go on
// counting that until they read of the claim. If the new server's restart delay began with its
// claim, it could end while the old server still grants locks. So the delay begins only when the
// claim has its witnesses: other nodes that vote and store it, and that are a majority of all
// nodes. Every quorum with the evicted server includes one of them, and a pool reads a node's
// roster less than a term (F) before it counts that node's grant.
//
// The witnesses must have the claim at the same time, but they are read one after the other, and
// one may lose its data in between. So all are read a second time.
//
// Rule 8: if one of three nodes is dead and another restarts, that majority does not exist, and the
// restarted node would never vote again. So if too few nodes vote, all that answer are the
// witnesses. A new address during a partition looks the same, which is why assumption 6 rules that
// out.

// storedClaim is when a node's claim was first seen on enough witnesses. Readings from then on
// count as the second ones.
type storedClaim struct {
	record Record
	at     clock.Mono
}

// ClaimProgress is how far a claim is known to its witnesses.
type ClaimProgress uint8

// The steps towards the beginning of a claim's restart delay.
const (
	ClaimPending ClaimProgress = iota // too few witnesses have shown it, or shown it again
	// ClaimStored means that enough have just shown it for the first time: the caller must have
	// each node ask NeedsReread.
	ClaimStored
	ClaimWitnessed // enough have shown it again: the restart delay may begin
)

// CheckClaim returns how far node i's claim r is known to the other nodes. It returns ClaimStored
// once for each claim, and ClaimPending if r is no longer that node's record.
func (t *SeatTable) CheckClaim(i int, r Record, present []Presence, now clock.Mono) ClaimProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n := &t.nodes[i]; {
	case n.status.Record != r:
	case n.claimStored.record == r:
		if t.isWitnessedLocked(i, present, n.claimStored.at) {
			return ClaimWitnessed
		}
	case t.isWitnessedLocked(i, present, 0):
		n.claimStored = storedClaim{r, now}
		return ClaimStored
	}
	return ClaimPending
}

// NeedsReread returns whether node i's roster has to be read again, because another node's claim
// has become ClaimStored since the last reading.
func (t *SeatTable) NeedsReread(i int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.needsRereadLocked(i)
}

// needsRereadLocked is NeedsReread for a caller that holds t.mu.
func (t *SeatTable) needsRereadLocked(i int) bool {
	for j := range t.nodes {
		if j != i && t.nodes[i].Asked.Mono < t.nodes[j].claimStored.at {
			return true
		}
	}
	return false
}

// SetRefusesWrites notes whether node i has refused the last write to its roster, as a server does
// after a failed snapshot. Such a server renews no lock either, so no claim waits for it to become
// a witness.
func (t *SeatTable) SetRefusesWrites(i int, refuses bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nodes[i].refusesWrites = refuses
}

// isWitnessedLocked returns whether enough other nodes have shown node i's record, in readings that
// were asked for since the given time. t.mu must be held.
func (t *SeatTable) isWitnessedLocked(i int, present []Presence, since clock.Mono) bool {
	s := t.nodes[i].status
	shows := func(j int) bool {
		w := &t.nodes[j]
		return j != i && w.Asked.Mono >= since && w.stored.Seats != nil && w.stored.Seats[s.Seat] == s.Record
	}
	vote, answer := t.countLocked(present, shows)
	_, lack := t.countLocked(present, func(j int) bool { return j != i && !shows(j) && !t.nodes[j].refusesWrites })
	switch {
	case vote >= t.majority: // rule 7
		return true
	case lack > 0, slices.Contains(present, Connecting):
		// Rule 8 takes every node that answers, or may be about to.
		return false
	case s.Contends:
		// A server that another address has evicted has not restarted, and the clients of the other
		// list may still reach the nodes that we do not. So all nodes have to answer.
		return answer+1 == len(t.nodes)
	}
	// The claimant itself counts too. Without a majority, this pool may be the one that is cut off.
	return answer+1 >= t.majority
}

// countLocked returns how many of the chosen nodes vote and count by the roster, and how many
// answer and have had their roster read. The second number includes the first. t.mu must be held.
func (t *SeatTable) countLocked(present []Presence, chosen func(j int) bool) (vote, answer int) {
	for j, p := range present {
		if s := t.nodes[j].status; p >= Waiting && s.Stage != Unread && chosen(j) {
			if answer++; p == Voting && s.Counts() {
				vote++
			}
		}
	}
	return vote, answer
}
