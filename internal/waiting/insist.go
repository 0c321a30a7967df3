package waiting

import (
	"github.com/redlock/redlock/internal/clock"
)

// In a split vote, simultaneous rounds get some nodes each, and all give them back. For one key
// that ends by itself: each contender stays in the queue of every node, so a node that is given
// back goes to the earliest of them, and stays with it.
//
// An unfair call for several keys stands in the queue of only one, and passes on whatever else it
// is offered. Rivals for two of its keys can then take turns on some nodes for ever, while it keeps
// them from a quorum with the other nodes:
//
//	nodes 1 to 3   [a b: the call      ][a b: the call      ][a b: the call      ]
//	nodes 4 and 5  [a: a rival         ][b: another rival   ][a: a rival         ]
//
// So after a split vote the call insists: it asks as a fair call does, and stands in the queues of
// all its keys, until the rivals' rounds are over. The earliest contender then wins on all nodes.
// Insisting keeps free keys from other callers, so it lasts only for some round trips. The call
// then asks normally for at least half as long, so that they can take those keys.

// insisting is when a call insists.
type insisting struct {
	until     clock.Mono // 0: it does not
	notBefore clock.Mono // it may insist again from then
}

// isOn returns whether the call insists. That stays true after its time is up, until
// stopInsistingIfOver has left the queues.
func (i insisting) isOn() bool { return i.until > 0 }

// insistIfSplit has the call insist from the round that begins now, if its last one was a split
// vote.
func (l *line) insistIfSplit(c *Call, now clock.Mono) {
	l.stopInsistingIfOver(now)
	// A call for one key and a fair call stand in all their queues anyway.
	if len(l.keys) == 1 || c.fair || now < l.insisting.notBefore {
		return
	}
	if lasts := c.caller.Contended(); lasts > 0 {
		l.insisting = insisting{until: now.Add(lasts), notBefore: now.Add(lasts + lasts/2)}
	}
}

// stopInsistingIfOver leaves the additional queues once the time to insist is up. It returns when
// to call it again.
func (l *line) stopInsistingIfOver(now clock.Mono) clock.Mono {
	i := &l.insisting
	if now < i.until {
		return i.until
	}
	if i.isOn() {
		// A round that was under way may have delayed this call. The others' time to take the keys
		// begins only now.
		i.until, i.notBefore = 0, i.notBefore.Add(now.Sub(i.until))
		l.leaveOtherQueues()
	}
	return clock.Never
}
