package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// BenchmarkLoad measures TryLock + Unlock without a pause by 1 to 5 000 callers, with default settings. Meanwhile the same pool holds 20
// locks with a TTL of 2 s. More callers must neither lower the throughput nor cost a held lock. redsync runs on rueidis, with FailFast and
// one try.
func BenchmarkLoad(b *testing.B) {
	const held = 20
	t := newTable("distance", "callers", "pairs/s", "Lock p50", "Lock p99", "failed", "held locks lost", "redsync's pairs/s", "failed")
	defer t.print()
	for _, row := range []struct {
		distance distance
		callers  int
		each     time.Duration
	}{
		{distance{0}, 5000, 4 * time.Second},
		{distance{20}, 1, 2 * time.Second},
		{distance{20}, 64, 2 * time.Second},
		{distance{20}, 1000, 4 * time.Second},
		{distance{20}, 5000, 4 * time.Second},
		{distance{160}, 1000, 4 * time.Second},
		{distance{160}, 5000, 8 * time.Second},
	} {
		b.Run(fmt.Sprintf("%v,callers=%d", row.distance, row.callers), func(b *testing.B) {
			urls := far(b, startNodes(b).URLs(), row.distance)
			p := openPool(b, urls)
			awaitAllNodes(b, p)
			locks := hold(b, p, held, redlock.WithTTL(2*time.Second))
			s := measure(ours(p.TryLock), row.callers, row.each)
			lost := countLost(locks)
			require.Positive(b, s.pairs, "all %d calls failed", s.failed)
			_ = p.Close() // its renewals would run beside redsync
			b.ReportMetric(s.perSec, "pairs/s")
			b.ReportMetric(float64(lost), "lost")

			var theirRate, theirFailures any
			if selected(b, tryingRedsyncName) {
				theirs := measure(tryingRedsync(b, urls, defaultTTL), row.callers, row.each/2)
				theirRate, theirFailures = theirs.perSec, theirs.failed
			}
			t.add(row.distance, row.callers, s.perSec, s.p50, s.p99, s.failed, fmt.Sprintf("%d of %d", lost, held), theirRate, theirFailures)
		})
	}
}

const tryingRedsyncName = redsyncName + " rueidis FailFast"

// tryingRedsync returns redsync's counterpart of TryLock, in the variant that copes best with many concurrent calls. Its timeout is a
// share of the TTL; for a short TTL the share is raised, so that distant nodes can answer.
func tryingRedsync(b testing.TB, urls []string, ttl time.Duration) locker {
	l := redsyncLocker(onRueidis(b, urls), redsync.WithExpiry(ttl), redsync.WithFailFast(true), redsync.WithTries(1),
		redsync.WithTimeoutFactor(max(0.05, 0.5/ttl.Seconds())))
	l.name = tryingRedsyncName
	return l
}
