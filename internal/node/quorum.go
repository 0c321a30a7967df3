package node

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/voters"
)

// quorum tells each node of a group whether the others can spare it. Once the members are added, a
// quorum is safe for concurrent use.
type quorum struct {
	voters  *voters.Voters
	members []*member
	turn    chan struct{} // see member.takeTurn
}

// wakeLate has the nodes that are behind ask again whether they are needed.
func (q *quorum) wakeLate() {
	for _, m := range q.members {
		if m.link.isBehind() {
			m.wake.signal()
		}
	}
}

// member is one node's entry in a quorum. Its methods are for the goroutine of that node's Run.
// Other members read only the atomic fields of its link and its sender.
type member struct {
	// Read-only.
	quorum  *quorum
	index   int
	timeout time.Duration // see Node.timeout
	wake    wakeup
	box     *mailbox
	link    *link
	sender  *sender

	// Written by Run, and read by any goroutine.
	neededAt clock.AtomicMono // when rounds last waited for it beyond a node timeout; 0 if never
}

// isNeeded returns whether the quorum needs the node: for new rounds, or for one under way. Others
// may have failed that round, although they answer by now.
func (m *member) isNeeded() bool {
	return m.isNeededForNewRounds() || slices.ContainsFunc(append(m.sender.requests(), m.box.queued()...), func(r *Request) bool {
		round, ok := r.Handler.(Round)
		return ok && round.NeedsAnswer()
	})
}

// isNeededForNewRounds returns whether the other nodes that vote and answer in time are too few for
// a quorum.
func (m *member) isNeededForNewRounds() bool { return m.countOthers(atOnce) < m.quorum.voters.Need }

// mayBeNeeded is isNeededForNewRounds, but does not rely on nodes that are about to be late as
// well. Of several nodes that have stalled together, one notices first.
func (m *member) mayBeNeeded(now clock.Mono) bool {
	return m.countOthers(now.Add(-m.timeout/2)) < m.quorum.voters.Need
}

// countOthers leaves out nodes that have owed an answer since before the given time.
func (m *member) countOthers(silentBefore clock.Mono) (count int) {
	for _, other := range m.quorum.members {
		switch state := other.link.state(); {
		case other == m:
		case state == finished,
			state == answering && other.sender.isPrompt() && other.sender.owesSince.Load() >= silentBefore && m.quorum.voters.Votes(other.index):
			count++
		}
	}
	return count
}

// takeTurn lets one node at a time find that it can be spared, and fail its requests. Otherwise two
// could leave a round that can spare only one. Only Run may call it, with no mutex held.
func (m *member) takeTurn() (done func()) {
	m.quorum.turn <- struct{}{}
	return func() { <-m.quorum.turn }
}
