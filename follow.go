package redlock

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
)

// On a busy resource, the pool's next waiting call makes its acquire while the holder still works,
// and starts as soon as the holder unlocks. internal/waiting chooses this follower, and
// internal/lease/follow.go says why it is safe.

// Follow implements waiting.Caller.
func (w *waitingCall) Follow(won any, place protocol.Place) bool {
	p, holder := w.pool, won.(*lease.Acquisition)
	if !holder.Admits(w.Settings) || !p.nodes.IsReady() || w.ctx.Err() != nil {
		return false
	}
	w.Ticket.Place, w.Ticket.Queued = place, true // the line may still be in some nodes' queues
	w.sent, w.gate = holder.Follow(w.ctx, &w.Spec, p.newOwner(&w.Spec))
	p.ask(w.sent)
	return true
}

// decideFollower is Pool.decide for a follower's round r. It also waits for the holder to pass its
// keys on, until limited ends. It returns nil if the call has to make an ordinary attempt instead.
func (w *waitingCall) decideFollower(limited context.Context, r *lease.Round) *lease.Acquisition {
	p, a, gate := w.pool, r.Acquisition, w.gate
	w.gate = nil

	// 1. Wait for the nodes, and then for the holder. A round that raises the fence counters needs
	// the keys, so it cannot come first.
	gaveUp := p.await(limited, r, w.stop)
	raise := r.SettleFence()
	isFenced := r.Verdict() == lease.Won && raise == nil
	gate.Announce(isFenced)
	if isFenced && gaveUp == nil {
		w.awaitGate(limited, gate)
	}
	passed := gate.Leave()
	if passed && raise != nil {
		r, gaveUp = p.raiseFence(limited, raise, w.stop)
	}

	// 2. Take the lock. The call may have been ended just before the holder unlocked.
	failure, e := r.Take(passed && w.Ended(w.ctx) == nil && !p.isQuarantined(""))
	if failure == nil {
		return a
	}

	// 3. Roll back. Only after the holder's Unlock can this attempt have kept others out.
	if passed && gaveUp == nil && r.Verdict() != lease.Won {
		p.noteFailure(&w.lockCall, p.explain.failure(failure))
	}
	p.carryOut(a, e)
	return nil
}

// gateTrips limits a follower's wait. Behind longer work, the round trip that it saves is not worth
// keeping its other keys from everybody.
const gateTrips = 16

// awaitGate waits for the holder's Unlock, but leaves the follower most of its validity.
func (w *waitingCall) awaitGate(limited context.Context, gate *lease.Gate) {
	trip := max(w.pool.nodes.RoundTrip(), time.Millisecond)
	select {
	case <-gate.Done():
	case <-time.After(min(gateTrips*trip, protocol.OfferLasts, w.TTL/10)):
	case <-limited.Done():
	case <-w.stop:
	}
}
