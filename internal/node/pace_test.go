package node

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// pacerAt returns a pacer that has seen this round trip without load.
func pacerAt(network time.Duration) *pacer {
	p := &pacer{timeout: timeout, limit: firstWork}
	p.connected(0, 3*network)
	p.measure(0, 1, network)
	return p
}

func TestPipelinesGatherWhileTheWaitIsAProcessors(t *testing.T) {
	for name, c := range map[string]struct {
		network time.Duration
		recent  []time.Duration // round trips, over and over
		gathers bool
	}{
		"loopback":               {100 * time.Microsecond, []time.Duration{100 * time.Microsecond}, true},
		"across zones":           {2 * ms, []time.Duration{2 * ms}, false},
		"with jitter":            {2 * ms, []time.Duration{9 * ms, 7 * ms, 2 * ms, 8 * ms}, false},
		"across zones, and busy": {2 * ms, []time.Duration{9 * ms, 7 * ms}, true},
		"far, and as busy":       {20 * ms, []time.Duration{27 * ms, 25 * ms}, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := pacerAt(c.network)
			for i := range 40 {
				p.measure(0, 100, c.recent[i%len(c.recent)])
			}
			require.Equal(t, atOnce, p.due(), "nothing is in flight")
			p.sent(time.Second, 1)
			require.Equal(t, c.gathers, p.due() == clock.Forever, "gathers")
		})
	}
}

func TestABurstOfPipelinesIsFollowedByGaps(t *testing.T) {
	p, now, sent := pacerAt(20*ms), time.Second, 0
	for ; p.due() <= now && sent < 100; sent++ {
		p.sent(now, 1)
	}
	require.Equal(t, maxBurst+1, sent)
	require.Equal(t, now+minGap, p.due())
}

func TestARouteThatGetsLongerIsNotTakenForLoadForLong(t *testing.T) {
	p := pacerAt(2 * ms)
	p.sent(0, 1)
	for now := time.Duration(0); now <= 2*minPeriod; now += 20 * ms {
		p.measure(now, 1, 20*ms)
	}
	require.Less(t, p.due(), clock.Forever)
}

func TestTheLimitFollowsHowFarTheServerIsBehind(t *testing.T) {
	const network, share = 10 * ms, 60 * ms
	for name, c := range map[string]struct {
		load   int
		behind time.Duration
		want   int
	}{
		"not needed":      {20, 0, firstWork},
		"full, and fast":  {firstWork, ms, 2 * firstWork},
		"nearly too much": {firstWork, share * 4 / 5, firstWork * 5 / 4},
		"twice too much":  {firstWork, 2 * share, firstWork / 2},
		"far too much":    {firstWork, 100 * share, minWork},
		"the most":        {maxWork, 0, 2 * MaxBatch * 7 / 6},
	} {
		p := pacerAt(network)
		p.measure(0, c.load, network+c.behind)
		require.Equal(t, c.want, p.limit, name)
	}
}
