package redlock

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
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
// Only voting nodes take part. While the lock rests on nodes that have restarted, Handoff keeps it and waits for their votes (45 s by
// default), unless ctx or the lock ends sooner.
//
// Handoff refuses read locks, locks with WithOnce or other handles (see WithNested), and pools without a restart guard. Then, and after a
// mistake in the arguments, the lock is still held. After any other error it is released, or was lost or revoked before: then the error matches
// ErrLost.
func (l *Lock) Handoff(ctx context.Context, limit time.Duration) (string, error) {
	if l.isZero() {
		return "", errZeroLock
	}
	q, a := l.q, l.acq
	switch {
	case ctx == nil:
		return "", errNilContext
	case limit <= 0 || limit > longest:
		return "", usageError("Handoff(%v): say for how long the other process may take the lock, at most a year", limit)
	case a.kind == shared:
		return "", usageError("a read lock cannot be handed over: the other process can read by itself")
	case a.once:
		return "", errOnceAndHandoff
	case q.voters.Guard == 0:
		return "", errUnguardedHandoff
	}
	q.inUse.add()
	defer q.inUse.done()
	if err := l.Err(); err != nil {
		return "", err
	}

	// 1. Make sure that the lock is still ours, on as many nodes as possible.
	q.confirmEverywhere(ctx, a)
	if l.outwaitRestarts(ctx) {
		q.confirmEverywhere(ctx, a)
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
	limit = a.capToLife(limit, now)
	ev := q.newEvent(evReleased, a)
	a.end(ErrHandedOver)
	a.mu.Unlock()

	// 3. Give the keys a new token: requests that are still under way, with the old one, can do nothing to it. It lasts for a TTL,
	// also after a long lease: a key that old data brings back must expire before its node votes, or the string would work twice.
	t := a.settings()
	t.kind, t.fixed, t.longLease, t.maxHold, t.minHold = inTransit, false, 0, 0, 0
	kept, err := q.acquire(ctx, &request{settings: &t, names: a.names, predecessor: a.token, keep: span{now, limit}})
	q.startRelease(a, nil)
	if lost := l.lostInHandoff(err); lost != nil {
		if err == nil {
			kept.mu.Lock()
			kept.end(lost)
			kept.mu.Unlock()
			q.startRelease(kept, nil)
		}
		return "", lost
	}
	q.reportReleased(ev)
	if err != nil {
		return "", notHandedOver(err)
	}

	// 4. Keep them for the other process.
	q.watchdog.add(kept)
	return handedOver{kept.token, kept.names, kept.permits}.write(q.voters.Keys), nil
}

// confirmEverywhere renews a lock, which ends it if it was lost. Then it gives it to the nodes that lack it: after a handoff, nothing does.
// Such a round ends with the first node that lacked it, so the others may need one more. A lease is not prolonged.
func (q *quorum) confirmEverywhere(ctx context.Context, a *acquisition) {
	for i := range 1 + len(q.nodes) - q.majority {
		a.mu.Lock()
		full := a.holding(q.clock.Now(), q.voters.Votes) == len(a.grants)
		a.mu.Unlock()
		if !q.checkDeadline(a) || i > 0 && full {
			return
		}
		r := q.newRenewalWithinLease(a)
		if r.done = make(chan struct{}); i > 0 {
			r.tally.need = len(q.nodes)
		}
		r.ask(nil)
		if r.gaveUp = r.await(ctx, q.closing); i == 0 {
			_, _ = q.finishRenewal(r)
		}
	}
	q.checkDeadline(a)
}

// outwaitRestarts waits until a majority votes, if that is only a matter of time and the lock lasts so long. It returns whether it has
// waited. A further restart does not prolong the wait.
func (l *Lock) outwaitRestarts(ctx context.Context) bool {
	q, a := l.q, l.acq
	wait := q.majorityVotesIn()
	if wait == 0 || wait == clock.Forever {
		return false
	}
	wait += healTimeouts * q.timeout
	a.mu.Lock()
	lasts := a.capToLife(wait, q.clock.Now()) == wait
	a.mu.Unlock()
	if !lasts {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for ctx.Err() == nil && q.majorityVotesIn() > 0 {
		select {
		case <-time.After(min(q.timeout, lastReadyPause)):
		case <-ctx.Done():
		case <-l.Context().Done():
			return false
		}
	}
	return true
}

// healTimeouts is how many node timeouts a node is given for its fence counters and its vote, once its wait is over.
const healTimeouts = 4

// majorityVotesIn returns how long until a majority votes: 0 if it does, clock.Forever if too few nodes vote or wait.
func (q *quorum) majorityVotesIn() time.Duration {
	waits := make([]time.Duration, len(q.nodes))
	for i := range waits {
		if waits[i] = q.voters.VotesIn(i); waits[i] == 0 && !q.voters.Votes(i) {
			waits[i] = clock.Forever
		}
	}
	slices.Sort(waits)
	return waits[q.majority-1]
}

// capToLife cuts a limit to what WithLease and WithMaxHold leave of the lock. a.mu must be held.
func (a *acquisition) capToLife(limit time.Duration, now clock.Instant) time.Duration {
	if a.fixed {
		limit = min(limit, a.remaining(now))
	}
	if a.longLease > 0 {
		limit = min(limit, a.term().left(now))
	}
	if a.maxHold > 0 {
		limit = min(limit, a.maxHold-clock.Elapsed(a.began, now))
	}
	return limit
}

// limitExpiry lets the keys of a handoff expire at its limit, so that the limit holds without us.
func (r *round) limitExpiry() {
	r.Millis = max(1, min(r.Millis, millis(r.acq.keep().left(r.q.clock.Now()))))
}

// lostInHandoff reports a loss that has shown since the handle ended: too many nodes no longer had the token that Handoff wanted to replace,
// or say so in late answers to a renewal. err is that of the replacement. It returns nil if there is no loss.
func (l *Lock) lostInHandoff(err error) *LostError {
	a := l.acq
	a.mu.Lock()
	lost := a.seenLoss
	if denied, ok := err.(*QuorumError); ok && errors.Is(err, ErrHeld) {
		why := LossTaken
		if denied.Holder != nil && denied.Holder.Revoked {
			why = LossRevoked
		}
		lost = a.lostError(why, denied.Nodes, l.q.clock)
	}
	if lost != nil {
		l.loss = lost
	}
	a.mu.Unlock()
	if lost != nil {
		l.q.reportLost(a, lost)
	}
	return lost
}

var errUnguardedHandoff = usageError("with WithBestEffort or WithRestartGuard(0) a lock cannot be handed over: a restarted node could give it to two processes")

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

// handedOver is what a string from Handoff says. That has the keyspace, the token and the resources, with a checksum in front.
type handedOver struct {
	token string
	names
	permits int
}

// handedPermit follows the name of a semaphore. Older clients take it for a reserved name, and refuse the string.
const handedPermit = protocol.Reserved + protocol.PermitPart + "%d/%d"

func (h handedOver) write(keyspace protocol.Keyspace) string {
	texts := append([]string{h.token}, h.resources()...)
	if h.permits > 0 {
		texts = append(texts, fmt.Sprintf(handedPermit, h.permit(keyspace), h.permits))
	}
	body := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(keyspace.State())))
	for _, text := range texts {
		body = append(binary.AppendUvarint(body, uint64(len(text))), text...)
	}
	return base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)), body...))
}

func readHandoff(keyspace protocol.Keyspace, handoff string) (h handedOver, err error) {
	damaged := usageError("this is no string from Handoff, or it was damaged on the way: it has %d bytes", len(handoff))
	all, err := base64.RawURLEncoding.DecodeString(strings.TrimSpace(handoff))
	if err != nil || len(all) < 8 || binary.BigEndian.Uint32(all) != crc32.ChecksumIEEE(all[4:]) {
		return h, damaged
	}
	if binary.BigEndian.Uint32(all[4:]) != crc32.ChecksumIEEE([]byte(keyspace.State())) {
		return h, usageError("the string from Handoff is of a pool with another WithKeyPrefix")
	}
	var texts []string
	for rest := all[8:]; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return h, damaged
		}
		texts = append(texts, string(rest[n:n+int(size)]))
		rest = rest[n+int(size):]
	}
	if len(texts) < 2 {
		return h, damaged
	}
	if _, ok := token.Read(texts[0]); !ok {
		return h, damaged
	}
	var i, n int
	if _, err := fmt.Sscanf(texts[len(texts)-1], handedPermit, &i, &n); err == nil && len(texts) == 3 && 0 <= i && i < n && n <= permit.Most {
		_, err = checkResources(texts[1:2])
		return handedOver{texts[0], permitNames(texts[1], i, keyspace), n}, err
	}
	resources, err := checkResources(texts[1:])
	return handedOver{token: texts[0], names: newNames(resources, keyspace)}, err
}
