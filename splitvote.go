package redlock

import (
	"cmp"
	"strconv"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// contest is who had which nodes in an acquire round that failed. It tells a held lock from a split vote, in which several calls got some
// nodes each and all give them back. Exclusion does not depend on it: it only decides whether and when to ask again.
type contest struct {
	need  int
	began time.Time // by the nodes' clocks, as in tokens

	ours    int // nodes that granted
	pending int // nodes that may still answer, or were not asked
	silent  int // nodes that failed, or have no vote
	settled int // nodes with a key that no round gives back: an older lock, an offer to a waiter, another library's value
	rivals  int // nodes with a token so recent that its round may still fail

	largest int       // the most nodes that one owner has
	first   contender // the rival that asks again before the others
}

// contender is a token that takes part in a vote.
type contender struct {
	since time.Time
	token string
}

// precedes is an order on which all clients agree. The latest token comes first, so that of a crashed client soon stops counting.
func (c contender) precedes(other contender) bool {
	return cmp.Or(c.since.Compare(other.since), cmp.Compare(c.token, other.token)) > 0
}

// newContest sorts the answers to a round. A token that was older than longestRound when it began has no round under way.
func newContest(votes []ballot, need int, began time.Time, longestRound time.Duration) contest {
	c, owned := contest{need: need, began: began}, map[string]int{}
	for _, b := range votes {
		switch {
		case !b.cast && (!b.late || b.Kind == protocol.NotSent):
			c.pending++
		case b.Kind == protocol.Granted:
			c.ours++
		case b.Kind != protocol.Denied:
			c.silent++
		default:
			name := b.Owner
			owner, isToken := token.Read(name)
			if owner.Reads { // the readers of a key are one owner, and each node may name another of them
				name = protocol.ReaderMark + strconv.Itoa(b.Key)
			}
			owned[name]++
			c.largest = max(c.largest, owned[name])
			if !isToken || owner.Revoked || began.Sub(owner.Since) > longestRound {
				c.settled++
				continue
			}
			c.rivals++
			if rival := (contender{owner.Since, b.Owner}); rival.precedes(c.first) {
				c.first = rival
			}
		}
	}
	return c
}

// contestOutcome is what a contest says about asking again.
type contestOutcome uint8

const (
	voteFinal    contestOutcome = iota // the round's error stands
	voteLeaning                        // a rival has a majority, and a quorum if the pending nodes agree
	voteSplit                          // we could have a quorum once the rivals give their nodes back
	voteHopeless                       // only rivals deny, and too few nodes answer for any of them
)

func (c contest) outcome() contestOutcome {
	withinReach := c.ours + c.pending + c.rivals
	hasMajority := c.largest >= majorityOf(withinReach+c.silent+c.settled)
	switch {
	case c.rivals == 0 || c.largest >= c.need:
		return voteFinal
	case withinReach < c.need && (c.settled > 0 || hasMajority):
		return voteFinal
	case withinReach < c.need:
		return voteHopeless
	case hasMajority && c.largest+c.pending >= c.need:
		return voteLeaning
	}
	return voteSplit
}

// isLedBy returns whether the call with our token asks again first. The others can know that only of a token that some node showed them.
func (c contest) isLedBy(ours string) bool {
	owner, _ := token.Read(ours)
	return c.ours > 0 && contender{owner.Since, ours}.precedes(c.first)
}

// hasChangedHands returns whether others have all nodes that answered, and one of them came after the contest before.
func (c contest) hasChangedHands(before contest) bool {
	return c.ours == 0 && before.rivals > 0 && c.first.since.After(before.began) && c.first.precedes(before.first)
}
