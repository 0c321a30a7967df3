package redlock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// A key may outlive what its holder believes. The restart guard bounds how long a lock is trusted without a confirmation, not how long its
// keys stay. Three features rest on that, and internal/model/outlive.go checks the rules:
//
//	                        expiry of the keys             deadline
//	any acquire             TTL                            by the TTL
//	lease above the guard   max(TTL, rest of the lease)    by the TTL, and the end of the lease at the latest
//	WithOnce                max(TTL, rest of the hold)     by the TTL
//	hold after Unlock       rest of the hold               none: no work relies on it, so silent nodes do not end it

// tenure is the state of these features, and of a lock in transit. Other locks have none, and the methods below return zero for them.
type tenure struct {
	term      span // of a long lease that is held, or of a minimum hold that has begun
	keep      span // the lock is held for so long, even without users
	hold      holdState
	workLost  bool   // the hold has begun with a loss, see loseHandles
	firstHold *round // the round of the Unlock that has begun the minimum hold, while that call lasts

	resizing *resizing // nil before ExtendFor
}

func newTenure(r *request) *tenure {
	if r.longLease == 0 && r.minHold == 0 && r.kind != inTransit {
		return nil
	}
	return &tenure{keep: r.keep}
}

func (l *lease) term() span        { return l.tenure.orZero().term }
func (l *lease) keep() span        { return l.tenure.orZero().keep }
func (l *lease) hold() holdState   { return l.tenure.orZero().hold }
func (l *lease) firstHold() *round { return l.tenure.orZero().firstHold }

// orZero is for reading only.
func (t *tenure) orZero() *tenure { return cmp.Or(t, &noTenure) }

var noTenure tenure

// holdState is how far the part of a minimum hold has got that follows the last Unlock.
type holdState uint8

const (
	holdNotBegun holdState = iota
	holdUnconfirmed
	holdStored // a majority has its expiry, so it outlives this process
)

// adaptExpiry fits a new round to a lock whose keys do not simply last for a TTL. A renewal may be applied after a later request, so it
// must not shorten an expiry that may be long.
func (r *round) adaptExpiry() {
	switch a := r.acq; {
	case a.kind == inTransit && r.Op.MayCreate():
		r.limitExpiry()
	case r.Op == protocol.Renew && (a.minHold > 0 || a.isLease()):
		r.Op = protocol.Lengthen
	}
}

// isSuperseded returns whether a round is from before the last Unlock, and would undo the expiry of the minimum hold. a.mu must be held.
func (r *round) isSuperseded() bool { return r.acq.hold() != holdNotBegun && r.Op != protocol.Hold }

// longestExpiry returns for how long a node may keep the keys if it misses their release. a.mu must be held.
func (a *acquisition) longestExpiry(d clock.Drift) time.Duration {
	if s := a.resized(); s != nil {
		return s.longest + d.Allowance(s.longest)
	}
	if !a.term().isSet() && !a.once {
		return a.ttl
	}
	most := max(a.ttl, a.longLease, a.minHold)
	return most + d.Allowance(most)
}

// beginHold begins the rest of the minimum hold once the last handle has left. It returns whether that has yet to be stored. a.mu must be
// held.
func (a *acquisition) beginHold(now clock.Instant) bool {
	if a.phase != held || a.users != nil || a.minHold == 0 || a.keep().left(now) <= 0 {
		return false
	}
	if a.hold() == holdNotBegun {
		a.tenure.hold, a.tenure.term = holdUnconfirmed, a.tenure.keep
	}
	return a.hold() == holdUnconfirmed
}

// isHoldStored returns whether a majority has the expiry of the minimum hold. a.mu must be held.
func (a *acquisition) isHoldStored() bool { return a.once || a.hold() == holdStored }

// holdOutlasts returns whether the minimum hold goes on although the work's deadline has passed for this reason. a.mu must be held.
func (a *acquisition) holdOutlasts(why *LostError, now clock.Instant) bool {
	return (a.once || why.Reason == LossMaxHold) && a.users != nil && a.seenLoss == nil && a.keep().left(now) > 0
}

// loseHandles ends the handles of a lock with a loss, and begins the rest of its minimum hold in place of a release. a.mu must be held. Call the
// result without it, to store the hold and report the loss.
func (q *quorum) loseHandles(a *acquisition, why *LostError, now clock.Instant) (finish func()) {
	ev, rest := q.newEvent(evLost, a), a.keep().left(now)
	for a.users != nil {
		a.users.loss = why
		a.leave(a.users, why)
	}
	a.beginHold(now)
	a.tenure.workLost, ev.Err = true, why
	return func() {
		q.counters.lost.Add(1)
		q.events.emit(evLost, ev)
		q.recordDone(a, rest)
		q.watchdog.plan(a, now.Mono)
		q.watchdog.schedule(a)
	}
}

// newHoldRound makes a round that gives the keys the rest of the minimum hold. a.mu must be held.
func (q *quorum) newHoldRound(a *acquisition) *round {
	r := q.newRound(renewing, a, max(time.Millisecond, a.term().left(q.clock.Now())))
	r.Op = protocol.Hold
	return r
}

// isJudging returns whether Unlock has yet to hear if the lock lasted for the work. The end of the hold waits for that, or else the request
// could be dropped. a.mu must be held.
func (a *acquisition) isJudging() bool {
	r := a.firstHold()
	return r != nil && r.verdict == undecided
}

// storeHold is Unlock within the minimum hold. Only the call that ended the work reports a loss: a later one says nothing about the work.
func (l *Lock) storeHold(r *round) error {
	q, a := l.q, l.acq
	r.done = make(chan struct{})
	r.ask(nil)
	err := q.awaitHold(r, nil)
	if err != nil {
		q.watchdog.retry(a)
	} else {
		q.watchdog.schedule(a)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.firstHold() == r {
		if a.tenure.firstHold = nil; a.seenLoss != nil {
			l.loss = a.seenLoss
		}
	}
	if l.loss != nil {
		return l.loss
	}
	return err
}

// awaitHold waits for a round of a minimum hold, until enough is closed. It returns nil if the hold is stored, or over.
func (q *quorum) awaitHold(r *round, enough <-chan struct{}) error {
	a := r.acq
	q.recordDone(a, r.TTL)
	_, _ = q.awaitRenewal(context.Background(), r, enough)
	if r.verdict == unknown && r.tally.denied > 0 && r.gaveUp == nil { // a node that was refilled counts from the next round
		r = q.startRenewal(a, a.ttl)
		_, _ = q.awaitRenewal(context.Background(), r, enough)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isHoldStored() || a.term().left(q.clock.Now()) <= 0 {
		return nil
	}
	return r.notStored()
}

// recordDone tells "redlock release" that no work relies on a lock for longer than the default TTL. Without a restart guard, nothing else shows
// that its keys may be cut short. Like Ready, it uses no lock's fence counter.
func (q *quorum) recordDone(a *acquisition, rest time.Duration) {
	if q.voters.Guard > 0 || a.kind != exclusive || rest <= defaultTTL {
		return
	}
	owner, _ := token.Read(a.token)
	question := &protocol.Question{Op: protocol.Renew, Keys: []string{token.DoneKey(q.voters.Keys, token.ID(a.token), owner.Since)},
		Token: "done", Stripes: []string{readyName}, Fence: fence.Text(0), TTL: rest, Millis: millis(rest), Timeout: q.timeout}
	for _, n := range q.nodes {
		n.Submit(&node.Request{Question: question, Handler: &pollRequest{}})
	}
	q.wakeNodes()
}

// startEarlyHolds stores the minimum holds of work that outlasts Close, and so cannot store them itself. Its keys get a TTL at least.
func (q *quorum) startEarlyHolds() (rounds []*round) {
	for _, a := range q.watchdog.all() {
		a.mu.Lock()
		now := q.clock.Now()
		due, expiry := a.needsEarlyHold(now), max(a.ttl, a.keep().left(now))
		a.mu.Unlock()
		if due {
			rounds = append(rounds, q.startRenewal(a, expiry))
		}
	}
	return rounds
}

// needsEarlyHold returns whether work runs under a lock whose keys may expire within its minimum hold. a.mu must be held.
func (a *acquisition) needsEarlyHold(now clock.Instant) bool {
	valid := a.remaining(now)
	return a.phase == held && a.users != nil && !a.fixed && 0 < valid && valid < a.keep().left(now)
}

// awaitEarlyHolds waits for those rounds, until enough is closed. It returns the error of the first hold that is not stored.
func (q *quorum) awaitEarlyHolds(rounds []*round, enough <-chan struct{}) (unstored error) {
	for _, r := range rounds {
		_, _ = q.awaitRenewal(context.Background(), r, enough)
		r.acq.mu.Lock()
		if unstored == nil && r.verdict != won && !r.acq.isHoldStored() {
			unstored = r.notStored()
		}
		r.acq.mu.Unlock()
	}
	return unstored
}

// notStored returns why a round has not stored a minimum hold. a.mu must be held.
func (r *round) notStored() error {
	failure := r.failure()
	failure.Op, failure.verdict = protocol.Hold.String(), holdNotStoredError{}
	return (*unconfirmed)(failure)
}

// abandonedHold returns an error if the lock has ended within a minimum hold that was never stored. a.mu must be held.
func (a *acquisition) abandonedHold(now clock.Instant) error {
	if a.hold() == holdUnconfirmed && !a.once && a.term().left(now) > 0 {
		return holdNotStoredError{}
	}
	return nil
}

// holdNotStoredError is ErrNotReleased for an Unlock within the minimum hold.
type holdNotStoredError struct{}

func (holdNotStoredError) Error() string {
	return "redlock: the minimum hold is not stored on enough nodes, and may end early"
}
func (holdNotStoredError) Is(target error) bool { return target == ErrNotReleased }

// keptFor returns for how long handles keep the keys at most, unless they are renewed. A long lease that silent nodes have ended keeps
// them for its whole term: its work may count on that, and they most likely still keep others out. a.mu must be held.
func (a *acquisition) keptFor(now clock.Instant) time.Duration {
	if a.longLease > 0 {
		var lost *LostError
		if errors.As(a.err(), &lost) && lost.Reason == LossSilence {
			return a.term().left(now)
		}
	}
	return a.remaining(now)
}
