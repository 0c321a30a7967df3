package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// BenchmarkLoad measures TryLock + Unlock without a pause by 5 000 callers, with default settings.
// Meanwhile the same pool holds 20 locks with a TTL of 2 s. The overload must neither fail a call
// nor cost a held lock. redsync runs on rueidis, with FailFast and one try.
func BenchmarkLoad(b *testing.B) {
	const callers, held = 5000, 20
	t := newTable("distance", "pairs/s", "Lock p50", "Lock p99", "failed", "held locks lost", "redsync's pairs/s", "failed")
	defer t.print()
	for _, row := range []struct {
		distance distance
		each     time.Duration
	}{
		{distance{0}, 4 * time.Second},
		{distance{20}, 4 * time.Second},
		{distance{160}, 8 * time.Second},
	} {
		b.Run(row.distance.String(), func(b *testing.B) {
			urls := far(b, startNodes(b).URLs(), row.distance)
			p := openPool(b, urls)
			awaitAllNodes(b, p)
			locks := hold(b, p, held, redlock.WithTTL(2*time.Second))
			s := measure(ours(p.TryLock), callers, row.each)
			lost := countLost(locks)
			require.Positive(b, s.pairs, "all %d calls failed", s.failed)
			_ = p.Close() // its renewals would run beside redsync
			b.ReportMetric(s.perSec, "pairs/s")
			b.ReportMetric(float64(lost), "lost")

			var theirRate, theirFailures any
			if selected(b, tryingRedsyncName) {
				theirs := measure(tryingRedsync(b, urls), callers, row.each/2)
				theirRate, theirFailures = theirs.perSec, theirs.failed
			}
			t.add(row.distance, s.perSec, s.p50, s.p99, s.failed, fmt.Sprintf("%d of %d", lost, held), theirRate, theirFailures)
		})
	}
}

const tryingRedsyncName = redsyncName + " rueidis FailFast"

// tryingRedsync returns redsync's counterpart of TryLock, in the variant that copes best with many
// concurrent calls.
func tryingRedsync(b testing.TB, urls []string) locker {
	return redsyncLocker(onRueidis(b, urls), redsync.WithExpiry(defaultTTL), redsync.WithFailFast(true), redsync.WithTries(1))
}
