package redlock

import (
	"math"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestValidityTable(t *testing.T) {
	year := 365 * 24 * time.Hour
	for name, c := range map[string]struct {
		d             clock.Drift
		ttl, validity time.Duration
	}{
		"default":     {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond}, 30 * time.Second, 29698 * time.Millisecond},
		"no drift":    {clock.Drift{}, time.Second, time.Second},
		"floor alone": {clock.Drift{Factor: 0, Floor: 5 * time.Millisecond}, time.Second, 995 * time.Millisecond},
		"a fifth":     {clock.Drift{Factor: 0.2, Floor: 0}, 10 * time.Second, 8 * time.Second},
		"a tick":      {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond, Tick: 15625 * time.Microsecond}, time.Second, 972375 * time.Microsecond},
		"tick alone":  {clock.Drift{Tick: 500 * time.Microsecond}, time.Second, 999500 * time.Microsecond},
		// In the next row, 1.01 ns are taken off as 2.
		"rounded against us":    {clock.Drift{Factor: 0.01, Floor: 0}, 101, 99},
		"nothing left":          {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond}, 2 * time.Millisecond, -20 * time.Microsecond},
		"centuries":             {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond}, 200 * year, 200*year - 2*year - 2*time.Millisecond},
		"floor of all eternity": {clock.Drift{Factor: 0.01, Floor: math.MaxInt64}, time.Hour, time.Hour - math.MaxInt64},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.validity, validity(c.d, c.ttl)) })
	}
}

func TestTheSmallestTTLAllowsForTheTick(t *testing.T) {
	for tick, want := range map[time.Duration]time.Duration{0: 4 * time.Millisecond, 15625 * time.Microsecond: 19 * time.Millisecond} {
		require.Equal(t, want, smallestTTL(clock.Drift{Factor: defaultFactor, Floor: defaultFloor, Tick: tick}))
	}
}

// A lock never outlives what the slowest node that counts could promise: whatever the TTL, the
// factor and the clocks within it, validity counted on our clock ends before TTL counted on a
// node's. That holds even if our last reading lags by a whole tick.
func FuzzValidityEndsBeforeTheNodeForgets(f *testing.F) {
	f.Add(int64(30*time.Second), 0.01, int64(2*time.Millisecond), 0.99, uint32(0))
	f.Add(int64(time.Second), 0.01, int64(2*time.Millisecond), 0.99, uint32(15625*time.Microsecond))
	f.Add(int64(math.MaxInt64), 0.2, int64(0), 1.0, uint32(0))
	f.Add(int64(4*time.Millisecond), 0.0, int64(0), 0.0, uint32(0))
	f.Fuzz(func(t *testing.T, ttl int64, factor float64, floor int64, share float64, tick uint32) {
		if ttl <= 0 || floor < 0 || floor > math.MaxInt64-int64(tick) || !(factor >= 0 && factor <= maxFactor) || !(share >= 0 && share <= 1) {
			return // options refuse it
		}
		d := clock.Drift{Factor: factor, Floor: time.Duration(floor), Tick: time.Duration(tick)}
		v := validity(d, time.Duration(ttl))
		require.LessOrEqual(t, v, time.Duration(ttl))
		if v <= 0 {
			return
		}
		// A node whose clock runs fast by a part of the factor forgets after ttl/(1+rate) of our
		// time.
		rate := factor * share
		forgets := float64(ttl) / (1 + rate)
		require.LessOrEqual(t, float64(v)+float64(tick), forgets*(1+1e-12))
		require.GreaterOrEqual(t, protocol.Millis(time.Duration(ttl)), ttl/int64(time.Millisecond))
	})
}
