package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/integration/harness"
)

const (
	lookEvery = 100 * time.Millisecond
	calm      = 3 * time.Second // without a symptom, after which an event may be over
)

// awaitRecovery returns the time from now until the fleet's last symptom. The fleet has recovered
// when it has been calm for a while, and then each pool gets a lock. Until it is calm, no call
// helps the idle pools to connect.
func (w *workload) awaitRecovery(ctx context.Context, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	last, affected := symptom{at: began}, 0
	for harness.Sleep(ctx, lookEvery) {
		w.reportStuckWaiters(began)
		affected = 0
		for _, m := range w.members {
			s := m.examine()
			if s.at.After(last.at) {
				last = s
			}
			if time.Since(s.at) < calm {
				affected++
			}
		}
		if time.Since(last.at) >= calm && w.allLock(ctx) {
			return last.at.Sub(began), nil
		}
	}
	return 0, fmt.Errorf("no recovery in %v: %d of %d pools have symptoms, the last: %v",
		limit, affected, len(w.members), last.err)
}

// reportStuckWaiters reports each group of rivals in which nobody has had the lock since then.
// One is enough, because neither library promises an order by default.
func (w *workload) reportStuckWaiters(since time.Time) {
	for group := range slices.Chunk(w.waiting, rivals) {
		if !slices.ContainsFunc(group, func(m *member) bool { return m.hadTurnSince(since) }) {
			group[0].report(errors.New("neither it nor a rival gets the lock that they wait for"))
		}
	}
}

// allLock returns whether each pool in turn gets a free lock.
func (w *workload) allLock(ctx context.Context) bool {
	for _, m := range w.members {
		if err := m.lockFree(ctx); err != nil {
			return false
		}
	}
	return true
}
