package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/voters"
)

// Three options let a lock's keys outlast its TTL: WithMinHold, WithOnce, and a WithLease above the
// restart guard (a long lease). The acquire itself always sets the TTL, so that a failed attempt
// leaves no long-lived keys on a node that misses the release. This file has the later rounds that
// extend the expiry. internal/lease/hold.go has the rules.

// storeLongLease sets a new lock's keys to expire at the end of a lease above the restart guard;
// the acquire has set only the TTL. If that fails, the lock is still valid for a TTL, and the
// watchdog soon retries.
func (p *Pool) storeLongLease(ctx context.Context, a *lease.Acquisition, stop <-chan struct{}) {
	if err := p.awaitRenewal(ctx, p.ask(a.Renewal(lease.ToKeep)), stop); err != nil {
		p.carryOut(a, a.PlanRetry())
	}
}

// storeOnce sets the keys of a winning attempt to expire when the time of WithOnce is over, so that
// nobody repeats the job even after a crash. It returns the round that it sent, and await's error.
func (p *Pool) storeOnce(ctx context.Context, a *lease.Acquisition, stop <-chan struct{}) (*lease.Round, error) {
	r := p.ask(a.StoreOnce())
	gaveUp := p.await(ctx, r, stop)
	if r.Verdict() == lease.Won && a.Terms().TTL <= defaultTTL {
		p.recordDone(a, r.TTL)
	}
	return r, gaveUp
}

// finishHold completes an Unlock that comes before WithMinHold or WithOnce is over. In place of a
// release, Unlock has sent r, which sets the keys to expire at the end of that hold. The error says
// that the lock had been lost, or that too few nodes confirmed.
func (l *Lock) finishHold(r *lease.Round) error {
	p := l.pool
	err := p.awaitHold(r, nil)
	p.unlocking.RLock() // the hold may be over by now
	defer p.unlocking.RUnlock()
	e, lost := l.handle.FinishHold(r, err == nil, ErrUnlocked)
	p.carryOut(r.Acquisition, e)
	return cmp.Or(lost, err)
}

// awaitHold waits, until stop is closed, for a round that sets the keys to expire at the end of a
// minimum hold. It returns nil if a majority has done so, or the hold is over. The round restores
// missing keys, but their nodes count only in the next round, so awaitHold sends a second round if
// that could reach a majority.
func (p *Pool) awaitHold(r *lease.Round, stop <-chan struct{}) error {
	p.recordDone(r.Acquisition, r.TTL)
	gaveUp := p.await(context.Background(), r, stop)
	_ = p.finishRenewal(r, gaveUp)
	if gaveUp == nil && r.MayWinNext() {
		r = p.ask(r.Acquisition.Renewal(lease.ToKeep))
		_ = p.awaitRenewal(context.Background(), r, stop)
	}
	return p.explain.hold(r)
}

// recordDone records on the nodes that no work relies on the lock beyond the default TTL, although
// its keys stay for the rest of WithMinHold or WithOnce. Without a restart guard, "redlock release"
// needs this record before it may shorten their expiry.
func (p *Pool) recordDone(a *lease.Acquisition, rest time.Duration) {
	if p.voters.Mode() == voters.BestEffort && a.Mode == lease.Exclusive && rest > defaultTTL {
		p.nodes.RecordDone(a.Token, rest)
	}
}
