package locktest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// For a pool's first node timeout, a node that hangs looks like a distant one that may need
// healing.
func TestANodeThatHangsDelaysCloseOnlyInThePoolsFirstNodeTimeout(t *testing.T) {
	const nodeTimeout = 250 * time.Millisecond
	for restarted := range 2 {
		for _, job := range []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, 10100 * time.Millisecond} {
			runInBubble(t, fmt.Sprintf("%d restarted/a job of %v", restarted, job), func(t *testing.T) {
				ps := NewPeers(t, 5)
				markPeers(ps, 5, guard, "votes")
				ps[:restarted].flush()
				ps[4:].blackHole(true)
				p, began := guarded(t, ps), time.Now()
				l := mustTryLock(t, p, "a")
				require.Zero(t, time.Since(began), "the acquire waited")
				time.Sleep(job)
				require.NoError(t, l.Unlock(bg))
				require.NoError(t, p.Close())
				require.LessOrEqual(t, time.Since(began), max(job, nodeTimeout), "Close waited")
			})
		}
	}
}
