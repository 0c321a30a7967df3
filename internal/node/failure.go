package node

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// Each request that has left ends in one of these ways:
//
//	answered         its handler gets what the answer proves
//	timed out        it fails with all behind it, and is not sent again. The node is down, and gets no requests until it can be reached
//	connection cut   it is sent once more with all behind it, in their order, on a new connection
//	call refused     it is sent once more, alone, after the script is loaded
//
// A request that timed out or was cut off may still be applied. undo.go removes what it leaves.

// windowFailed deals with the requests of a connection that has timed out or was cut. A new one is tried at once.
func (n *Node) windowFailed(fault error) {
	switch now := n.clock.Mono(); {
	case isTimeout(fault):
		n.timeouts.Add(1)
		if oldest := n.flights.front(); oldest.load > minWork { // less is not the cause
			n.pace.adjust(oldest.load, now.Sub(oldest.asked.Mono))
		}
		n.giveUp(reason.Timeout(n.timeout), 0)
	case slices.ContainsFunc(n.flights.all(), (*flight).isVoters) && n.cuts.add(now, n.timeout) > maxCuts:
		n.giveUp(reason.Of(fault), n.timeout)
	default:
		n.closeWindow(func(f *flight, r *Request) { n.sendAgain(f, r, fault) })
		n.replaceConn()
	}
}

// maxCuts is how many connections that were cut under the voter's commands are replaced within a node timeout. A proxy may hang up on one
// that it sends on each new connection. Requests cause no such loop: each is sent again only once.
const maxCuts = 16

// recentCount counts events in periods.
type recentCount struct {
	began clock.Mono
	count int
}

// add returns how many events the current period has with this one.
func (c *recentCount) add(now clock.Mono, period time.Duration) int {
	if now.Sub(c.began) >= period {
		*c = recentCount{began: now}
	}
	c.count++
	return c.count
}

// giveUp ends the connection, and fails all that is in flight or queued.
func (n *Node) giveUp(why error, probeIn time.Duration) {
	n.closeWindow(func(f *flight, r *Request) { n.fail(r, f.wrote, why) })
	n.disconnect()
	n.markDown(why, probeIn)
}

// closeWindow delivers the answers that have come, and calls unanswered for the other requests in flight, in their order.
func (n *Node) closeWindow(unanswered func(*flight, *Request)) {
	if n.window == nil {
		return
	}
	n.window.close()
	for f := n.flights.front(); f != nil; f = n.flights.front() {
		f.voided = f.voided || n.lacksProbe(f)
		for _, r := range n.settle(f, n.voters.Now()) {
			unanswered(f, r)
		}
	}
}

// fail answers a request whose fate is unknown. If it may have left, its token is in doubt. A release goes to the undo list.
func (n *Node) fail(r *Request, wrote bool, why error) {
	n.noteDoubt(r, wrote)
	if r.Op.Releases() {
		n.mu.Lock()
		n.undoLaterLocked(r)
		n.mu.Unlock()
	}
	r.Handler.Answered(protocol.Failed(why))
}

// markDown takes the node out of every round until it can be reached again. It answers what waits to be sent. Releases go to the undo list.
func (n *Node) markDown(why error, probeIn time.Duration) {
	n.leaveSeat()
	n.probeAt = n.clock.Mono().Add(probeIn)
	unsent := n.again.flush()
	n.mu.Lock()
	wasUp, closing, connecting := n.down == nil, n.closing, n.isConnecting()
	if wasUp || !connecting { // or else the reason that it went down for says more
		n.down = why
	}
	for l := range n.queues {
		unsent = append(unsent, n.queues[l].flush()...)
	}
	n.mu.Unlock()
	switch {
	case !connecting:
		n.voter.Away()
		if n.voters.IsOutage(why) && !n.voters.MaySuffice() {
			n.probeAt = min(n.probeAt, n.clock.Mono().Add(voters.OutagePause))
		}
	case wasUp:
		n.voter.Connecting()
	}
	if !connecting && !closing && !n.reportedLost { // before the events that the failed requests cause
		n.reportedLost = true
		n.events.NodeLost(n.name, why)
	}
	for _, r := range unsent {
		n.fail(r, false, why)
	}
}

// sendAgain has a request of a cut connection sent once more, ahead of the queues. The first copy may still be applied. So the token is in
// doubt until the request's latest second, whatever the answer is.
func (n *Node) sendAgain(f *flight, r *Request, cause error) {
	if r.Resent || n.clock.Mono().Sub(f.asked.Mono) >= r.Timeout {
		n.fail(r, f.wrote, reason.Of(cause))
		return
	}
	n.noteDoubt(r, f.wrote)
	r.Resent, r.unrun = true, r.unrun || !f.wrote
	n.again.push(r)
}

// sendRefusedAgain has requests sent once more whose call the server has refused. It may refuse all that is in flight, too. Those keep their
// order, because nothing leaves the queues until they have landed.
func (n *Node) sendRefusedAgain(f *flight, refused []*Request) {
	for _, r := range refused {
		r.Resent = true
		n.again.push(r)
	}
	if len(refused) > 0 {
		n.reloadScript(f)
	}
}

// reloadScript has the script loaded before the next call, unless that was done after f left.
func (n *Node) reloadScript(f *flight) {
	if f.number > n.loadedBy {
		n.scriptLost, n.loadedBy = true, n.pipelines.Load()
		n.holdQueues()
	}
}

// takeAgain fills an empty batch with requests that are sent again. It leaves out what nobody wants any more, such as an acquire whose
// release has passed it meanwhile.
func (n *Node) takeAgain(batch []*Request) (_ []*Request, work int) {
	now := n.clock.Now()
	for n.again.len() > 0 && work < n.pace.batch() {
		if r := n.again.pop(); r.Handler.Sending(now) {
			batch, work = append(batch, r), work+r.work()
		} else {
			r.Handler.Answered(protocol.Failed(reasonNeverSent))
		}
	}
	return batch, work
}
