package locktest

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/peer"
	"github.com/stretchr/testify/require"
)

func TestScriptFlushesDoNotDelayAFirstVote(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		ps.delay(10 * time.Millisecond)
		p := foundingPool(t, ps)
		go func() { _ = unlocked(p.TryLock(bg, "a")) }()
		for range 900 {
			time.Sleep(time.Millisecond + 1) // between any two round trips, never within a pipeline
			ps.locked(func(x *peer.Faulty) { clear(x.Scripts) })
		}
		for _, n := range p.Stats().Nodes {
			require.True(t, n.Votes, n.NoVote)
		}
	})
}
