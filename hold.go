package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock/redlock/internal/lease"
)

// Three options let a lock's keys outlast its TTL: WithMinHold, WithOnce, and a WithLease above the restart guard. The acquire itself always
// sets the TTL, because an attempt that fails must leave no long keys on a node that misses its release. This file has the further rounds that
// lengthen the keys of a lock that was won. internal/lease/hold.go has the rules.

// storeLongLease gives the keys of a new lock the expiry of its whole lease. If that fails, the lock is still good for a TTL, and the watchdog
// tries again soon.
func (p *Pool) storeLongLease(ctx context.Context, a *lease.Acquisition, stop <-chan struct{}) {
	if err := p.awaitRenewal(ctx, p.ask(a.Renewal(lease.ToKeep)), stop); err != nil {
		p.carryOut(a, a.PlanRetry())
	}
}

// storeOnce gives the keys of an acquire that was won the expiry of the whole hold. It returns that round, and the result of its await.
func (p *Pool) storeOnce(ctx context.Context, a *lease.Acquisition, stop <-chan struct{}) (*lease.Round, error) {
	r := p.ask(a.StoreOnce())
	gaveUp := p.await(ctx, r, stop)
	if r.Verdict() == lease.Won && a.Terms().TTL <= defaultTTL {
		p.recordDone(a, r.TTL)
	}
	return r, gaveUp
}

// finishHold is the rest of an Unlock within the minimum hold. r has been sent in place of a release.
func (l *Lock) finishHold(r *lease.Round) error {
	p := l.pool
	err := p.awaitHold(r, nil)
	p.unlocking.RLock() // the hold may be over by now
	defer p.unlocking.RUnlock()
	e, lost := l.handle.FinishHold(r, err == nil, ErrUnlocked)
	p.carryOut(r.Acquisition, e)
	return cmp.Or(lost, err)
}

// awaitHold waits for a round that stores a minimum hold, until stop is closed. It returns nil if the hold is stored, or over. A node that
// lacked the keys gets them from the round, but counts only in the next, so that one follows at once if it may make a majority.
func (p *Pool) awaitHold(r *lease.Round, stop <-chan struct{}) error {
	p.recordDone(r.Acquisition, r.TTL)
	gaveUp := p.await(context.Background(), r, stop)
	_ = p.finishRenewal(r, gaveUp)
	if gaveUp == nil && r.MayWinNext() {
		r = p.ask(r.Acquisition.Renewal(lease.ToKeep))
		_ = p.awaitRenewal(context.Background(), r, stop)
	}
	return p.explain.hold(r.HoldFailure())
}

// recordDone tells "redlock release" that no work relies on a lock for longer than the default TTL, although its keys stay for the rest of a
// hold. Without a restart guard, nothing else shows that they may be cut short.
func (p *Pool) recordDone(a *lease.Acquisition, rest time.Duration) {
	if p.voters.Guard == 0 && a.Mode == lease.Exclusive && rest > defaultTTL {
		p.nodes.RecordDone(a.Token, rest)
	}
}
