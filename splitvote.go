package redlock

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
)

// In a split vote, simultaneous calls for a free resource get some nodes each, and none gets a
// quorum. If all returned ErrHeld, nobody would do the work. If all retried at once, they would
// split the vote again.
//
// So the calls release their keys, and retry by a timetable. A denial names the owner token in the
// way, which includes when its attempt began. So the calls agree on a leader without talking: the
// call with the latest token. A step is about a round trip:
//
//	step        0          1          2          3          4          5          6
//	leader      releases   asks       has won ................................... returns
//	followers   release                          ask, at random        are denied
//
// The followers retry too, because the leader may have crashed, or be a client that never retries.
// The winner returns only afterwards: otherwise a short job could be over already, and a follower
// would run it again.
const (
	leaderAsks    = 1
	followersAsk  = 3
	winnerReturns = 6

	// tryForSteps is the least time for which a call keeps retrying, in units of its first step, so
	// that distant contenders also get several timetables.
	tryForSteps = 10 * winnerReturns
	// busyAfter is how many changes of owner show that the lock is busy. Nodes may then name
	// different holders although no vote is split.
	busyAfter = 2
)

// tiebreak is the state of one try (see try.go) across its split votes.
type tiebreak struct {
	pool    *Pool
	stop    <-chan struct{} // closed when the pool ends the call
	giveUp  clock.Mono      // no retry of a vote split after this; 0 before the first split
	splitAt clock.Mono      // step 0 of the current timetable
	step    time.Duration   // length of a step; 0 if no vote was split
	last    lease.Contest   // who had which nodes in the last round
	changes int             // changes of owner seen between our rounds
	behind  *QuorumError    // the last refusal, if a rival was the leader after it
}

// awaitTurn handles a failed round r in which simultaneous callers may have split the nodes' votes.
// The callers retry in turn: first the one with the latest owner token (the leader), then the
// followers. awaitTurn returns nil when it is our turn, or else the call's final error.
func (t *tiebreak) awaitTurn(ctx context.Context, r *lease.Round, failed *QuorumError) error {
	// 1. Return at once if the lock is simply held, or keeps changing owners. If ctx cut r short,
	// the previous refusal is the better error.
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

	// 2. Pause until our turn, unless a retry is hopeless or the time for retries is over.
	// Meanwhile the rivals' releases and r's remaining answers arrive.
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

	// 3. Decide. ErrHeld promises that somebody has the lock or is about to get it, so a follower
	// whose ctx ends may return ErrHeld and rely on the leader. Any other split vote that is not
	// retried gives ErrNoQuorum.
	switch outcome := c.Outcome(); {
	case outcome == lease.VoteFinal, outcome == lease.VoteLeaning: // a rival has won, or may yet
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

// beginTimetable starts the schedule by which callers retry after a split vote. Its unit, the step,
// is a round trip at first, and doubles with each split up to a limit, because rivals may be busy
// or farther from the nodes. The first split also sets when to give up.
func (t *tiebreak) beginTimetable(r *lease.Round) {
	t.splitAt = t.pool.clock.Mono()
	trip, unit := t.pool.nodes.RoundTrip(), t.pool.retryUnit(r)
	doubled := min(2*t.step, max(unit/8, 3*trip))
	t.step = max(lease.ShortestStep, doubled, min(trip, unit/2))
	if t.giveUp == 0 {
		t.giveUp = t.splitAt.Add(max(tryForAtMost*unit, tryForSteps*t.step))
	}
}

// awaitFollowers delays the winner of a split vote until the losers have retried. Otherwise a short
// job could be over by then, and a loser would run it again. The delay is at most a tenth of the
// remaining validity and a quarter of ctx's remaining time. Without a split vote it returns at
// once.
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

// pauseUntil waits until d after the latest split vote. It returns false if ctx ends or the pool
// stops first.
func (t *tiebreak) pauseUntil(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(t.splitAt.Add(d).Sub(t.pool.clock.Mono())):
		return ctx.Err() == nil
	case <-ctx.Done():
	case <-t.stop:
	}
	return false
}

// withLateDenials returns r's error, updated with the denials that came after r was decided. The
// first denials may have named a loser of the vote as the holder.
func (p *Pool) withLateDenials(r *lease.Round, failed *QuorumError) *QuorumError {
	later := r.CountLateDenials()
	if later == nil {
		return failed
	}
	e := p.explain.failure(later)
	e.ctxErr = failed.ctxErr
	return e
}
