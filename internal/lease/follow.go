package lease

import (
	"context"
	"sync/atomic"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/txscope"
)

// A follower makes its acquire while another lock of the pool, the holder, has some of its keys.
// The round has its own owner token, fencing token and validity, but the holder's keys count as
// granted. The follower then waits at a gate, which the holder's Unlock opens:
//
//	holder     ---- work -------------- Unlock: pass the keys ---- answer
//	follower   round ---- answer, waits ---- work ----
//
// The follower need not wait for that answer, because it does not matter which of the two tokens
// keeps others out. Each node that has granted the round has one of them for the follower's TTL:
//
//   - The holder's renewals shorten no key, because both locks have the same TTL.
//   - Whatever else would shorten or free the holder's keys first dismisses the follower.
//   - Each copy of the holder's release passes the keys on, until the follower has ended
//     (protocol.Question.Repeated).
//
// The follower's own follower relies only on the follower's token, so a run of any length needs no
// further rule.

// Gate is where a follower waits for the holder's keys. It implements txscope.Gate.
type Gate struct {
	follower *Acquisition // this group is set by Acquisition.Follow, then read-only
	call     txscope.Follower
	pass     protocol.Action // for the holder's release

	heir  protocol.Heir
	state atomic.Uint32 // a gateState
	done  chan struct{} // closed by Open or dismiss

	// unpassed has, by node, whether the keys may still hold the holder's token after the gate has
	// opened. The follower's mutex guards it.
	unpassed []bool

	fence  uint64 // written once, before fenced is closed
	fenced chan struct{}
}

// gateState changes only once. It has no mutex, because both locks use it under their own.
type gateState = uint32

const (
	gateShut gateState = iota
	gatePassed
	gateDismissed
)

// succession is an acquisition's part in a run of followers. Either gate may be nil.
type succession struct {
	own  *Gate // at which it has waited
	next *Gate // at which its follower waits
}

// gates returns the acquisition's part in a run of followers, if any.
func (a *Acquisition) gates() succession {
	if a.bid == nil || a.bid.run == nil {
		return succession{}
	}
	return *a.bid.run
}

// isPlain returns whether a lock is exclusive and unordered, and its keys simply last for a TTL.
func isPlain(p *Policy, t *Terms) bool {
	return p.Mode == Exclusive && !p.Fair && !p.Polls && !p.Leads && p.MinHold == 0 && p.Permits == 0 && !t.IsLease()
}

// Admits returns whether a call with these settings may follow the lock.
func (a *Acquisition) Admits(s *Settings) bool {
	t := a.Terms()
	return isPlain(a.Policy, t) && isPlain(&s.Policy, &s.Terms) && s.TTL == t.TTL
}

// Follow is Acquire for a follower of a lock that has no handle yet, and admits it. ctx is that of
// the follower's caller.
func (a *Acquisition) Follow(ctx context.Context, spec *Spec, token string) (*Round, *Gate) {
	next := newAcquisition(a.env, spec, token)
	g := &Gate{follower: next, heir: protocol.Heir{Token: next.Token}, done: make(chan struct{}), fenced: make(chan struct{}),
		unpassed: make([]bool, a.env.N)}
	g.call = txscope.Follower{Ctx: ctx, Resources: next.Resources(), Token: next.Token, TTL: spec.TTL, Gate: g}
	g.pass = protocol.PassTo(&g.heir, a.Keys(), next.Keys())
	next.bid.run = &succession{own: g}
	r := newRound(following, next, spec.TTL)
	r.From = a.Token

	a.mu.Lock()
	defer a.mu.Unlock()
	a.bid.run = &succession{own: a.gates().own, next: g}
	return r, g
}

// WorkContext returns ctx as a txscope.Turn if the lock has a follower or was one, and otherwise
// ctx itself.
func (a *Acquisition) WorkContext(ctx context.Context) context.Context {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch run := a.gates(); {
	case run.next != nil:
		return &txscope.Turn{Context: ctx, Next: &run.next.call}
	case run.own != nil:
		return &txscope.Turn{Context: ctx}
	}
	return ctx
}

// Announce must be called once, when the follower's first round is decided. isFenced says that the
// round was won, and that its fencing token needs no further one.
func (g *Gate) Announce(isFenced bool) {
	if isFenced {
		g.fence = g.follower.Fence()
	}
	close(g.fenced)
}

// AwaitFence implements txscope.Gate.
func (g *Gate) AwaitFence() uint64 {
	<-g.fenced
	return g.fence
}

// Done implements txscope.Gate.
func (g *Gate) Done() <-chan struct{} { return g.done }

// IsDismissed implements txscope.Gate. It is false for a nil gate.
func (g *Gate) IsDismissed() bool { return g != nil && g.state.Load() == gateDismissed }

// hasPassed returns whether the holder's release passes the keys on. It is false for a nil gate.
func (g *Gate) hasPassed() bool { return g != nil && g.state.Load() == gatePassed }

// dismiss keeps a gate, which may be nil, from opening, unless the holder has passed its keys on.
func (g *Gate) dismiss() {
	if g != nil && g.state.CompareAndSwap(gateShut, gateDismissed) {
		close(g.done)
	}
}

// Open lets the follower go on. The holder's release must be queued at all nodes, so that no
// request of the follower overtakes it.
func (g *Gate) Open() { close(g.done) }

// Leave ends the follower's wait, and returns whether it has got the holder's keys. The follower
// must call Leave before its round's Take or End. Leave waits only while the holder's release is
// being queued.
func (g *Gate) Leave() (passed bool) {
	g.dismiss()
	<-g.done
	return g.hasPassed()
}

// passKeys decides whether the release r passes the keys to a follower. It returns the gate if the
// sender of r must open it. Only the Unlock of a held lock passes keys on, and any other release
// dismisses the follower.
func (a *Acquisition) passKeys(r *Round) (toOpen *Gate) {
	run := a.gates()
	if run.own != nil {
		run.own.heir.End()
	}
	g := run.next
	if g != nil && r.kind == unlocking && g.state.CompareAndSwap(gateShut, gatePassed) {
		toOpen = g
		g.expectKeys(r)
	}
	if g.dismiss(); g.hasPassed() {
		r.Next = g.pass
	}
	return toOpen
}

// expectKeys notes the nodes on which the holder's release r may give the keys to the follower. The
// holder's mutex is held.
func (g *Gate) expectKeys(r *Round) {
	g.follower.mu.Lock()
	defer g.follower.mu.Unlock()
	for i := range g.unpassed {
		if r.Asks(i) {
			g.follower.proof.grants[i].everHeld, g.unpassed[i] = true, true
		}
	}
}

// tellFollower gives the follower that has got the lock's keys what an answer has shown: that a
// node has passed them on, or that the lock had been lost. It returns the follower if that is lost
// from now on.
func (a *Acquisition) tellFollower(v *Reply) (lost *Acquisition) {
	g := a.gates().next
	if !g.hasPassed() {
		return nil
	}
	f := g.follower
	f.mu.Lock()
	defer f.mu.Unlock()
	if v.Passes && v.Kind == protocol.Granted {
		g.unpassed[v.Node] = false
	}
	// The follower's grants may be as void as the holder's, as after a revocation.
	if a.seenLoss == nil || f.seenLoss != nil || f.phase > held {
		return nil
	}
	f.orphaned = true
	f.seeLoss(Loss{Reason: a.seenLoss.Reason})
	return f
}

// isOrphan returns whether the lock must end now, because the holder that it followed was lost.
func (a *Acquisition) isOrphan() bool { return a.orphaned && a.phase == held && a.handles != nil }

const reasonNotPassed = reason.Text("it has not yet released the previous owner's key")

// discountUnpassed keeps a follower from taking the holder's token, on a node that has not
// confirmed the holder's release, as evidence of a loss.
func (r *Round) discountUnpassed(v *Reply) {
	switch g := r.Acquisition.gates().own; {
	case g == nil || !g.unpassed[v.Node] || v.Revoked || r.Op.Acquires():
	case r.Op.Releases():
		v.Absent = false
	case v.Kind == protocol.Denied:
		v.Answer = protocol.Failed(reasonNotPassed)
	case v.Kind == protocol.Granted, v.Kind == protocol.Refilled:
		g.unpassed[v.Node] = false
	}
}
