package redlock

import (
	"math"
	"strings"
	"testing"
	"time"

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
		d, pause, err := o.settings(nil)
		require.NoError(t, err)
		require.True(t, d.validity > 0 && d.validity <= d.ttl && d.ttl <= longest && d.nodeTimeout > 0 && d.nodeTimeout <= d.ttl/4, "%+v", d)
		require.True(t, pause.retry.min > 0 && pause.retry.min <= pause.retry.max && pause.retry.max <= longest, "%+v", pause)
		require.True(t, d.maxHold >= 0 && d.maxHold <= longest && o.guard >= 0 && o.guard <= longest && o.failover >= 0 && o.failover <= longest)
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
	d, pause, err := o.settings(nil)
	require.NoError(t, err)
	require.Equal(t, terms{ttl: time.Minute, validity: 59398 * time.Millisecond, fixed: true, confirmedFor: defaultTTL}, d.terms)
	require.Equal(t, policy{nodeTimeout: 250 * time.Millisecond, label: "pool"}, d.policy)
	require.Equal(t, retry{1, 2}, pause.retry)

	d, _, err = o.settings([]LockOption{WithTTL(400 * time.Millisecond), WithLabel("call")})
	require.NoError(t, err)
	require.False(t, d.fixed, "a TTL asks for renewals")
	require.Equal(t, 100*time.Millisecond, d.nodeTimeout, "a quarter of the TTL")
	require.Equal(t, "call", d.label)

	d, _, err = o.settings([]LockOption{WithMaxHold(time.Hour)})
	require.NoError(t, err)
	require.False(t, d.fixed)
	require.Equal(t, time.Hour, d.maxHold)

	o, err = newPoolOptions([]Option{WithMaxHold(time.Hour)})
	require.NoError(t, err)
	d, _, err = o.settings([]LockOption{WithLease(time.Second)})
	require.NoError(t, err)
	require.True(t, d.fixed)
	require.Zero(t, d.maxHold)
}

func TestTheDefaults(t *testing.T) {
	o, err := newPoolOptions(nil)
	require.NoError(t, err)
	d, pause, err := o.settings(nil)
	require.NoError(t, err)
	require.Equal(t, 30*time.Second, d.ttl)
	require.Equal(t, 250*time.Millisecond, d.nodeTimeout)
	require.Equal(t, retry{20 * time.Millisecond, time.Second}, pause.retry)
	require.Equal(t, "lock:", o.prefix)
	require.Equal(t, defaultLabel, d.label)
	require.Contains(t, d.label, ":")
}
