package run

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/lease"
	"github.com/stretchr/testify/require"
)

func TestImpossibleDurationsAreRefused(t *testing.T) {
	for _, c := range []struct {
		name string
		f    flags
		want string // "" if they are accepted
	}{
		{"defaults", flags{ttl: cli.DefaultTTL}, ""},
		{"tiny TTL", flags{ttl: 50 * time.Millisecond}, "--ttl"},
		{"negative wait", flags{ttl: cli.DefaultTTL, waitGiven: true, wait: -1}, "--wait"},
		{"grace of nothing", flags{ttl: cli.DefaultTTL, graceGiven: true}, "--grace"},
		{"grace beyond half of the TTL", flags{ttl: time.Second, graceGiven: true, grace: 501 * time.Millisecond}, "--grace"},
		{"grace of half of the TTL", flags{ttl: time.Second, graceGiven: true, grace: 500 * time.Millisecond}, ""},
		{"grace as long as max-hold", flags{ttl: time.Minute, maxHoldGiven: true, maxHold: time.Second, graceGiven: true, grace: time.Second}, "--max-hold"},
		{"grace nearly as long as max-hold", flags{ttl: time.Minute, maxHoldGiven: true, maxHold: time.Second, graceGiven: true, grace: 999 * time.Millisecond}, "no time to work"},
		{"once for no time", flags{ttl: cli.DefaultTTL, onceGiven: true}, "--once"},
		{"a minimum hold below the limit", flags{ttl: cli.DefaultTTL, minHoldGiven: true, minHold: lease.ShortestHold - 1}, "--min-hold"},
		{"once above the limit", flags{ttl: cli.DefaultTTL, onceGiven: true, once: longestHold + 1}, "--once"},
		{"once, after a wait", flags{ttl: cli.DefaultTTL, onceGiven: true, once: time.Hour, waitGiven: true, wait: 1}, "--wait"},
		{"a minimum hold, after a wait", flags{ttl: cli.DefaultTTL, minHoldGiven: true, minHold: time.Hour, waitGiven: true, wait: 1}, "--wait"},
		{"once that release could not end", flags{ttl: time.Minute, onceGiven: true, once: time.Hour}, "--guard 0"},
		{"once, and a single attempt", flags{ttl: cli.DefaultTTL, onceGiven: true, once: time.Hour, waitGiven: true}, ""},
		{"a minimum hold above the limit", flags{ttl: time.Minute, minHoldGiven: true, minHold: longestHold + 1}, "--min-hold"},
		{"a maximum hold above the limit", flags{ttl: time.Minute, maxHoldGiven: true, maxHold: longestHold + 1}, "--max-hold"},
		{"no time to hold", flags{ttl: time.Minute, maxHoldGiven: true}, "--max-hold"},
		{"default grace fits a short max-hold", flags{ttl: time.Minute, maxHoldGiven: true, maxHold: time.Second}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.f.check()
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
		f := flags{ttl: ttl}
		require.NoError(t, f.check())
		require.Equal(t, want, f.grace)
	}
}
