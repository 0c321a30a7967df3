package node

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Epoch returns the present epoch, see ledger.
func (s *Set) Epoch() protocol.Epoch { return s.ledger.Epoch() }

// HasMoved returns whether the server of node i has left a node since an epoch.
func (s *Set) HasMoved(i int, since protocol.Epoch) bool { return s.ledger.HasMoved(s.All[i], since) }

// Micros returns the nodes' time: the median of their clocks. Unknown ones count as ahead, so that
// a new pool passes nobody.
func (s *Set) Micros(at clock.Mono) (micros int64, clocks int) {
	known := s.Fences.AppendKnown(make([]int64, 0, 16))
	if len(known) < protocol.Majority(len(s.All)) {
		return 0, len(known)
	}
	return max(1, known[(len(s.All)-1)/2]+at.SinceEpoch().Microseconds()), len(known)
}

// BaseTimeout returns the node timeout by which retries and turns are timed.
func (s *Set) BaseTimeout() time.Duration { return s.timeout }

// ReplyTimeout returns how long a node that the quorum needs may take to answer.
func (s *Set) ReplyTimeout() time.Duration { return s.Voters.ReplyTimeout }

// IsLate returns whether requests wait for node i because of its server, and not for this process.
func (s *Set) IsLate(i int) bool {
	state := s.All[i].link.state()
	return state == late || state == awaited || state == reconnecting
}

// HasStalled returns whether rounds have waited for a late node within the last d.
func (s *Set) HasStalled(d time.Duration) bool {
	since := s.clock.Mono().Add(-d)
	return slices.ContainsFunc(s.All, func(n *Node) bool { return n.link.state() == awaited || n.member.neededAt.Load() > since })
}

// EnoughVote returns whether a quorum of the nodes votes, or may in a moment.
func (s *Set) EnoughVote() bool { return s.Voters.Gate.QuorumIsPossible() }

// RoundTrip returns how long the fastest quorum took for its last answers; 0 if too few nodes are
// up.
func (s *Set) RoundTrip() time.Duration {
	var took []time.Duration
	for _, n := range s.All {
		if c := n.Counts(); c.Down == nil && c.Requests > 0 {
			took = append(took, c.RoundTrip)
		}
	}
	if len(took) < s.need {
		return 0
	}
	slices.Sort(took)
	return took[s.need-1]
}

// Abandoned returns the keys in which tokens that this pool has given up may be on enough nodes to
// refuse an acquire.
func (s *Set) Abandoned() (keys []string) {
	var undoing []*Node
	for _, n := range s.All {
		if c := n.Counts(); c.Down == nil && c.UndoPending > 0 {
			undoing = append(undoing, n)
		}
	}
	spare := len(s.All) - s.need
	if len(undoing) <= spare { // a faulty minority may have very many
		return nil
	}
	nodes := map[string]int{}
	for _, n := range undoing {
		for key := range n.box.undoKeys() {
			if nodes[key]++; nodes[key] == spare+1 {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// Unconfirmed counts releases that lack confirmations.
type Unconfirmed struct {
	ByNodes  int // once for each node that has not confirmed them
	ByQuorum int // those whose keys may be on enough nodes to keep the next owner out
}

func (s *Set) unconfirmed() (u Unconfirmed) {
	spare, nodes := len(s.All)-s.need, map[string]int{}
	for _, n := range s.All {
		u.ByNodes += n.Counts().UndoPending
		tokens := append(n.box.undoTokens(), s.ledger.owedTokens(n.box)...)
		slices.Sort(tokens)
		for _, token := range slices.Compact(tokens) {
			nodes[token]++
			if nodes[token] == spare+1 {
				u.ByQuorum++
			}
		}
	}
	return u
}

// MajorityVotesIn returns how long until a majority votes: 0 if it does, clock.Forever if too few
// nodes vote or wait.
func (s *Set) MajorityVotesIn() time.Duration {
	waits := make([]time.Duration, len(s.All))
	for i := range waits {
		if waits[i] = s.Voters.VotesIn(i); waits[i] == 0 && !s.Voters.Votes(i) {
			waits[i] = clock.Forever
		}
	}
	slices.Sort(waits)
	return waits[protocol.Majority(len(s.All))-1]
}
