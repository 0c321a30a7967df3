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

// awaitRecovery returns the time from since until the fleet's last symptom. The fleet has recovered
// when it has been calm for a while, and stays so while each pool gets a lock. Until it is calm, no
// call helps the idle pools to connect.
func (w *workload) awaitRecovery(since time.Time, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithDeadline(context.Background(), since.Add(limit))
	defer cancel()
	for harness.Sleep(ctx, lookEvery) {
		last := w.lastSymptom(since)
		if time.Since(last.at) < calm {
			continue
		}
		locked := w.allLock(ctx)
		if locked && w.lastSymptom(since).at.Equal(last.at) {
			return last.at.Sub(since), nil
		}
	}
	return 0, fmt.Errorf("no recovery in %v: %d of %d pools have symptoms, the last: %v",
		limit, w.affected(), len(w.members), w.lastSymptom(since).err)
}

// lastSymptom examines all pools. If none has had a symptom since then, the result has that time.
func (w *workload) lastSymptom(since time.Time) symptom {
	w.reportStuckWaiters(since)
	last := symptom{at: since}
	for _, m := range w.members {
		if s := m.examine(); s.at.After(last.at) {
			last = s
		}
	}
	return last
}

// affected returns how many pools are not calm.
func (w *workload) affected() (n int) {
	for _, m := range w.members {
		if time.Since(m.examine().at) < calm {
			n++
		}
	}
	return n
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
