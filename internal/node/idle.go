package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// maxSilence is how long a connection may be silent and still be used. Nodes are asked at least once a second. So if a connection was
// silent for longer, this process or its machine stood still, and a firewall or a server may have dropped the connection.
const maxSilence = 5 * time.Second

// replaceSilent closes a connection that was silent for too long, before it is used.
func (n *Node) replaceSilent() {
	now := n.clock.Now().Boot
	if n.conn != nil && n.IsSilent(now) {
		n.drain()
		n.disconnect()
		n.reconnects.Add(1)
		n.voter.Connecting()
	}
	n.lastUse.Store(int64(now))
}

// stillInUse keeps several slow exchanges in a row from looking like silence. It does not hide a pause of this process from replaceSilent.
func (n *Node) stillInUse() {
	if now := n.clock.Now().Boot; !n.IsSilent(now) {
		n.lastUse.Store(int64(now))
	}
}

// IsSilent returns whether the connection was silent for too long. The time in which the node may just be answering does not count.
func (n *Node) IsSilent(now time.Duration) bool {
	return now-time.Duration(n.lastUse.Load()) >= max(maxSilence, 2*n.timeout)
}

// isIdle returns whether nobody needs the node now.
func (n *Node) isIdle() bool {
	if n.dialing != nil || n.flights.len()+n.again.len() > 0 || !n.voters.MayDisconnect() {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.undos.take(n.clock.Mono(), 0) // drops what has run out by itself
	return !n.closing && n.queues.len() == 0 && n.undos.len() == 0
}

// disconnectIdle closes the connection until somebody wants a lock again. Then all nodes are connected as they were at first.
func (n *Node) disconnectIdle() {
	n.voter.Connecting()
	if !n.isIdle() { // somebody came just now, who may not have seen that we are away: stay
		return
	}
	n.disconnect()
	n.leaveSeat()
	n.mu.Lock()
	n.down = nil
	if n.queues.len() == 0 {
		n.queues = queues{}
	}
	n.mu.Unlock()
	// Let go of what these have grown to.
	n.spare, n.args, n.answers = nil, nil, nil
	n.sleep(clock.Forever)
}
