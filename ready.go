package redlock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/readiness"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
)

const (
	// readyName names the reserved key that Ready asks for, and its fence counter. No lock shares either.
	readyName = protocol.ReadyField

	// The pause between its attempts doubles from the first to the last.
	firstReadyPause = 5 * time.Millisecond
	lastReadyPause  = 250 * time.Millisecond

	reasonUnanswered = reason.Text("no answer yet")
)

// Ready waits until the pool can take locks: a quorum of the nodes votes. Like Lock, it connects the pool, and takes new or restarted
// nodes through their restart guard. Call it at startup, or from a readiness probe.
//
// Ready relies on no earlier answer. It asks each node for a reserved key that expires after a millisecond, which costs one round trip. So
// a node that is full, read-only or lacks an ACL permission for that does not count. No observer or counter of locks sees these requests.
//
// If ctx ends first, the error matches ErrNoQuorum and ctx's error. It says what each node waits for and how long, and wraps a
// *QuorumError. Ready gives up by itself with ErrSettings, as no wait would help, and with ErrClosed once Shutdown or Close was called.
func (p *Pool) Ready(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	if !p.beginCall() {
		return ErrClosed
	}
	defer p.calls.Done()
	q, probe := p.quorum, readiness.From(ctx)
	if probe != nil && len(q.nodes) == 1 {
		q.voters.IgnoreStamps() // no second clock would show a step of the server's
	}
	return q.awaitVotes(ctx, probe)
}

// awaitVotes asks until one attempt succeeds. probe may be nil.
func (q *quorum) awaitVotes(ctx context.Context, probe *readiness.Probe) error {
	var last *QuorumError
	for pause := firstReadyPause; ; pause = min(2*pause, lastReadyPause) {
		connecting, cancel := context.WithTimeout(ctx, q.timeout) // a node that hangs must not hide what the others say
		q.ensureConnected(connecting)
		cancel()
		settled := q.voters.Settled() // first, or the answers could miss a vote that is just being given
		failed := q.canvass(ctx, probe)
		switch {
		case failed == nil:
			return nil
		case ctx.Err() != nil:
			return notReadyError{cmp.Or(last, failed).withContext(ctx.Err())} // an attempt that was cut short knows less
		case settled && failed.cause == ErrSettings, failed.isOnMiniredis(), probe != nil && !probe.Retry(notReadyError{failed}, settled):
			return notReadyError{failed}
		}
		last = failed
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return notReadyError{last.withContext(ctx.Err())}
		case <-q.stopping:
			return ErrClosed
		}
	}
}

// canvass asks all nodes once. It returns nil if a quorum votes, or else the probe's nodes, and the pool may take new locks.
func (q *quorum) canvass(ctx context.Context, probe *readiness.Probe) *QuorumError {
	e := &QuorumError{Op: protocol.Acquire.String(), Resources: []string{protocol.Reserved + readyName}, Need: q.need, verdict: ErrNoQuorum}
	enough := q.need
	if probe != nil { // only the other nodes can show that a stale name has led to one of their servers
		e.Need, enough = len(probe.Nodes), len(q.nodes)
	}
	refusals := make([]error, len(q.nodes))
	for i, answer := range q.collectVotes(ctx, enough) {
		var why error
		switch {
		case probe != nil && !slices.Contains(probe.Nodes, i):
			continue
		case !isVote(answer):
			why = cmp.Or[error](answer.Why, q.voters.Why(i), reasonUnanswered)
		case probe != nil:
			why = q.nodes[i].Namesake()
		}
		if refusals[i] = answer.Why; why == nil {
			e.Granted++
		} else {
			e.Nodes = append(e.Nodes, &NodeError{Node: q.voters.Nodes[i], Err: why})
		}
	}
	bar := q.voters.Barred()
	switch {
	case e.Granted < e.Need:
		e.explainWait(q.voters.Outlook(refusals))
	case bar <= 0 && q.voters.Quarantine() <= 0:
		return nil
	default:
		e.Nodes = nil // they are not the obstacle
	}
	if bar > 0 {
		e.explainBar(bar)
	}
	q.explainConflict(e)
	return e
}

// collectVotes returns the answers so far, by node, once need of them are votes, all have come, or the call ends.
func (q *quorum) collectVotes(ctx context.Context, need int) []protocol.Answer {
	question := &protocol.Question{Op: protocol.Acquire, Keys: []string{q.voters.Keys.Own(readyName)}, Stripes: []string{readyName},
		Token: token.New(q.fences.Time(q.clock.Mono()), ""), Fence: fence.Text(0), TTL: time.Millisecond, Millis: 1, Timeout: q.timeout}
	answered := make(chan *readyRequest, len(q.nodes))
	for i, n := range q.nodes {
		n.Submit(&node.Request{Question: question, Handler: &readyRequest{node: i, done: answered}})
	}
	q.wakeNodes()
	answers := make([]protocol.Answer, len(q.nodes))
	for open := len(q.nodes); open > 0 && need > 0; open-- {
		select {
		case r := <-answered:
			if answers[r.node] = r.answer; isVote(r.answer) {
				need--
			}
		case <-ctx.Done():
			return answers
		case <-q.stopping:
			return answers
		}
	}
	return answers
}

// isVote returns whether an answer to Ready is that of a voting node. Only such a node denies: it has just granted another call of Ready.
func isVote(a protocol.Answer) bool { return a.Kind == protocol.Granted || a.Kind == protocol.Denied }

// readyRequest is the handler of Ready's question to one node.
type readyRequest struct {
	node   int
	answer protocol.Answer
	done   chan<- *readyRequest // has room for it
}

func (*readyRequest) Sending(clock.Instant) bool { return true }

func (r *readyRequest) Answered(a protocol.Answer) {
	r.answer = a
	r.done <- r
}

// notReadyError words a QuorumError for a caller that asked for no resource.
type notReadyError struct{ *QuorumError }

func (e notReadyError) Unwrap() error { return e.QuorumError }

func (e notReadyError) Error() string {
	text := "redlock: not ready: "
	if e.ctxErr != nil {
		text += e.ctxErr.Error() + ": "
	}
	text += fmt.Sprintf("%d voting, %d needed", e.Granted, e.Need)
	if e.note != "" {
		text += " (" + e.note + ")"
	}
	return text + listNodes(e.unexplained())
}
