package redlock

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// Adopt takes the lock that another process has passed on with Lock.Handoff. Its fence is higher than that of the other process. The options of
// the other process do not go along: give your own. A permit stays the same permit, with or without WithPermits.
// Both pools need the same nodes and WithKeyPrefix.
//
// A string works once. If several processes adopt it, one gets the lock. The others get ErrHandoffSpent, and so does a call that comes too late,
// or for a message that comes twice. That is final. ErrHeld means that another process has begun to adopt it, and may still fail: after that,
// and after ErrNoQuorum, call Adopt again. After any other error, that is no use: the string may be damaged, or from a pool with another
// key prefix.
func (p *Pool) Adopt(ctx context.Context, handoff string, opts ...LockOption) (_ *Lock, err error) {
	if ctx == nil {
		return nil, errNilContext
	}
	q := p.quorum
	t, _, err := p.opts.settings(opts)
	if err != nil {
		return nil, err
	}
	if t.once {
		return nil, errOnceAndHandoff
	}
	if q.voters.Guard == 0 {
		return nil, errUnguardedHandoff
	}
	from, err := readHandoff(q.voters.Keys, handoff)
	if err != nil {
		return nil, err
	}
	if !p.beginCall() {
		return nil, ErrClosed
	}
	defer p.calls.Done()
	t.permits = from.permits
	req := request{settings: p.settings.share(t), names: from.names, predecessor: from.token, since: q.clock.Mono(), attempt: 1}
	defer func() { q.reportGaveUp(ctx, &req, err) }()
	for {
		began := q.clock.Mono()
		a, err := q.acquire(ctx, &req)
		if err == nil {
			q.releaseToken(from.token, req.keys()) // closes our try, and frees the nodes that have not granted
			l := p.newHandle(ctx, a, &req)
			if t.longLease > 0 && l.discardIfLost() {
				return nil, fmt.Errorf("%w: the lock was adopted, but lost before the call could return it", ErrHandoffSpent)
			}
			return l, nil
		}
		q.reportDenied(err, &req)
		failed, ok := err.(*QuorumError)
		now := q.clock.Mono()
		enough := now.Sub(req.since) > adoptTimeouts*q.timeout
		switch {
		case ok && failed.spent && (!failed.contested || enough):
			return nil, fmt.Errorf("%w: %w", ErrHandoffSpent, errors.New(err.Error())) // not ErrHeld: to wait is no use
		case !ok || !failed.contested && !failed.unfenced || ctx.Err() != nil || enough:
			return nil, err
		}
		// Several processes adopt it at once, and have split the nodes. All give them back, and ask again after different pauses. So
		// does a call whose fence could not be raised.
		select {
		case <-time.After(rand.N((time.Millisecond + max(0, now.Sub(began))) << min(req.attempt, 5))):
		case <-ctx.Done():
		case <-q.stopping:
		}
		req.attempt++
	}
}

const (
	adoptTimeouts = 10 // for how many node timeouts Adopt asks again while other processes adopt the same string
	tryTimeouts   = 4  // how many node timeouts a try that is not recorded is taken to last at most
)

// releaseToken releases a token that is nobody's any more.
func (q *quorum) releaseToken(token string, keys []string) {
	for _, n := range q.nodes {
		n.Submit(&node.Request{Question: &protocol.Question{Op: protocol.Release, Keys: keys, Token: token, TTL: q.voters.Guard, Timeout: q.timeout}, Handler: &pollRequest{}})
		n.Wake()
	}
}

// judgeAdoption notes what denials say about a token that was handed over. It is spent if too many nodes can never have it again: only an
// open try gives a key back. It is contested if asking again soon may tell more. A try that is not recorded looks like any new owner, so for
// those, both can be true. r.acq.mu must be held.
func (e *QuorumError) judgeAdoption(r *round) {
	gone, unsure, open := 0, 0, 0
	now := r.q.fences.Time(r.q.clock.Mono())
	for _, b := range r.votes {
		if !b.cast || b.Kind != protocol.Denied {
			continue
		}
		switch o, ok := token.Read(b.Owner); {
		case !ok || o.Reads || o.Revoked:
			gone++
		case b.Try == protocol.TryOpen:
			open++
		case b.Try == protocol.TryNone && token.RecordsTries(b.Owner), now.Sub(o.Since) >= tryTimeouts*r.q.timeout:
			gone++
		default:
			unsure++
		}
	}
	spare := len(r.votes) - r.tally.need
	e.spent, e.contested = gone+unsure > spare, gone <= spare && open+unsure > 0
}
