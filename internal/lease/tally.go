package lease

import (
	"github.com/redlock/redlock/internal/protocol"
)

// tally counts the answers to one round. It knows neither nodes nor time.
//
// Rule 1 of docs/safety.md: a new lock needs K grants, and a renewal a majority. Any two such sets
// share a node, which cannot have given its keys to two owners.
type tally struct {
	nodes      int
	need       int // grants that win the round
	rivalNeeds int // grants with which another client would get the lock

	granted, denied, silent int // until the verdict

	// Evidence of a loss, counted also after the verdict.
	lacking int // voting nodes that lacked the token before the deadline
	revoked int // lacking nodes that had a revocation mark instead
}

// Verdict is the outcome of a round.
type Verdict uint8

const (
	Undecided Verdict = iota
	Won               // enough grants
	Refused           // the denials alone put the quorum out of reach
	Unknown           // too few answers
)

// add counts one node's answer.
func (t *tally) add(answer protocol.Kind) {
	switch answer {
	case protocol.Granted:
		t.granted++
	case protocol.Denied, protocol.Refilled:
		t.denied++
	default:
		t.silent++
	}
}

func (t tally) pending() int { return t.nodes - t.granted - t.denied - t.silent }

// verdict returns the outcome as soon as the pending answers cannot change it, so that a slow node
// does not set the pace.
//
// A round that can no longer be won may still have to wait, because callers act differently on
// Refused (others have the keys) and Unknown (too few nodes answered). A renewal that is refused
// because an operator has revoked the lock also waits, until it can tell whether the marks that
// replace our token keep rivals out.
func (t tally) verdict() Verdict {
	switch {
	case t.granted >= t.need:
		return Won
	case t.isRefused():
		if t.pending() > 0 && t.revoked > 0 && t.lossReason(t.granted) != Revoked {
			return Undecided // the pending answers tell whether a rival can get the lock
		}
		return Refused
	case t.granted+t.pending() < t.need && t.granted+t.silent >= t.need:
		return Unknown // out of reach, and not refused even if all the others deny
	}
	return Undecided
}

// abandoned returns the verdict of a round that ends before it is decided.
func (t tally) abandoned() Verdict {
	if t.isRefused() {
		return Refused
	}
	return Unknown
}

// isRefused returns whether the denials alone make the round fail.
func (t tally) isRefused() bool { return t.nodes-t.denied < t.need }

// isLost returns whether no majority can have had the token.
func (t tally) isLost() bool { return t.nodes-t.lacking < protocol.Majority(t.nodes) }

// isSettled returns whether a release can ignore the pending answers, because they cannot change
// whether the lock was lost. This is so once a majority had our owner token. refills is the number
// of nodes on which a renewal has just set missing keys again. Those nodes do not count towards the
// majority: the other answers to that renewal may still show a loss.
func (t tally) isSettled(refills int) bool {
	return t.pending() == 0 || t.isLost() || t.nodes-t.lacking-t.pending()-refills >= protocol.Majority(t.nodes)
}

// lossReason returns Revoked if the nodes that show an operator's revocation, plus the holding
// nodes that still have our keys, leave a rival too few nodes for a quorum. Otherwise it returns
// Taken.
func (t tally) lossReason(holding int) Reason {
	if t.revoked > 0 && t.nodes-t.revoked-holding < t.rivalNeeds {
		return Revoked
	}
	return Taken
}
