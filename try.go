package redlock

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
)

// After a split vote all calls release their nodes, and ask again by a timetable. Its step is about a round trip:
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

	shortestStep  = 2 * time.Millisecond // on a fast network, scheduling takes longer than a round trip
	roundTimeouts = 2                    // node timeouts that a node gives a request at most
	tryForAtMost  = 4                    // node timeouts after which a try is not repeated
	tryForSteps   = 10 * winnerReturns   // or so many first steps, if that is longer: distant contenders need several timetables, too
	busyAfter     = 2                    // changes of hands that show a busy lock, of which each node may name another holder
)

// try acquires without waiting for a holder. That is one round, unless the vote is split, a node fails while the fence is raised, or
// there is an outage.
func (q *quorum) try(ctx context.Context, req *request) (*acquisition, error) {
	t, spare := tiebreak{q: q}, len(q.nodes)-q.need
	var out outage
	for ; ; req.attempt++ {
		r, err := q.begin(ctx, req)
		if err != nil {
			return nil, err
		}
		r.ask(nil)
		a, err := q.finishAcquire(ctx, r)
		if err == nil {
			t.awaitFollowers(ctx, a)
			return a, nil
		}
		failed, ok := err.(*QuorumError)
		if ok && failed.unfenced && spare > 0 && ctx.Err() == nil {
			spare--
			continue
		}
		if ok && q.isOutage(failed) && out.isRecent(q.clock.Mono(), r.Timeout) {
			select {
			case <-time.After(voters.OutagePause):
				continue
			case <-ctx.Done():
				return nil, failed.withContext(ctx.Err())
			case <-q.stopping:
				return nil, ErrClosed
			}
		}
		if !ok || r.verdict == won { // it has failed for another reason than the vote
			return nil, err
		}
		if err := t.awaitTurn(ctx, r, failed); err != nil {
			return nil, err
		}
	}
}

// tiebreak is what one call remembers of its split votes. Times are monotonic since the epoch.
type tiebreak struct {
	q       *quorum
	giveUp  clock.Mono
	splitAt clock.Mono    // step 0 of the timetable
	step    time.Duration // 0: no vote was split
	last    contest
	changes int          // of hands
	behind  *QuorumError // the last refusal, if it was a rival's turn after that
}

// awaitTurn returns nil when it is time to repeat a failed round, or else the error of the call.
func (t *tiebreak) awaitTurn(ctx context.Context, r *round, failed *QuorumError) error {
	// 1. An ordinary refusal ends here. A round that ctx has cut short knows less than the one before.
	if ctx.Err() != nil && r.verdict != refused && t.behind != nil {
		return t.behind.withContext(ctx.Err())
	}
	c := r.contest()
	if c.hasChangedHands(t.last) {
		t.changes++
	}
	if c.outcome() == voteFinal || t.changes >= busyAfter && c.ours == 0 && r.verdict == refused {
		return r.withLateAnswers(failed)
	}

	// 2. Pause. Meanwhile the rivals' releases arrive, and the answers for which the round did not wait.
	t.schedule(r)
	again := c.outcome() != voteHopeless && t.splitAt < t.giveUp && t.pauseUntil(ctx, leaderAsks*t.step)
	if c = r.contest(); again && c.outcome() != voteFinal && !c.isLedBy(r.Token) {
		again = t.pauseUntil(ctx, followersAsk*t.step+rand.N(t.step))
		c = r.contest()
	}
	t.last, t.behind = c, nil
	if r.verdict == refused && c.outcome() == voteSplit && !c.isLedBy(r.Token) {
		t.behind = failed
	}

	// 3. Decide. ErrHeld promises that somebody has the lock or is due. A follower whose ctx ends can leave that to the leader. Any other
	// split vote that is not repeated has no quorum.
	switch outcome := c.outcome(); {
	case outcome == voteFinal, outcome == voteLeaning:
		return r.withLateAnswers(failed)
	case outcome == voteSplit && again:
		return nil
	case t.behind != nil && ctx.Err() != nil:
		return failed.withContext(ctx.Err())
	}
	select {
	case <-t.q.stopping:
		return ErrClosed
	default:
	}
	failed = failed.withContext(ctx.Err())
	if failed.verdict == ErrHeld {
		failed.verdict, failed.note = ErrNoQuorum, "the vote was split between simultaneous calls: try again"
	}
	return failed
}

// schedule begins a timetable. The step doubles each time, for rivals may be farther from the nodes, or busy.
func (t *tiebreak) schedule(r *round) {
	t.splitAt = t.q.clock.Mono()
	trip := t.q.roundTrip()
	t.step = max(shortestStep, min(2*t.step, max(r.Timeout/8, 3*trip)), min(trip, r.Timeout/2))
	if t.giveUp == 0 {
		t.giveUp = t.splitAt.Add(max(tryForAtMost*r.Timeout, tryForSteps*t.step))
	}
}

// awaitFollowers delays the winner of a split vote. It leaves the caller most of the lock's validity, and of its ctx.
func (t *tiebreak) awaitFollowers(ctx context.Context, a *acquisition) {
	if t.step == 0 {
		return
	}
	now := t.q.clock.Now()
	a.mu.Lock()
	spare := a.remaining(now) / 10
	a.mu.Unlock()
	if deadline, ok := ctx.Deadline(); ok {
		spare = min(spare, time.Until(deadline)/4)
	}
	t.pauseUntil(ctx, min(winnerReturns*t.step, now.Mono.Sub(t.splitAt)+spare))
}

// pauseUntil waits until d after the split. It returns false if ctx ends or the pool stops first.
func (t *tiebreak) pauseUntil(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(t.splitAt.Add(d).Sub(t.q.clock.Mono())):
		return ctx.Err() == nil
	case <-ctx.Done():
	case <-t.q.stopping:
	}
	return false
}

// roundTrip returns how long the fastest quorum took for its last answers; 0 if too few nodes are up.
func (q *quorum) roundTrip() time.Duration {
	var took []time.Duration
	for _, n := range q.nodes {
		if c := n.Counts(); c.Down == nil && c.Requests > 0 {
			took = append(took, c.RoundTrip)
		}
	}
	if len(took) < q.need {
		return 0
	}
	slices.Sort(took)
	return took[q.need-1]
}

// contest returns what the answers to a failed acquire say so far.
func (r *round) contest() contest {
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	return r.contestLocked()
}

func (r *round) contestLocked() contest {
	began, young := r.q.fences.Time(r.start.Mono), roundTimeouts*max(r.Timeout, r.q.timeout)
	if own, ok := token.Read(r.Token); ok { // it may be dated by fewer clocks, and so may those of rivals
		young += max(0, began.Sub(own.Since))
	}
	return newContest(r.votes, r.tally.need, began, young)
}

// hasHeardTooFew returns whether the refusal of a try waits for more answers. Fewer than a majority can refuse it, but cannot tell a new
// holder from a split vote. a.mu must be held.
func (r *round) hasHeardTooFew() bool {
	t := r.tally
	return t.pending() > 0 && t.granted+t.denied < r.q.majority && r.isSplitTry()
}

// isSplitTry returns whether the answers so far show a try that shares the nodes with others. a.mu must be held.
func (r *round) isSplitTry() bool {
	return r.kind == acquiring && r.Place == protocol.NoPlace && r.contestLocked().outcome() == voteSplit
}

// limitSplit is called for each answer of an undecided round. If the first quorum of answers shows a split vote, the other nodes get only a
// quarter longer. The contenders can settle it without them, but only if all give their grants back at about the same time. a.mu must be held.
func (r *round) limitSplit() {
	if t := r.tally; r.limited || t.granted+t.denied < t.need || !r.isSplitTry() {
		return
	}
	r.decideAfter(max(shortestStep, (r.q.clock.Mono().Sub(r.start.Mono))/4), func() bool { return r.isSplitTry() && r.decide(refused) })
}

// withLateAnswers returns a round's error with the denials that came after its verdict: the first ones may have named a loser as the holder.
func (r *round) withLateAnswers(failed *QuorumError) *QuorumError {
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	denied := r.tally.denied
	for i, b := range r.votes {
		if b.late && b.Kind == protocol.Denied && r.verdict == refused {
			r.cast(i, b.Answer)
		}
	}
	if r.tally.denied == denied {
		return failed
	}
	e := r.failure()
	e.ctxErr = failed.ctxErr
	return e
}
