package redlock

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/stretchr/testify/require"
)

// Whatever is given, New returns, and what it accepts can be counted with.
func TestExtremeOptionsAreRefusedOrMakeSense(t *testing.T) {
	durations := []time.Duration{math.MinInt64, -1, 0, 1, time.Millisecond, time.Minute, longest, longest + 1, math.MaxInt64}
	accepted := 0
	check := func(opts ...Option) {
		o, err := newPoolOptions(opts)
		if err != nil {
			require.True(t, strings.HasPrefix(err.Error(), "redlock: "), err.Error())
			return
		}
		accepted++
		d, pause, err := o.settings(noOptions)
		require.NoError(t, err)
		require.True(t, d.Validity > 0 && d.Validity <= d.TTL && d.TTL <= longest && d.NodeTimeout > 0 && d.NodeTimeout <= d.TTL/4, "%+v", d)
		require.True(t, pause.pauses.min > 0 && pause.pauses.min <= pause.pauses.max && pause.pauses.max <= longest, "%+v", pause)
		require.True(t, d.MaxHold >= 0 && d.MaxHold <= longest && o.guard >= 0 && o.guard <= longest && o.failover >= 0 && o.failover <= longest)
	}
	for _, a := range durations {
		for _, b := range durations {
			check(WithRetry(a, b), WithMaxHold(time.Second))
			check(WithFailover(a), WithMaxHold(b))
			check(WithRestartGuard(a), WithNodeTimeout(b))
			for _, factor := range []float64{math.NaN(), math.Inf(1), math.Inf(-1), -math.SmallestNonzeroFloat64, 0, 0.01, 0.2, math.MaxFloat64} {
				check(WithDrift(factor, a), WithTTL(b), WithRestartGuard(0))
				check(WithDrift(factor, a), WithLease(b), WithRestartGuard(longest))
			}
		}
	}
	require.Greater(t, accepted, 50)
}

func TestACallsOptionsOverrideThePools(t *testing.T) {
	o, err := newPoolOptions([]Option{WithLease(time.Minute), WithRestartGuard(time.Hour), WithLabel("pool"), WithRetry(1, 2)})
	require.NoError(t, err)
	d, pause, err := o.settings(noOptions)
	require.NoError(t, err)
	require.Equal(t, lease.Terms{TTL: time.Minute, Validity: 59398*time.Millisecond - o.clock.Tick(), Fixed: true, ConfirmedFor: defaultTTL}, d.Terms)
	require.Equal(t, lease.Policy{NodeTimeout: 3 * time.Second, WriteGrace: 5 * time.Second, Label: "pool"}, d.Policy)
	require.Equal(t, pauseRange{1, 2}, pause.pauses)

	d, _, err = o.settings(optionsOfCall([]LockOption{WithTTL(400 * time.Millisecond), WithLabel("call")}))
	require.NoError(t, err)
	require.False(t, d.Fixed, "a TTL asks for renewals")
	require.Equal(t, 100*time.Millisecond, d.NodeTimeout, "a quarter of the TTL")
	require.Equal(t, "call", d.Label)

	d, _, err = o.settings(optionsOfCall([]LockOption{WithMaxHold(time.Hour)}))
	require.NoError(t, err)
	require.False(t, d.Fixed)
	require.Equal(t, time.Hour, d.MaxHold)

	o, err = newPoolOptions([]Option{WithMaxHold(time.Hour)})
	require.NoError(t, err)
	d, _, err = o.settings(optionsOfCall([]LockOption{WithLease(time.Second)}))
	require.NoError(t, err)
	require.True(t, d.Fixed)
	require.Zero(t, d.MaxHold)
}

func TestTheDefaults(t *testing.T) {
	o, err := newPoolOptions(nil)
	require.NoError(t, err)
	d, pause, err := o.settings(noOptions)
	require.NoError(t, err)
	require.Equal(t, 30*time.Second, d.TTL)
	require.Equal(t, 3*time.Second, d.NodeTimeout)
	require.Equal(t, 250*time.Millisecond, o.baseTimeout)
	require.Equal(t, pauseRange{20 * time.Millisecond, time.Second}, pause.pauses)
	require.Equal(t, "lock:", o.prefix)
	require.Equal(t, defaultLabel, d.Label)
	require.Contains(t, d.Label, ":")
}
