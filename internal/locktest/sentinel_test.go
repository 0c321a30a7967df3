package locktest

import (
	"math"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
)

func TestANearStaleSentinelMakesNoSecondOwner(t *testing.T) {
	for _, farther := range []time.Duration{60 * time.Millisecond, time.Second} {
		runOnPeers(t, farther.String(), 2, func(t *testing.T, ps Peers) {
			requireOneOwner(t, ps, "Sentinel URL", func(b *splitBrain) {
				b.sentinels[0] = peer.Sentinel{Master: b.old.Name}
				b.sentinels[1].Delay, b.sentinels[2].Delay = farther, farther
			})
		})
	}
}

func TestAPoolLeavesAMasterThatIsCutOffWithAMinorityOfSentinels(t *testing.T) {
	onPeers(t, 2, func(t *testing.T, ps Peers) {
		requireOneOwner(t, ps, "Sentinel URL", func(b *splitBrain) {
			silent := []time.Duration{time.Minute, time.Minute}
			b.sentinels[0] = peer.Sentinel{Master: b.old.Name, Others: silent, Replicas: silent}
			b.sentinels[1].Delay, b.sentinels[2].Delay = time.Hour, time.Hour
		})
	})
}

func TestAPoolLeavesAMasterWhoseSuccessorItCannotReach(t *testing.T) {
	for _, kind := range []string{"Sentinel URL", "ClusterSlots", "replaced our failover", "replaced ClusterSlots"} {
		runOnPeers(t, kind, 2, func(t *testing.T, ps Peers) {
			requireOneOwner(t, ps, kind, func(b *splitBrain) { b.failing = math.MaxInt })
		})
	}
}

func TestAPoolKeepsItsMasterWhileAllSentinelsAreDown(t *testing.T) {
	onPeers(t, 2, func(t *testing.T, ps Peers) {
		b := newSplitBrain(ps)
		p := b.pool(t, "Sentinel URL")
		warm(t, p)
		b.do(func() { b.sentinels = [3]peer.Sentinel{} })
		keepLocking(t, p, 2*failover)
	})
}
