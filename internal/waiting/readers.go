package waiting

import (
	"slices"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// admitReaders dissolves a line of readers whose first call has won a lock. Readers do not exclude
// each other, so none of the rest has to wait for its end.
//
// The calls in the winner's group share its lock, which costs no request. The others need locks of
// their own, as their options differ. Each such group gets a new line with a name of its own, and
// all of these ask at once.
func (l *line) admitReaders(winnersGroup, lock any) {
	ls, byGroup := l.lines, map[any]*line{}
	for _, c := range l.calls {
		group := c.caller.Group()
		// A call that is asking is about to leave.
		if group == winnersGroup && !c.asking && c.caller.Share(lock) {
			c.shares = true
			ls.uncountWaiter(l.keys)
			c.wakeUp()
			continue
		}
		if byGroup[group] == nil {
			byGroup[group] = ls.open(new(line), lineID{ls.newName().Reading(), l.keys[0]}, l.keys)
		}
		c.line = byGroup[group]
		c.line.calls = append(c.line.calls, c)
		c.line.advance()
	}
	l.drop()
}

// writerProbe is a node's question whether a line still waits to write a key.
//
// New readers wait behind a writer in the queue, or else they could starve it. If that writer has
// died, they would wait for as long as the present readers keep the key, since only an offer would
// show that it is gone. So the node sends it a wake-up that offers nothing, and drops it from the
// queue unless it answers. A roll call does the same (protocol/summons.lua).
type writerProbe struct {
	node int
	key  string
}

// noteProbe remembers a probe for answerProbes. It keeps each only once, and none for a key that is
// not the line's.
func (l *line) noteProbe(node int, key string) {
	if p := (writerProbe{node, key}); !slices.Contains(l.probes, p) && slices.Contains(l.keys, key) {
		l.probes = append(l.probes, p)
	}
}

// answerProbes confirms the places that the line still wants, by joining those queues again, and
// gives up the others. It must not be called during a round: if that is won, the answer would put
// the line back into the queue.
func (l *line) answerProbes(now clock.Mono) {
	for _, p := range l.probes {
		switch {
		case l.timing.isBackingOff(now): // it wants no place for now
		case l.standsInAllQueues() || l.isBlockedBy(p.key):
			l.lines.Nodes.PassOn(p.node, []string{p.key}, protocol.Join(l.place))
		case !l.reservation.yielded: // one that has yielded has left this queue already
			l.lines.Nodes.PassOn(p.node, []string{p.key}, protocol.Leave(l.place))
		}
	}
	l.probes = l.probes[:0]
}
