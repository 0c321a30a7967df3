package redlock

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
)

// In a split vote, simultaneous calls for a free resource get some nodes each, and none gets a quorum. If they all returned ErrHeld, nobody would
// do the work. If they all asked again at once, they would split the vote again.
//
// So they give their nodes back, and ask again by a timetable. The denials have shown them each other's tokens, so they can agree on a leader
// without talking: the call with the latest token. A step is about a round trip:
//
//	step        0          1          2          3          4          5          6
//	leader      releases   asks       has won ................................... returns
//	followers   release                          ask, at random        are denied
//
// The followers ask too, because the leader may have crashed, or be a client that never asks again. The winner returns only after that:
// otherwise a short job would be over, and a follower would run it again.
const (
	leaderAsks    = 1
	followersAsk  = 3
	winnerReturns = 6

	tryForSteps = 10 * winnerReturns // a call may go on for so many of its first steps, so that distant contenders get several timetables, too
	busyAfter   = 2                  // changes of hands that show a busy lock, of which each node may name another holder
)

// tiebreak is what one call that does not wait remembers of its split votes.
type tiebreak struct {
	pool    *Pool
	stop    <-chan struct{} // the call's
	giveUp  clock.Mono      // a vote that is split from then on is not repeated; 0 before the first
	splitAt clock.Mono      // step 0 of the present timetable
	step    time.Duration   // 0: no vote was split
	last    lease.Contest   // who had which nodes in the last round
	changes int             // how often the lock has changed hands among others between our rounds
	behind  *QuorumError    // the last refusal, if it was a rival's turn after that
}

// awaitTurn returns nil when it is time to repeat a failed round, or else the error of the call. It returns at once if the lock is simply held.
func (t *tiebreak) awaitTurn(ctx context.Context, r *lease.Round, failed *QuorumError) error {
	// 1. An ordinary refusal ends here. A round that ctx has cut short knows less than the one before.
	if ctx.Err() != nil && r.Verdict() != lease.Refused && t.behind != nil {
		return t.behind.withContext(ctx.Err())
	}
	c := r.Contest()
	if c.HasChangedHands(t.last) {
		t.changes++
	}
	isBusy := t.changes >= busyAfter && !c.HasGrants() && r.Verdict() == lease.Refused
	if c.Outcome() == lease.VoteFinal || isBusy {
		return t.pool.withLateDenials(r, failed)
	}

	// 2. Pause until the leader's step, or a follower's. Meanwhile the rivals' releases arrive, and the answers for which the round did not wait.
	t.beginTimetable(r)
	again := c.Outcome() != lease.VoteHopeless && t.splitAt < t.giveUp && t.pauseUntil(ctx, leaderAsks*t.step)
	if c = r.Contest(); again && c.Outcome() != lease.VoteFinal && !c.IsLedBy(r.Token) {
		again = t.pauseUntil(ctx, followersAsk*t.step+rand.N(t.step))
		c = r.Contest()
	}
	t.last, t.behind = c, nil
	if r.Verdict() == lease.Refused && c.Outcome() == lease.VoteSplit && !c.IsLedBy(r.Token) {
		t.behind = failed
	}

	// 3. Decide. ErrHeld promises that somebody has the lock or is about to. A follower whose ctx ends can leave that to the leader. Any other
	// split vote that is not repeated has no quorum.
	switch outcome := c.Outcome(); {
	case outcome == lease.VoteFinal, outcome == lease.VoteLeaning:
		return t.pool.withLateDenials(r, failed)
	case outcome == lease.VoteSplit && again:
		return nil
	case t.behind != nil && ctx.Err() != nil:
		return failed.withContext(ctx.Err())
	}
	select {
	case <-t.stop:
		return ErrClosed
	default:
	}
	return failed.withContext(ctx.Err()).withoutWinner()
}

// beginTimetable makes now step 0. The first step is a round trip. It doubles each time, up to a limit, because rivals may be farther from the
// nodes than we are, or busy.
func (t *tiebreak) beginTimetable(r *lease.Round) {
	t.splitAt = t.pool.clock.Mono()
	trip, unit := t.pool.nodes.RoundTrip(), t.pool.retryUnit(r)
	doubled := min(2*t.step, max(unit/8, 3*trip))
	t.step = max(lease.ShortestStep, doubled, min(trip, unit/2))
	if t.giveUp == 0 {
		t.giveUp = t.splitAt.Add(max(tryForAtMost*unit, tryForSteps*t.step))
	}
}

// awaitFollowers delays the winner of a split vote until the others have asked again. It leaves the caller most of the lock's validity, and
// of its ctx. Without a split vote it returns at once.
func (t *tiebreak) awaitFollowers(ctx context.Context, a *lease.Acquisition) {
	if t.step == 0 {
		return
	}
	now := t.pool.clock.Now()
	spare := a.Snapshot().Validity / 10
	if deadline, ok := ctx.Deadline(); ok {
		spare = min(spare, time.Until(deadline)/4)
	}
	t.pauseUntil(ctx, min(winnerReturns*t.step, now.Mono.Sub(t.splitAt)+spare))
}

// pauseUntil waits until d after the split. It returns false if ctx ends or the pool stops first.
func (t *tiebreak) pauseUntil(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(t.splitAt.Add(d).Sub(t.pool.clock.Mono())):
		return ctx.Err() == nil
	case <-ctx.Done():
	case <-t.stop:
	}
	return false
}

// withLateDenials returns a round's error with the denials that came after its verdict: the first ones may have named a loser as the holder.
func (p *Pool) withLateDenials(r *lease.Round, failed *QuorumError) *QuorumError {
	later := r.CountLateDenials()
	if later == nil {
		return failed
	}
	e := p.explain.failure(later)
	e.ctxErr = failed.ctxErr
	return e
}
