package waiting

import (
	"slices"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A split vote for one key ends by itself. Each contender stays in the queue of every node, so a node that is given back goes to the earliest
// of them, and stays with it. An unfair call for several keys stands in one queue only, and passes on what else it is offered. Rivals for
// two of its keys can then take turns on some nodes for ever, while it keeps them from a quorum with the others:
//
//	nodes 1 to 3   [a b: the call      ][a b: the call      ][a b: the call      ]
//	nodes 4 and 5  [a: a rival         ][b: another rival   ][a: a rival         ]
//
// So after a split vote it insists: it asks as a fair call does, until the rivals' rounds are over. That is short, for it keeps free keys
// from others, and half as long again is left to those before it insists once more.

// insist begins that time if the call's last round was split. ls.mu must be held.
func (l *line) insist(ls *Lines, c *Call, now clock.Mono) {
	if l.relent(ls, now); len(l.keys) == 1 || c.fair || now < l.insistsAgain {
		return
	}
	if lasts := c.asker.Contended(); lasts > 0 {
		l.insistsUntil, l.insistsAgain = now.Add(lasts), now.Add(lasts+lasts/2)
	}
}

// relent ends that time when it is up, and returns when to call it again. ls.mu must be held.
func (l *line) relent(ls *Lines, now clock.Mono) clock.Mono {
	if now < l.insistsUntil {
		return l.insistsUntil
	}
	if l.insistsUntil > 0 {
		l.insistsUntil, l.insistsAgain = 0, l.insistsAgain.Add(now.Sub(l.insistsUntil)) // a round that was under way may have outlasted the pause
		l.leaveOtherQueues(ls)
	}
	return clock.Never
}

// keepsAllPlaces returns whether the line waits in the queues of all its keys. ls.mu must be held.
func (l *line) keepsAllPlaces() bool {
	return l.insistsUntil > 0 || l.reserved.lasts > 0 && !l.yielded || l.barrier.isUp()
}

// leaveOtherQueues leaves the queues of all keys but the one in the way, unless it has another reason to stay. ls.mu must be held.
func (l *line) leaveOtherQueues(ls *Lines) {
	if l.keepsAllPlaces() {
		return
	}
	ls.tellAll(slices.Concat(l.keys[:l.denied], l.keys[l.denied+1:]), protocol.Leave(l.known))
}
