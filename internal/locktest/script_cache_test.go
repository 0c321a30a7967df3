package locktest

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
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

// The far server refuses the acquire. It accepts the release, which has left before we know that.
func TestARefusedAcquireIsNotSentAgainBehindItsRelease(t *testing.T) {
	inBubbles(t, map[string]string{"NOSCRIPT": "NOSCRIPT No matching script.", "NOPERM": "NOPERM No permissions to access a key"},
		func(t *testing.T, _, refusal string) {
			ps := NewPeers(t, 3)
			far := ps[2:]
			far.delay(20 * time.Millisecond)
			p := testPool(t, ps)
			warm(t, p)
			time.Sleep(time.Second / 2)

			releases := far[0].Count("release")
			far.fail("lock", refusal)
			l := mustLock(t, p)
			time.Sleep(5 * time.Millisecond)
			require.NoError(t, l.Unlock(bg))
			time.Sleep(17 * time.Millisecond)
			far.fail("lock", "")
			time.Sleep(100 * time.Millisecond)
			require.Zero(t, leftovers(ps), "the release has overtaken its acquire")
			require.Equal(t, releases+1, far[0].Count("release"), "the release was refused, too")
		})
}
