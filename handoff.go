package redlock

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/token"
)

// Handoff passes the lock on to another process. It returns a string. Send it to the other process, which takes the lock with Pool.Adopt.
// Meanwhile nobody else gets the lock. The string works once, for limit at most, and no longer than WithLease or WithMaxHold allow. Whoever has
// it can take the lock, so treat it like a password.
//
// Handoff ends this handle and its Context, also the ctx of Pool.Do: send the string with another ctx. A later Unlock does nothing, so defer it
// as always. If the string cannot be sent, call Adopt and Unlock with the same pool. A minimum hold no longer applies.
//
// Keep your process running until the other one has the lock: the pool keeps it until then. If your process ends earlier, the string works for
// one more TTL at most. A node that restarts forgets the lock, and does not get it back before Adopt. So with three nodes the string survives one such
// restart, and with five nodes two.
//
// Handoff refuses read locks, locks with other handles (see WithNested), and pools with WithRestartGuard(0). Then, and after a mistake in the
// arguments, the lock is still held. After any other error it is released, or was lost before: then the error matches ErrLost.
func (l *Lock) Handoff(ctx context.Context, limit time.Duration) (string, error) {
	q, a := l.q, l.acq
	switch {
	case ctx == nil:
		return "", errNilContext
	case limit <= 0 || limit > longest:
		return "", usageError("Handoff(%v): say for how long the other process may take the lock, at most a year", limit)
	case a.reads:
		return "", usageError("a read lock cannot be handed over: the other process can read by itself")
	case q.voters.Guard == 0:
		return "", errUnguardedHandoff
	}
	q.inUse.add()
	defer q.inUse.done()
	if err := l.Err(); err != nil {
		return "", err
	}

	// 1. Give the lock to the nodes that lack it: later, nothing does. A round ends with the first node that lacked it, so the others may need
	// one more.
	for range len(q.nodes) - q.need {
		a.mu.Lock()
		full := a.holding(q.clock.Now(), q.voters.Votes) == len(a.grants)
		a.mu.Unlock()
		if full {
			break
		}
		r := q.newRound(node.Renew, a, a.ttl, len(q.nodes))
		r.done = make(chan struct{})
		r.ask(nil)
		_ = r.await(ctx, q.closing)
	}

	// 2. End the handle. That may end ctx, too, which is no reason to give up.
	ctx, cancel := outlive(ctx, ErrHandedOver)
	defer cancel()
	a.mu.Lock()
	if l.err != nil || a.users.next != nil {
		defer a.mu.Unlock()
		if l.err == nil {
			return "", usageError("the lock has other handles, see WithNested: it cannot be handed over while they are in use")
		}
		return "", l.err
	}
	now := q.clock.Now()
	if a.lease {
		limit = min(limit, a.remaining(now))
	}
	if a.maxHold > 0 {
		limit = min(limit, a.maxHold-clock.Elapsed(a.began, now))
	}
	ev := q.newEvent(evReleased, a)
	a.end(ErrHandedOver)
	a.mu.Unlock()

	// 3. Give the keys a new token: requests that are still under way, with the old one, can do nothing to it.
	t := a.settings
	t.lease, t.maxHold, t.minHold = false, 0, 0
	kept, err := q.acquire(ctx, &request{settings: t, resources: a.resources, keys: a.keys, from: a.token, handsOver: true})
	q.startRelease(a, nil)
	q.reportReleased(ev)
	if err != nil {
		return "", notHandedOver(err)
	}

	// 4. Keep them for the other process.
	kept.mu.Lock()
	kept.keepUntil = now.Mono + limit
	kept.mu.Unlock()
	q.watchdog.add(kept)
	return writeHandoff(q.voters.State, kept.token, kept.resources), nil
}

// Adopt takes the lock that another process has passed on with Lock.Handoff. Its fence is higher than that of the other process. The options of
// the other process do not go along: give your own. Both pools need the same nodes and WithKeyPrefix.
//
// A string works once. If several processes adopt it, one gets the lock. The others get ErrHandoffSpent, and so does a call that comes too late,
// or for a message that comes twice. After ErrNoQuorum or ErrHeld, call Adopt again. After any other error, that is no use: the string may be
// damaged, or from a pool with another key prefix.
func (p *Pool) Adopt(ctx context.Context, handoff string, opts ...LockOption) (_ *Lock, err error) {
	if ctx == nil {
		return nil, errNilContext
	}
	q := p.quorum
	t, _, err := p.opts.settings(opts)
	if err != nil {
		return nil, err
	}
	if q.voters.Guard == 0 {
		return nil, errUnguardedHandoff
	}
	token, resources, err := readHandoff(q.voters.State, handoff)
	if err != nil {
		return nil, err
	}
	if !p.beginCall() {
		return nil, ErrClosed
	}
	defer p.calls.Done()
	req := request{settings: t, resources: resources, keys: p.keysOf(resources), from: token, since: q.clock.Mono(), attempt: 1}
	defer func() { q.reportGaveUp(ctx, &req, err) }()
	for {
		began := q.clock.Mono()
		a, err := q.acquire(ctx, &req)
		if err == nil {
			q.releaseToken(token, req.keys) // on nodes that have not granted: from there, the other process would keep it for a while
			return p.newHandle(ctx, a, &req), nil
		}
		q.reportDenied(err, &req)
		failed, ok := err.(*QuorumError)
		now := q.clock.Mono()
		switch {
		case ok && failed.spent:
			return nil, fmt.Errorf("%w: %w", ErrHandoffSpent, errors.New(err.Error())) // not ErrHeld: to wait is no use
		case !ok || !failed.contested || ctx.Err() != nil || now-req.since > adoptTimeouts*q.timeout:
			return nil, err
		}
		// Several processes adopt it at once, and have split the nodes. All give them back, and ask again after different pauses.
		select {
		case <-time.After(rand.N((time.Millisecond + now - began) << min(req.attempt, 5))):
		case <-ctx.Done():
		case <-q.stopping:
		}
		req.attempt++
	}
}

const (
	adoptTimeouts = 10 // for how many node timeouts Adopt asks again while other processes adopt the same string
	tryTimeouts   = 4  // how many node timeouts a try takes at most; whoever has a key for longer keeps it
)

// releaseToken releases a token that is nobody's any more.
func (q *quorum) releaseToken(token string, keys []string) {
	for _, n := range q.nodes {
		n.Submit(&node.Request{Question: &node.Question{Op: node.Release, Keys: keys, Token: token, TTL: q.voters.Guard, Timeout: q.timeout}, Handler: &pollRequest{}})
		n.Wake()
	}
}

var errUnguardedHandoff = usageError("with WithRestartGuard(0) a lock cannot be handed over: a restarted node could give it to two processes")

// outlive returns a ctx that ends when the given one does, unless that ends for this reason.
func outlive(ctx context.Context, reason error) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(clock.Forever)
	}
	longer, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	stop := context.AfterFunc(ctx, func() {
		if context.Cause(ctx) != reason {
			cancel()
		}
	})
	return longer, func() { stop(); cancel() }
}

// notHandedOver returns the error of a Handoff that failed. It must not say that the work was not begun.
func notHandedOver(err error) error {
	if failed, ok := err.(*QuorumError); ok {
		failed.Op, failed.verdict = "handoff", errNotHandedOver
		return (*unconfirmed)(failed)
	}
	return usageError("not handed over, and released: the pool is closed")
}

// judgeAdoption notes what denials say about a token that was handed over: whether it is gone for good, or others are about to adopt it. A try
// that will fail looks like a new owner at first. r.acq.mu must be held.
func (e *QuorumError) judgeAdoption(r *round) {
	gone, now := 0, r.q.fences.Time(r.q.clock.Mono())
	for _, b := range r.votes {
		if !b.cast || b.Kind != node.Denied {
			continue
		}
		if b.Owner == "" {
			gone++
		}
		o, ok := token.Read(b.Owner)
		e.contested = e.contested || ok && now.Sub(o.Since) < tryTimeouts*r.q.timeout
	}
	e.spent = gone > len(r.votes)-r.need || r.verdict == refused && !e.contested
}

// A handed-over string has the keyspace, the token and the resources, with a checksum in front.

func writeHandoff(keyspace, token string, resources []string) string {
	body := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(keyspace)))
	for _, text := range append([]string{token}, resources...) {
		body = append(binary.AppendUvarint(body, uint64(len(text))), text...)
	}
	return base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)), body...))
}

func readHandoff(keyspace, handoff string) (value string, resources []string, err error) {
	damaged := usageError("this is no string from Handoff, or it was damaged on the way: it has %d bytes", len(handoff))
	all, err := base64.RawURLEncoding.DecodeString(handoff)
	if err != nil || len(all) < 8 || binary.BigEndian.Uint32(all) != crc32.ChecksumIEEE(all[4:]) {
		return "", nil, damaged
	}
	if binary.BigEndian.Uint32(all[4:]) != crc32.ChecksumIEEE([]byte(keyspace)) {
		return "", nil, usageError("the string from Handoff is of a pool with another WithKeyPrefix")
	}
	var texts []string
	for rest := all[8:]; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return "", nil, damaged
		}
		texts = append(texts, string(rest[n:n+int(size)]))
		rest = rest[n+int(size):]
	}
	if len(texts) < 2 {
		return "", nil, damaged
	}
	if _, ok := token.Read(texts[0]); !ok {
		return "", nil, damaged
	}
	resources, err = checkResources(texts[1:])
	return texts[0], resources, err
}
