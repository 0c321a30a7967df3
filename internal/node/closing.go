package node

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// Close lets the node finish its queue and its undo list. Then its goroutine ends. It gives up at
// the given time, unless it is late and the quorum needs it.
func (n *Node) Close(giveUp clock.Mono) {
	n.box.close(giveUp)
	n.Wake()
}

// Abort makes a closing node give up, however long its connection would let it last.
func (n *Node) Abort() {
	n.aborted.Store(true)
	n.link.abort()
	n.Wake()
}

// closeBy returns when the node gives up; clock.Never unless it is closing. After an answer that
// was worth waiting for, the requests behind it get their time.
func (n *Node) closeBy(st status) clock.Mono {
	switch {
	case !st.closing:
		return clock.Never
	case n.aborted.Load():
		return atOnce
	case n.member.neededAt.Load() == 0:
		return st.closeBy
	}
	return max(st.closeBy, n.member.neededAt.Load().Add(2*n.timeout))
}

// finish fails what Run leaves behind, and waits for the dialing goroutines until the pool gives
// up.
func (n *Node) finish() {
	last := down
	if n.link.state() == answering {
		last = finished // or a slow node would find itself needed in its place
	}
	n.sender.failInFlight(reason.Closed)
	n.disconnect(last)
	n.link.stopDialing()
	n.identity.resign()
	n.sender.failUnsent(n.admission.refuseRequests(reason.Closed), reason.Closed)
	n.dialer.Close(n.sender.poll().closeBy.Sub(n.clock.Mono()))
}
