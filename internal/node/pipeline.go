package node

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// A pipeline takes what the server does in a part of the node timeout, however far away it is; see pace.
const (
	minBatch      = 16 // requests
	firstBatch    = 128
	MaxBatch      = 1024
	maxBatchBytes = 1 << 20 // of keys: long names must not make their neighbours late
	workShare     = 4       // the part of what the way there and back leaves of the node timeout
)

// unanswered marks a request inside sendBatch that is to be sent again, or whose fate is unknown.
const unanswered = ^protocol.Kind(0)

// take removes the next batch from the queues. It leaves out what nobody wants any more.
func (n *Node) take() []*Request {
	n.batch = n.batch[:0]
	var now clock.Instant
	for size := 0; len(n.batch) < n.batchLimit && size < maxBatchBytes; {
		at, heldBack := len(n.batch), n.heldBack()
		n.mu.Lock()
		for len(n.batch) < n.batchLimit && size < maxBatchBytes {
			q := &n.urgent
			if q.len() == 0 && n.acquires.len() > heldBack {
				q = &n.acquires
			}
			if q.len() == 0 {
				break
			}
			r := q.pop()
			for _, k := range r.Keys {
				size += len(k)
			}
			n.batch = append(n.batch, r)
		}
		n.noteBacklogLocked()
		n.mu.Unlock()
		if len(n.batch) == at {
			break
		}
		if at == 0 {
			now = n.clock.Now()
		}
		kept := n.batch[:at]
		for _, r := range n.batch[at:] {
			if r.Handler.Sending(now) {
				kept = append(kept, r)
			} else {
				r.Handler.Answered(protocol.Answer{Kind: protocol.NotSent, Why: reasonNeverSent})
			}
		}
		clear(n.batch[len(kept):])
		n.batch = kept
	}
	return n.batch
}

// pace sets how many requests the next pipeline takes, by how long the server worked for the last one. A slow server would answer too
// many of them too late, and would look silent.
func (n *Node) pace(requests int, took time.Duration) {
	if requests <= minBatch || took < n.emptyRTT {
		n.emptyRTT = took
	}
	work, share := took-n.emptyRTT, max(0, n.timeout-n.emptyRTT)/workShare
	if work > share {
		n.batchLimit = max(minBatch, int(int64(requests)*int64(share)/int64(work)))
	} else if requests == n.batchLimit {
		n.batchLimit = min(2*n.batchLimit, MaxBatch)
	}
}

// sendBatch sends a batch in one pipeline and reports every answer.
func (n *Node) sendBatch(batch []*Request) {
	// 1. Send.
	asked := n.voters.Now()
	n.marker = n.voter.Marker()
	for _, r := range batch {
		if r.Op.MayCreate() && r.latest == 0 {
			r.latest = n.server.latestSecond(asked.Mono, r.Timeout)
		}
	}
	n.cmds = n.cmds[:0]
	n.pack(batch)
	proof := n.voter.Proof(asked.Mono)
	if proof != nil {
		n.cmds = append(n.cmds, proof)
	}
	err, wrote := n.exchange(asked.Mono)
	if err == nil || isTimeout(err) {
		n.pace(len(batch), n.clock.Mono()-asked.Mono)
	}

	// 2. Read the answers. A grant carries the server's time: a step of its clock shows before its votes count.
	n.answers = n.answers[:0]
	var micros int64
	noVote, refused, granted := false, false, false
	for i, r := range batch {
		v, ok := n.answer(i, r)
		if !ok {
			v.Kind = unanswered
			refused = refused || isRefusedCall(n.replies[i].cmd.Err())
		}
		micros = max(micros, v.Micros)
		noVote = noVote || v.Kind == protocol.NoVote || v.Kind == protocol.NoVoteOurs
		n.clockStale = n.clockStale || v.Kind == protocol.TooLate
		granted = granted || r.Op.MayCreate() && (v.Kind == protocol.Granted || v.Kind == protocol.NoVoteOurs)
		n.answers = append(n.answers, v)
	}
	proofAsked := asked.Mono
	if proof == nil && err == nil && granted && n.voter.NeedsProof(n.clock.Mono()) {
		proofAsked = n.clock.Mono()
		proof = n.voter.Proof(proofAsked)
		n.cmds = append(n.cmds[:0], proof)
		err, _ = n.exchange(proofAsked)
	}
	proven := n.voter.Proven(proof, proofAsked)
	trusted := micros == 0 || n.voter.Compare(voters.Sample{Micros: micros, Asked: asked, Heard: n.voters.Now()})
	if noVote {
		n.voter.DoubtMarker()
	}

	// 3. Report what was answered; keep what was not, in its order.
	rest := batch[:0]
	for i, r := range batch {
		v := n.answers[i]
		if v.NoQueues {
			n.events.NoMessages(n.name, reasonNoQueues)
		}
		if movedAway(v.Why) {
			n.voter.DoubtServer()
		}
		switch {
		case v.Kind == unanswered:
			rest = append(rest, r)
			continue
		case r.Op.Releases():
			n.settleRelease(r, v)
			v.Absent = v.Absent && proven
		case v.Kind == protocol.NoVote, v.Kind == protocol.NoVoteOurs && proven: // the latter may count, see voters.RenewalCounts
			v.Why = cmp.Or(v.Why, n.voters.Why(n.index), n.voters.Doubt())
		case v.Kind == protocol.NoAnswer:
			v.Why = cmp.Or(n.voters.Unfit(n.index), v.Why)
		case !proven && r.Op.MayCreate():
			v = protocol.Failed(cmp.Or(n.voter.NoMandate(), error(reasonMoved)))
		case v.Kind == protocol.Granted && !trusted:
			v = protocol.Failed(reasonClock)
		}
		r.Handler.Answered(v)
	}
	// Noted only now: it must not vouch for releases that ran before it.
	if micros > 0 {
		n.noteClock(micros, asked.Mono)
	}
	n.served.Add(uint64(len(batch) - len(rest)))

	// 4. What has no answer: the connection was cut, is silent, or the server refused whole calls.
	switch {
	case err == nil && !refused:
	case err == nil:
		n.loadScript(rest, asked.Mono)
	case isTimeout(err):
		n.timeouts.Add(1)
		n.disconnect()
		n.fail(rest, wrote, reason.Timeout(n.timeout))
		n.markDown(reason.Timeout(n.timeout), 0)
	default:
		n.disconnect()
		n.sendAgain(rest, asked.Mono, wrote, err)
	}
}

// movedAway returns whether a server refuses writes as an old master does: it is a replica by now, or its replicas have left it.
func movedAway(why error) bool {
	return why != nil && (strings.HasPrefix(why.Error(), "READONLY") || strings.HasPrefix(why.Error(), "NOREPLICAS"))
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

// loadScript loads the script into a server that may have lost it, and sends again what that refused. sentAt is when it was sent first.
func (n *Node) loadScript(refused []*Request, sentAt time.Duration) {
	for _, r := range refused {
		r.Resent = true
	}
	refused = slices.Clone(refused)
	n.cmds = append(n.cmds[:0], redis.NewStringCmd(context.Background(), "script", "load", script))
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

func (n *Node) noteDoubt(r *Request, wrote bool) {
	if wrote && r.Op.MayCreate() {
		n.mu.Lock()
		n.undos.doubt(r.Token, r.latest)
		n.mu.Unlock()
	}
}

// noteClock stores a reading of the server's clock, and when it was asked for.
func (n *Node) noteClock(micros int64, asked time.Duration) {
	n.mu.Lock()
	n.server = serverClock{micros: micros, asked: asked}
	n.undos.settle(micros / 1_000_000)
	n.mu.Unlock()
	if n.clock.Mono()-asked <= n.timeout { // otherwise our clock was put forward meanwhile
		n.clockAtEpoch.Store(micros - asked.Microseconds())
	}
}
