package run

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestNextAction(t *testing.T) {
	const grace = 900 * time.Millisecond
	for _, c := range []struct {
		name string
		left time.Duration
		step action
		wait time.Duration
	}{
		{"far away, looks again every second", time.Hour, actNone, deadlineInterval},
		{"a little more than a grace", grace + 10*time.Millisecond, actNone, 10 * time.Millisecond},
		{"exactly a grace", grace, actTerm, 600 * time.Millisecond},
		{"a little more than a third", 301 * time.Millisecond, actTerm, time.Millisecond},
		{"exactly a third", 300 * time.Millisecond, actKill, killInterval},
		{"over", 0, actKill, killInterval},
		{"long over", -time.Hour, actKill, killInterval},
	} {
		t.Run(c.name, func(t *testing.T) {
			step, wait := nextAction(c.left, grace)
			require.Equal(t, c.step, step)
			require.Equal(t, c.wait, wait)
		})
	}
}

func TestImpossibleDurationsAreRefused(t *testing.T) {
	for _, c := range []struct {
		name string
		r    *runner
		want string // "" if they are accepted
	}{
		{"defaults", &runner{ttl: cli.DefaultTTL}, ""},
		{"tiny TTL", &runner{ttl: 50 * time.Millisecond}, "--ttl"},
		{"negative wait", &runner{ttl: cli.DefaultTTL, waitGiven: true, wait: -1}, "--wait"},
		{"grace of nothing", &runner{ttl: cli.DefaultTTL, graceGiven: true}, "--grace"},
		{"grace beyond half of the TTL", &runner{ttl: time.Second, graceGiven: true, grace: 501 * time.Millisecond}, "--grace"},
		{"grace of half of the TTL", &runner{ttl: time.Second, graceGiven: true, grace: 500 * time.Millisecond}, ""},
		{"grace as long as max-hold", &runner{ttl: time.Minute, maxHoldGiven: true, maxHold: time.Second, graceGiven: true, grace: time.Second}, "--max-hold"},
		{"no time to hold", &runner{ttl: time.Minute, maxHoldGiven: true}, "--max-hold"},
		{"default grace fits a short max-hold", &runner{ttl: time.Minute, maxHoldGiven: true, maxHold: time.Second}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.r.checkFlags()
			if c.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestDefaultGraceIsAThirdOfTheTTLAndAtMostFiveSeconds(t *testing.T) {
	for ttl, want := range map[time.Duration]time.Duration{
		3 * time.Second:  time.Second,
		30 * time.Second: 5 * time.Second,
	} {
		r := runner{ttl: ttl}
		require.NoError(t, r.checkFlags())
		require.Equal(t, want, r.grace)
	}
}
