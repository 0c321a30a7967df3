package redlock

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/voters"
)

// ensureConnected connects the nodes if necessary, and waits for it.
func (q *quorum) ensureConnected(ctx context.Context) {
	now := q.clock.Now()
	q.lastUse.Store(now.Mono)
	if q.areSilent(now.Boot) {
		q.voters.ExpectReconnect(func(i int) bool { return q.nodes[i].IsSilent(now.Boot) })
	}
	if !q.voters.IsKnown() && q.voters.Barred() <= 0 {
		q.connect(ctx)
	}
}

// areSilent returns whether too many connections have been silent for so long that they may be dead.
func (q *quorum) areSilent(now time.Duration) bool {
	answering := 0
	for _, n := range q.nodes {
		if !n.IsSilent(now) {
			answering++
		}
	}
	return answering < q.need
}

// restAfter is how long nobody has used the pool when it closes its connections.
const restAfter = time.Minute

// isIdle returns whether nobody has used the pool for that long.
func (q *quorum) isIdle() bool {
	return q.clock.Mono().Sub(q.lastUse.Load()) >= restAfter && q.counters.waiting.Load() == 0
}

// isReady returns whether a round can begin at once.
func (q *quorum) isReady() bool {
	return q.voters.IsKnown() && q.voters.Barred() <= 0 && q.voters.Quarantine() <= 0 && !q.areSilent(q.clock.Now().Boot)
}

// connect connects the nodes. It waits until enough of them can vote, or until no more will soon. That may take as long as the dial timeout
// of the clients. But it takes at most a node timeout if the nodes that are still connecting cannot make up a quorum, and none is
// being healed.
func (q *quorum) connect(ctx context.Context) {
	q.voters.Start()
	q.wakeNodes()
	known := q.voters.Known()
	for _, patience := range [...]func() time.Duration{
		func() time.Duration { return q.timeout },
		func() time.Duration { return q.connectTimeout },
		q.voters.HealingWait, // neither healing nor replicas hurry for a short dial timeout
		q.voters.ReplicaWait,
	} {
		late, cancel := overtime.WithTimeout(context.Background(), patience(), overtime.ForConnection)
		defer cancel()
		select {
		case <-known:
			return
		case <-ctx.Done():
			return
		case <-q.stopping:
			return
		case <-late.Done():
		}
		if !q.voters.MaySuffice() {
			break
		}
	}
	q.voters.Decide()
}

// poolHost implements voters.Pool.
type poolHost struct{ q *quorum }

func (h poolHost) Wake() { h.q.wakeNodes() }

func (h poolHost) IsIdle() bool { return h.q.isIdle() && h.q.watchdog.count() == 0 }

// ClockMissed puts our clock forward. That ends locks whose deadline has passed, and renews the others.
func (h poolHost) ClockMissed(missed time.Duration) {
	for _, n := range h.q.nodes {
		n.PutForward(missed)
	}
	h.q.clock.Correct(missed)
	h.q.watchdog.recheck()
}

func (h poolHost) Report(e voters.Event) {
	kinds := [...]kind{voters.VoteLost: evVoteLost, voters.VoteAwaited: evVoteAwaited, voters.VoteBack: evVoteBack,
		voters.ClockWrong: evClockStepped, voters.Advice: evWarning}
	h.q.events.emit(kinds[e.Kind], Event{Node: e.Node, Err: e.Why})
}
