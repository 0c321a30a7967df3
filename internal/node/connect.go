package node

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// A node that takes longer than a node timeout to connect is down meanwhile, so that it holds up nobody. The dial goes on in the background,
// within the client's own dial timeout.

// reconnectPauses are the waits before each try to replace a connection that was cut under requests.
var reconnectPauses = []time.Duration{0, 2 * time.Millisecond, 8 * time.Millisecond, 20 * time.Millisecond}

// connect makes the first connection, replaces one, or looks for a node that is down.
func (n *Node) connect() {
	n.link.reconnect = false
	start := n.clock.Mono()
	var err error
	for _, pause := range reconnectPauses {
		time.Sleep(pause)
		if err = n.awaitConn(); err == nil {
			return
		}
		if !n.sender.hasResends() || n.clock.Mono().Sub(start) >= n.timeout {
			break
		}
	}
	n.markDown(reason.Of(err), start.Add(n.timeout).Sub(n.clock.Mono()))
}

// awaitConn waits for a new connection: for a node timeout, or until the closing pool gives up. A dial that takes longer goes
// on, and the next call waits for it again. On success the node is up.
func (n *Node) awaitConn() error {
	late, cancel := overtime.WithTimeout(context.Background(), n.timeout, overtime.ForConnection)
	defer cancel()
	if n.link.dialing == nil {
		n.link.dialing = n.dialer.Start(dial.ForRequests, n.sender.networkTrip())
	}
	for {
		var givenUp <-chan time.Time
		if by, closing := n.box.closeDeadline(); closing {
			givenUp = time.After(by.Sub(n.clock.Mono()))
		}
		select {
		case made := <-n.link.dialing.Done():
			if n.link.stopDialing(); made.Err != nil {
				return n.dialer.WhyFailed(made.Err)
			}
			return n.useConn(made)
		case <-n.wake:
			if n.box.needsNoConnection() {
				return reason.Closed
			}
			continue
		case <-givenUp:
		case <-late.Done():
		}
		if n.link.isConnecting(n.clock.Mono()) {
			return reasonConnecting
		}
		return n.dialer.WhyLate(n.link.dialing)
	}
}

// useConn makes a new connection the node's, or closes it if another node has that server.
func (n *Node) useConn(made dial.Result) error {
	runID, _ := n.voters.Identify(n.index, made.Inspection)
	server := protocol.ServerIDOf(runID)
	if err := n.identity.claim(server); err != nil {
		made.Conn.Close()
		return err
	}
	n.voters.AssignServer(n.index, runID)
	n.lookup.last = n.clock.Mono()
	n.link.open(made.Conn, n.wake)
	n.link.used(n.clock.Now().Boot) // the wait for it was no silence
	n.ledger.connected(n.box, server)
	n.sender.connected(made.Handshake)
	n.box.markUp()
	n.voter.HeardFirstCensus(made.Location)
	n.voter.Connected(made.Inspection, made.Clock)
	n.health.reportBack()
	return nil
}

// renewLogin sends a new token of a credentials provider on the connection for requests. It needs no timer: a connected node reads its
// server's clock every second.
func (n *Node) renewLogin() {
	if n.link.isOpen() {
		n.link.conn.RenewLogin(func(auth redis.Cmder) { n.Exchange(auth) })
	}
}

// replaceConn closes the connection. The next one is made at once.
func (n *Node) replaceConn() {
	n.disconnect()
	n.health.reconnects.Add(1)
	n.link.reconnect = true
}

// replaceSilent closes a connection that was silent for too long, before it is used.
func (n *Node) replaceSilent() {
	now := n.clock.Now().Boot
	if n.link.isOpen() && n.link.isSilent(now) {
		n.drain()
		n.disconnect()
		n.health.reconnects.Add(1)
		n.voter.Connecting()
	}
	n.link.used(now)
}

// drain waits until the window is empty, for a connection that is to be replaced. It sends no further request.
func (n *Node) drain() {
	for n.collect(); n.sender.hasInFlight(); n.collect() {
		n.alarm.sleep(clock.Forever)
	}
}

// disconnect closes the connection. Nothing may be in flight: see drain and sender.closeWindow.
func (n *Node) disconnect() {
	n.lookup.stop()
	n.link.close()
}

// isIdle returns whether nobody needs the node now.
func (n *Node) isIdle() bool {
	return n.link.dialing == nil && n.sender.pending() == 0 && n.voters.MayDisconnect() && n.box.isIdle()
}

// disconnectIdle closes the connection until somebody wants a lock again. Then all nodes are connected as they were at first.
func (n *Node) disconnectIdle() {
	n.voter.Connecting()
	if !n.isIdle() { // somebody came just now, who may not have seen that we are away: stay
		return
	}
	n.disconnect()
	n.identity.resign()
	n.box.markIdle()
	n.sender.freeMemory()
	n.alarm.sleep(clock.Forever)
}
