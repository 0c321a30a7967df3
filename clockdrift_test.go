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
		"default":               {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond}, 30 * time.Second, 29698 * time.Millisecond},
		"no drift":              {clock.Drift{}, time.Second, time.Second},
		"floor alone":           {clock.Drift{Factor: 0, Floor: 5 * time.Millisecond}, time.Second, 995 * time.Millisecond},
		"a fifth":               {clock.Drift{Factor: 0.2, Floor: 0}, 10 * time.Second, 8 * time.Second},
		"rounded against us":    {clock.Drift{Factor: 0.01, Floor: 0}, 101, 99}, // 1.01 ns are taken off as 2
		"nothing left":          {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond}, 2 * time.Millisecond, -20 * time.Microsecond},
		"centuries":             {clock.Drift{Factor: 0.01, Floor: 2 * time.Millisecond}, 200 * year, 200*year - 2*year - 2*time.Millisecond},
		"floor of all eternity": {clock.Drift{Factor: 0.01, Floor: math.MaxInt64}, time.Hour, time.Hour - math.MaxInt64},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.validity, validity(c.d, c.ttl)) })
	}
}

func TestMillisRoundUp(t *testing.T) {
	require.EqualValues(t, 1, millis(1))
	require.EqualValues(t, 1, millis(time.Millisecond))
	require.EqualValues(t, 2, millis(time.Millisecond+1))
	require.Equal(t, int64(9223372036855), millis(math.MaxInt64))
}

func TestMarginFormula(t *testing.T) {
	for _, c := range []struct{ g, need, n, want int }{
		{3, 3, 5, 0}, {4, 3, 5, 1}, {5, 3, 5, 2}, {4, 4, 5, 2}, {5, 5, 5, 4}, {2, 2, 3, 0}, {3, 2, 3, 1}, {3, 3, 4, 1}, {1, 1, 1, 0}, {0, 3, 5, 0},
	} {
		require.Equal(t, c.want, margin(c.g, c.need, c.n), "%+v", c)
	}
}

// A lock never outlives what the slowest node that counts could promise: whatever the TTL, the factor and the clocks
// within it, validity counted on our clock ends before TTL counted on a node's.
func FuzzValidityEndsBeforeTheNodeForgets(f *testing.F) {
	f.Add(int64(30*time.Second), 0.01, int64(2*time.Millisecond), 0.99)
	f.Add(int64(math.MaxInt64), 0.2, int64(0), 1.0)
	f.Add(int64(4*time.Millisecond), 0.0, int64(0), 0.0)
	f.Fuzz(func(t *testing.T, ttl int64, factor float64, floor int64, share float64) {
		if ttl <= 0 || floor < 0 || !(factor >= 0 && factor <= maxFactor) || !(share >= 0 && share <= 1) {
			return // options refuse it
		}
		d := clock.Drift{Factor: factor, Floor: time.Duration(floor)}
		v := validity(d, time.Duration(ttl))
		require.LessOrEqual(t, v, time.Duration(ttl))
		if v <= 0 {
			return
		}
		// A node whose clock runs fast by a part of the factor forgets after ttl/(1+rate) of our time.
		rate := factor * share
		forgets := float64(ttl) / (1 + rate)
		require.LessOrEqual(t, float64(v), forgets*(1+1e-12))
		require.GreaterOrEqual(t, millis(time.Duration(ttl)), ttl/int64(time.Millisecond))
	})
}

// Whatever is confirmed in whatever order, the deadline only moves forward, is that of the majority-th latest
// confirmation, and never moves once it has passed.
func FuzzDeadlineFollowsTheMajority(f *testing.F) {
	f.Add([]byte{0, 1, 2, 10, 11, 12, 3, 4})
	f.Add([]byte{255, 3, 0, 0, 9})
	f.Add([]byte{63, 0, 63, 0, 1, 1, 1, 2, 1, 3, 1, 4}) // past the deadline, then all confirm
	f.Fuzz(func(t *testing.T, script []byte) {
		const n, majority = 5, 3
		a := lease{terms: &terms{ttl: 100, validity: 99}, grants: make([]grant, n)}
		now := time.Duration(0)
		for i := range majority {
			a.grants[i].note(protocol.Granted, clock.Instant{})
		}
		for i := 0; i+1 < len(script); i += 2 {
			now += time.Duration(script[i] % 64)
			at := now - time.Duration(script[i]/64)
			kind := []protocol.Kind{protocol.Granted, protocol.Granted, protocol.NoAnswer, protocol.Refilled, protocol.Denied, protocol.TooLate}[script[i+1]/8%6]
			before := a.confirmedAt.Mono
			over := a.remaining(clock.At(now)) <= 0
			a.grants[int(script[i+1])%n].note(kind, clock.At(max(0, at)))
			a.moveDeadline(majority, func() clock.Instant { return clock.At(now) })
			require.GreaterOrEqual(t, a.confirmedAt.Mono, before)
			if over {
				require.Equal(t, before, a.confirmedAt.Mono)
			}
			newer := 0
			for _, s := range a.grants {
				if s.keys == keysConfirmed && s.confirmedAt.Mono >= a.confirmedAt.Mono {
					newer++
				}
			}
			if a.confirmedAt.Mono > before {
				require.GreaterOrEqual(t, newer, majority)
			}
		}
	})
}
