package redlock

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
	"github.com/redlock/redlock/internal/waiting"
)

// waiter is a waiting call. internal/waiting decides when it asks the nodes.
type waiter struct {
	waiting.Call
	request
	patience
	q       *quorum
	ctx     context.Context
	limit   time.Duration // the next pause is drawn from 0 to this
	awaited int           // index of the key that was in the way in the last round
	hurried int           // how often it has asked again without a pause
	unsure  bool          // under WithMaxWait: the last round was no verdict, see hasVerdict
	round   *round        // begun by Ask
	lost    *round        // of a MultiLock: the last one that failed
	rival   string        // the token that Contended has last found
	shared  *Lock         // set by Share
}

// Ask begins a round. If the nodes have to be connected first, it leaves that to wait, for it must not block.
func (w *waiter) Ask(place protocol.Place) {
	if w.ticket.place = place; w.q.isReady() {
		w.round = w.q.newAcquire(&w.request)
		w.round.beginWith(w.awaited)
		w.round.ask(nil)
	}
}

// contendedTrips is how many round trips it takes to outlast the failing rounds of rivals: half a trip for our acquire to reach the nodes,
// one for a rival that was there just before it to be denied and give its keys back, and half a trip for the offers; doubled for jitter.
const contendedTrips = 4

// Contended reports each rival once: one that stays is a holder, whose other nodes are silent or have lost its key.
func (w *waiter) Contended() time.Duration {
	if w.lost == nil {
		return 0
	}
	c := w.lost.contest()
	if c.outcome() != voteSplit || c.ours == 0 || c.first.token == w.rival {
		return 0
	}
	w.rival = c.first.token
	return contendedTrips * max(shortestStep, min(w.q.roundTrip(), w.lost.Timeout)) // a longer trip was a pause of this process
}

// wait returns when the call has its lock, ctx or WithMaxWait has ended, or the pool is closed. A reader that shares another call's lock gets
// no acquisition. One that has its own must call Won.
func (q *quorum) wait(ctx context.Context, w *waiter) (*acquisition, error) {
	want := waiting.Want{Keys: w.keys(), Fair: w.fair, Reads: w.kind == shared, Expires: w.isLease() || w.minHold > 0, Since: w.since,
		MaxPause: w.retry.max}
	if i := q.lines.Enter(&w.Call, w, want); i >= 0 {
		return nil, tooManyWaiters(q.lines.Most, w.resources()[i])
	}
	q.ensureConnected(ctx) // in line, to keep the order; but before its turn, for its place needs the nodes' time
	endedEarly := ctx.Err() != nil
	limited, cancel := w.limitWait(ctx, q.clock.Mono().Sub(w.since))
	defer cancel()
	for roundCtx := ctx; ; roundCtx = limited { // WithMaxWait never cuts the first round short
		switch err := w.Turn(limited); {
		case err == waiting.ErrClosed:
			w.Leave()
			return nil, ErrClosed
		case err != nil && endedEarly:
			w.Leave()
			a, err := q.acquire(ctx, &w.request) // its error says what is wrong with the nodes
			w.reportDenied(err)
			return a, err
		case err != nil && ctx.Err() == nil && !w.hasVerdict():
			return w.tryOnce(ctx)
		case err != nil:
			return nil, w.giveUp(ctx.Err(), nil)
		}
		if w.shared != nil {
			return nil, nil
		}
		r, err := w.round, error(nil)
		if w.round = nil; r == nil {
			if r, err = q.begin(roundCtx, &w.request); err == nil {
				r.ask(nil)
			}
		}
		var a *acquisition
		if err == nil {
			a, err = q.finishAcquire(roundCtx, r)
		}
		failed, ok := err.(*QuorumError)
		switch {
		case err == nil:
			if w.kind != shared {
				w.Won(a)
			}
			return a, nil
		case !ok, failed.isOnMiniredis(): // the pool is closed, or no wait would help
			w.Leave()
			return nil, err
		case roundCtx.Err() != nil && w.unsure && ctx.Err() == nil:
			return w.tryOnce(ctx)
		case roundCtx.Err() != nil:
			return nil, w.giveUp(ctx.Err(), failed)
		}
		w.reportDenied(failed)
		w.unsure = w.maxWait.set && r != nil && (failed.unfenced || r.contest().outcome() == voteSplit)
		if w.awaited = failed.key; len(w.keys()) > 1 {
			w.lost = r
		}
		w.holder, w.ticket.queued = failed.Holder, errors.Is(failed, ErrHeld) || failed.outvoted
		w.Refused(w.refusal(r, failed))
	}
}

// refusal returns what a failure means for the call's line. r is nil if no node was asked.
func (w *waiter) refusal(r *round, failed *QuorumError) waiting.Refusal {
	refusal := waiting.Refusal{Why: failed, Held: w.ticket.queued, Behind: w.ticket.queued && failed.Holder == nil,
		Outvoted: failed.outvoted, Key: failed.key, Left: failed.expiry, Pause: w.pause(failed), NeedsQueue: w.polls && r != nil && r.needsQueue()}
	if failed.Holder != nil {
		refusal.HeldSince = failed.Holder.Since
	}
	return refusal
}

// reportDenied counts a failed attempt, and tells the observer.
func (w *waiter) reportDenied(err error) {
	w.q.reportDenied(err, &w.request)
	w.attempt++
}

// pause returns how long to wait after a failed round if no message will say when to ask. It is drawn from 0 to a limit that doubles, or
// from the range of WithPolling. As in try, each node that a quorum can spare may fail one raise of the fence without a pause.
func (w *waiter) pause(failed *QuorumError) time.Duration {
	if failed.unfenced && w.hurried < len(w.q.nodes)-w.q.need {
		w.hurried++
		return 0
	}
	if w.polls {
		return w.retry.min + rand.N(w.retry.max-w.retry.min+1)
	}
	w.limit = min(max(min(w.limit, clock.Forever)*2, w.retry.min), w.retry.max, clock.Forever)
	if w.q.isOutage(failed) {
		w.limit = min(w.limit, max(w.retry.min, 2*voters.OutagePause))
	}
	return rand.N(w.limit + 1)
}

// giveUp ends a call whose ctx has ended, or, if ctxErr is nil, whose WithMaxWait is over. The error says what is known about the resource:
// from the last finished round, or from the call of this process that got the lock. cut is the round that was cut short. It knows less, so it
// comes last.
func (w *waiter) giveUp(ctxErr error, cut *QuorumError) error {
	last, ends, behind := w.Last()
	w.Leave()
	e := w.knownFrom(last, cut).withContext(ctxErr)
	if _, denied := last.(*QuorumError); denied && e.Holder != nil && e.Holder.Left >= 0 && ends > 0 && ends < clock.Never {
		e.Holder.Left = max(0, ends.Sub(w.q.clock.Mono())).Truncate(time.Millisecond) // it may have been renewed since that round
	}
	if behind {
		e.note = "other calls of this process were before it"
	}
	if w.attempt == 1 {
		w.reportDenied(e)
	}
	return e
}

// knownFrom returns why the call has no lock, by the last refusal or lock of its line. Other calls may have the same error.
func (w *waiter) knownFrom(last any, cut *QuorumError) *QuorumError {
	e := &QuorumError{Op: protocol.Acquire.String(), Resources: w.resources(), Need: w.q.need, verdict: errQueued}
	switch known := last.(type) {
	case *QuorumError:
		e = known
	case *acquisition:
		e.verdict, e.Holder, e.at = ErrHeld, known.holder(w.q.clock.Now(), w.resources()[0]), time.Now()
	default:
		e = cmp.Or(cut, e)
	}
	return e
}

// waitsOn puts a MultiLock that was denied into the queue of the key that was held, on all nodes. A fair one waits for all its keys.
func (q *quorum) waitsOn(a *acquisition, place protocol.Place, key int, may []bool) {
	keys := a.keys()
	if !place.IsFair() {
		keys = keys[key : key+1]
	}
	for i := range may {
		if may[i] { // the nodes that denied it have done this themselves
			q.PassOn(i, keys, protocol.Join(place))
		}
	}
}

// What follows implements waiting.Nodes.

// Micros returns the nodes' time: the median of their clocks. Unknown ones count as ahead, so that a new pool passes nobody.
func (q *quorum) Micros(at clock.Mono) (micros int64, clocks int) {
	known := make([]int64, 0, 16)
	for _, n := range q.nodes {
		if atEpoch := n.Micros(); atEpoch != 0 {
			known = append(known, atEpoch)
		}
	}
	if len(known) < q.majority {
		return 0, len(known)
	}
	slices.Sort(known)
	return max(1, known[(len(q.nodes)-1)/2]+at.SinceEpoch().Microseconds()), len(known)
}

// PassOn has a node offer the keys to the next process, if it had offered them to us.
func (q *quorum) PassOn(i int, keys []string, next protocol.Action) {
	n := q.nodes[i]
	n.Submit(&node.Request{Question: &protocol.Question{Op: protocol.Pass, Keys: keys, Next: next, Timeout: q.timeout}, Handler: &pollRequest{}})
	n.Wake()
}

// Timeout returns the node timeout.
func (q *quorum) Timeout() time.Duration { return q.timeout }

// EnoughVote returns whether a quorum of the nodes votes, or may in a moment.
func (q *quorum) EnoughVote() bool { return q.voters.MaySuffice() }

// Poll asks a node how long the keys will last.
func (q *quorum) Poll(i int, keys []string, answered func(left []time.Duration)) {
	n := q.nodes[i]
	if !n.IsUp() {
		return
	}
	r := &pollRequest{Request: node.Request{Question: &protocol.Question{Op: protocol.Peek, Keys: keys, Timeout: q.timeout}}, done: answered}
	r.Handler = r
	n.Submit(&r.Request)
	n.Wake()
}

// Subscribe calls message for what a node publishes on a channel.
func (q *quorum) Subscribe(ctx context.Context, i int, channel string, ready func(), message func(text string)) error {
	return q.nodes[i].Subscribe(ctx, channel, ready, message)
}

// pollRequest is the handler of Poll and PassOn. done is nil for PassOn, which needs no reply.
type pollRequest struct {
	node.Request
	done func(ttls []time.Duration)
}

func (*pollRequest) Sending(clock.Instant) bool { return true }

func (r *pollRequest) Answered(v protocol.Answer) {
	if r.done != nil && v.TTLs != nil {
		r.done(v.TTLs)
	}
}

// Group returns what readers must have in common to share a lock. A call shares none if its lock ends at a time of its own, or if it is
// fair: a writer may have come just before it.
func (w *waiter) Group() any {
	if w.fair || w.isLease() || w.maxHold > 0 || w.minHold > 0 {
		return w
	}
	return *w.settings
}

// Share gives the call a handle of a read lock that another call of its group has just got.
func (w *waiter) Share(won any) bool {
	a := won.(*acquisition)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.phase == held && a.users != nil { // otherwise it has already ended
		w.shared = newLock(w.ctx, w.q, a, w.at)
	}
	return w.shared != nil
}
