package node

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// pacerAt returns a pacer that has seen this round trip without load.
func pacerAt(network time.Duration) *pacer {
	p := &pacer{timeout: timeout, limit: firstLimit}
	p.Connected(0, 3*network)
	p.Measure(0, 1, network)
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
				p.Measure(0, 100, c.recent[i%len(c.recent)])
			}
			require.Equal(t, atOnce, p.Due(1), "nothing is in flight")
			p.Sent(clock.Mono(time.Second), 2)
			require.Equal(t, c.gathers, p.Due(1) == clock.Never, "gathers")
		})
	}
}

func TestAStallIsNotTakenForLoad(t *testing.T) {
	for load, gathers := range map[int]bool{1: false, minLimit: false, minLimit + 1: true} {
		p := pacerAt(2 * ms)
		for _, took := range []time.Duration{2 * ms, 2 * ms, 12 * ms, 12 * ms} {
			p.Measure(0, load, took)
		}
		p.Sent(0, 2)
		require.Equal(t, gathers, p.Due(1) == clock.Never, "load %d", load)
	}
}

// A server with a slow disk takes that long for each pipeline that writes, however small. A second
// one behind it would time out.
func TestAServerThatIsNearlyTooSlowGetsOnePipelineAtATime(t *testing.T) {
	for name, show := range map[string]func(*pacer){
		"a slow answer": func(p *pacer) { p.Measure(0, 1, timeout*3/4) },
		"a timeout":     func(p *pacer) { p.TimedOut(0, 1, timeout) },
	} {
		const network = 100 * time.Microsecond
		p := pacerAt(network)
		show(p)
		p.Connected(0, network)
		p.Measure(clock.Mono(slowLasts-1), 0, network) // a reading of the clock
		p.Sent(0, 1)
		require.Equal(t, clock.Never, p.Due(1), name)
		p.Measure(clock.Mono(slowLasts), 1, network)
		require.Equal(t, atOnce, p.Due(1), "long after %s", name)
	}
}

func TestTheDelayOfSuchAServerIsNoStall(t *testing.T) {
	p := pacerAt(2 * ms)
	p.Measure(0, 1, timeout*3/4)
	require.True(t, p.Gathers())
}

func TestAFastRoundTripAtLittleLoadEndsTheGathering(t *testing.T) {
	p := pacerAt(2 * ms)
	p.Measure(0, 100, 50*ms)
	require.True(t, p.Gathers())
	p.Measure(0, 1, 3*ms)
	require.False(t, p.Gathers())
}

func TestAPipelineJoinsSmallOnesThatItMatches(t *testing.T) {
	for _, c := range []struct {
		inFlight, ready int
		want            clock.Mono
	}{{1, 1, atOnce}, {4, 3, clock.Never}, {4, 4, atOnce}, {minLimit, 100, atOnce}, {minLimit + 1, 100, clock.Never}} {
		p := pacerAt(100 * time.Microsecond)
		p.Sent(0, c.inFlight)
		require.Equal(t, c.want, p.Due(c.ready), "%+v", c)
	}
}

func TestAnOnlyNodeHasTwoPipelinesInFlight(t *testing.T) {
	p := newPacer(timeout, 1)
	p.Connected(0, 100*time.Microsecond)
	p.Sent(0, 50)
	p.Sent(0, 0) // a reading of the clock
	require.Equal(t, atOnce, p.Due(1))
	p.Sent(0, 1)
	require.Equal(t, clock.Never, p.Due(1))
	p.Done(50)
	p.Done(0)
	p.Sent(0, 50)
	p.Done(1)
	require.Equal(t, atOnce, p.Due(1))
}

func TestABurstOfPipelinesIsFollowedByGaps(t *testing.T) {
	p, now, sent := pacerAt(20*ms), clock.Mono(time.Second), 0
	for ; p.Due(1) <= now && sent < 100; sent++ {
		p.Sent(now, 1)
	}
	require.Equal(t, maxBurst+1, sent)
	require.Equal(t, now.Add(minGap), p.Due(1))
}

func TestARouteThatGetsLongerIsNotTakenForLoadForLong(t *testing.T) {
	p := pacerAt(2 * ms)
	p.Sent(0, 2)
	for now := time.Duration(0); now <= 2*minPeriod; now += 20 * ms {
		p.Measure(clock.Mono(now), 1, 20*ms)
	}
	require.Less(t, p.Due(1), clock.Never)
}

func TestTheLimitFollowsHowFarTheServerIsBehind(t *testing.T) {
	const network, share = 10 * ms, 60 * ms
	for name, c := range map[string]struct {
		load   int
		behind time.Duration
		want   int
	}{
		"not needed":      {20, 0, firstLimit},
		"full, and fast":  {firstLimit, ms, 2 * firstLimit},
		"nearly too much": {firstLimit, share * 4 / 5, firstLimit * 5 / 4},
		"twice too much":  {firstLimit, 2 * share, firstLimit / 2},
		"far too much":    {firstLimit, 100 * share, minLimit},
		"the most":        {maxLimit, 0, 2 * MaxBatch * 7 / 6},
	} {
		p := pacerAt(network)
		p.Measure(0, c.load, network+c.behind)
		require.Equal(t, c.want, p.limit, name)
	}
}

func TestAClockThatStepsBackDoesNotCloseTheWindow(t *testing.T) {
	p := pacerAt(ms)
	p.Measure(0, 1, -time.Second)
	require.Positive(t, p.Room())
	for range 4 {
		p.Measure(0, p.limit, ms)
		p.Measure(0, 1, ms)
	}
	require.GreaterOrEqual(t, p.limit, firstLimit, "it opens again")
}

func TestATimeoutLowersTheLimitOnlyIfTheLoadMayBeItsCause(t *testing.T) {
	for load, want := range map[int]int{minLimit: firstLimit, firstLimit: firstLimit / workShare} {
		p := pacerAt(10 * ms)
		p.TimedOut(0, load, timeout)
		require.Equal(t, want, p.Limit(), "load %d", load)
	}
}
