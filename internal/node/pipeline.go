package node

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// A batch leaves in one pipeline, which has a node timeout to be answered. Each request ends in one of these ways:
//
//	answered         its handler gets what the answer proves
//	timed out        it fails, and is not sent again. The node is down, and gets no requests until it can be reached
//	connection cut   it is sent once more, on a new connection
//	call refused     it is sent once more, alone, after the script is loaded
//
// A request that timed out or was cut off may still be applied. undo.go removes what it leaves.

// sendBatch sends a batch, and returns when every request has its answer or has failed.
func (n *Node) sendBatch(batch []*Request) {
	// 1. Send. The server refuses to create a key after the request's latest second.
	asked := n.voters.Now()
	for _, r := range batch {
		if r.Op.MayCreate() && r.latest == 0 {
			r.latest = n.server.latestSecond(asked.Mono, r.Timeout)
		}
	}
	n.cmds = n.cmds[:0]
	n.pack(batch)
	probe := n.appendProbe(asked.Mono)
	err, wrote := n.exchange(asked.Mono)
	if err == nil || isTimeout(err) {
		n.pace(len(batch), n.clock.Mono()-asked.Mono)
	}

	// 2. Deliver the answers.
	answers, unanswered := n.unpack(batch)
	if err == nil && n.lacksProbe(probe, answers) {
		n.cmds = n.cmds[:0]
		probe = n.appendProbe(n.clock.Mono())
		err, _ = n.exchange(probe.asked)
	}
	n.deliver(answers, n.examine(answers, probe, asked), asked.Mono)

	// 3. Fail the other requests, or send them again.
	switch {
	case err != nil && isTimeout(err):
		n.timeOut(unanswered, wrote)
	case err != nil:
		n.disconnect()
		n.sendAgain(unanswered, asked.Mono, wrote, err)
	case len(unanswered) > 0:
		n.loadScript(unanswered, asked.Mono)
	}
}

// latestSecond is the last second of the node's clock at which a request that starts at start and is waited for until
// timeout may be applied: start + timeout, rounded up, plus one second for a rate that differs and for what the
// reading's own round trip hides.
func (s serverClock) latestSecond(start, timeout time.Duration) int64 {
	at := s.micros + int64((start-s.asked+timeout)/time.Microsecond)
	return (at+999_999)/1_000_000 + 1
}

// exchange runs n.cmds. wrote says whether any of their bytes may have left.
func (n *Node) exchange(asked time.Duration) (err error, wrote bool) {
	before := n.conn.wire.written.Load()
	err = n.conn.exchange(n.cmds)
	n.pipelines.Add(1)
	if err == nil {
		n.roundTrip.Store(int64(n.clock.Mono() - asked))
	}
	return err, n.conn.wire.written.Load() > before
}

// deliver gives each handler what its answer proves.
func (n *Node) deliver(answers []answer, e evidence, asked time.Duration) {
	for _, a := range answers {
		if a.NoQueues {
			n.events.NoMessages(n.name, reasonNoQueues)
		}
		if a.to.Op.Releases() {
			n.settleRelease(a.to, a.Answer)
		}
		a.Server = n.Server()
		a.to.Handler.Answered(n.proven(a, e))
	}
	if e.micros > 0 { // only now: this reading must not vouch for releases that ran before it
		n.noteClock(e.micros, asked)
	}
	n.served.Add(uint64(len(answers)))
}

// timeOut gives up a server that has not answered within the node timeout. A new connection is tried at once.
func (n *Node) timeOut(unanswered []*Request, wrote bool) {
	n.timeouts.Add(1)
	n.disconnect()
	n.fail(unanswered, wrote, reason.Timeout(n.timeout))
	n.markDown(reason.Timeout(n.timeout), 0)
}

// fail answers requests whose fate is unknown. If they may have left, their tokens are in doubt. Releases go to the undo list.
func (n *Node) fail(rs []*Request, wrote bool, why error) {
	for _, r := range rs {
		n.noteDoubt(r, wrote)
		if r.Op.Releases() {
			n.mu.Lock()
			n.undoLaterLocked(r)
			n.mu.Unlock()
		}
		r.Handler.Answered(protocol.Failed(why))
	}
}

// markDown takes the node out of every round until it can be reached again. It answers what is queued: those requests were never sent.
// Releases go to the undo list.
func (n *Node) markDown(why error, probeIn time.Duration) {
	n.leaveSeat()
	n.probeAt = n.clock.Mono() + probeIn
	n.mu.Lock()
	wasUp, closing, connecting := n.down == nil, n.closing, n.isConnecting()
	if wasUp || !connecting { // or else the reason that it went down for says more
		n.down = why
	}
	queued := append(n.urgent.flush(), n.acquires.flush()...)
	n.mu.Unlock()
	switch {
	case !connecting:
		n.voter.Away()
	case wasUp:
		n.voter.Connecting()
	}
	n.fail(queued, false, why)
	if !connecting && !closing && !n.reportedLost {
		n.reportedLost = true
		n.events.NodeLost(n.name, why)
	}
}

// loadScript loads the script into a server that may have lost it, and sends again what that refused. sentAt is when it was sent first.
func (n *Node) loadScript(refused []*Request, sentAt time.Duration) {
	for _, r := range refused {
		r.Resent = true
	}
	refused = slices.Clone(refused)
	n.cmds = append(n.cmds[:0], redis.NewStringCmd(context.Background(), "script", "load", protocol.LockScript.Source))
	if err, _ := n.exchange(n.clock.Mono()); err != nil {
		n.disconnect()
		n.sendAgain(refused, sentAt, false, err)
		return
	}
	if refused = n.stillWanted(refused); len(refused) > 0 {
		n.sendBatch(refused)
	}
}

// stillWanted drops requests that nobody wants any more, before they are sent again.
func (n *Node) stillWanted(rs []*Request) []*Request {
	kept := rs[:0]
	now := n.clock.Now()
	for _, r := range rs {
		if r.Handler.Sending(now) {
			kept = append(kept, r)
		} else {
			r.Handler.Answered(protocol.Failed(reasonNeverSent))
		}
	}
	return kept
}

// sendAgain makes a new connection for requests whose connection was cut, and sends them once more, ahead of the queue. The first copy
// left at the given time and may still be applied. So the token is in doubt until the request's latest second, whatever the answer is.
func (n *Node) sendAgain(rs []*Request, sentAt time.Duration, wrote bool, cause error) {
	rs = slices.Clone(rs)
	now := n.clock.Mono()
	kept := rs[:0]
	for _, r := range rs {
		if r.Resent || now-sentAt >= r.Timeout {
			n.fail([]*Request{r}, wrote, reason.Of(cause))
			continue
		}
		n.noteDoubt(r, wrote)
		r.Resent = true
		kept = append(kept, r)
	}
	n.reconnects.Add(1)
	why := cause
	for _, pause := range reconnectPauses {
		time.Sleep(pause)
		if why = n.awaitConn(); why == nil {
			if kept = n.stillWanted(kept); len(kept) > 0 {
				n.sendBatch(kept)
			}
			return
		}
		if n.clock.Mono()-now >= n.timeout {
			break
		}
	}
	n.fail(kept, wrote, reason.Of(why))
	n.markDown(reason.Of(why), n.timeout)
}

// reconnectPauses are the waits before each try to replace a cut connection.
var reconnectPauses = []time.Duration{0, 2 * time.Millisecond, 8 * time.Millisecond, 20 * time.Millisecond}
