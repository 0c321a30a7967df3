//go:build linux

package presets

import (
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/network"
	"github.com/stretchr/testify/assert"
)

// The limits in an outage of servers, however long it lasts.
const (
	outageCallLimit      = 8 * time.Second
	outageVoteLimit      = 8 * time.Second // from its start, until no faulty node has Votes
	outageFirstLockLimit = 3 * time.Second // from its end
	pauseDialsPerMinute  = 100             // from one pool to one paused server

	// The README's first program asks to wait for longer than outageCallLimit. It may overrun its
	// WithMaxWait by as much as a Lock with WithMaxWait(2s) may.
	outageProgramLimit = network.ProgramMaxWait + outageCallLimit - 2*time.Second
)

func outageKeepsTheLimits(t *testing.T, s network.Setup, c network.Cost) {
	if 2*s.Faulty < s.Servers {
		noCallFails(t, s, c)
	} else {
		assert.Positive(t, allCalls(c).Failed, "the event had no effect")
	}
	for name, calls := range c.Outage.Calls {
		limit := outageCallLimit
		if name == network.ProgramCall {
			limit = outageProgramLimit
		}
		assert.LessOrEqual(t, calls.Slowest, limit, "the slowest %s", name)
	}
	for i, pool := range network.OutagePools {
		late := slices.DeleteFunc(slices.Clone(c.Outage.Voted[i]),
			func(at time.Duration) bool { return at < outageVoteLimit })
		if len(late) > 0 {
			t.Errorf("%s: a faulty node has Votes in %d samples, from %.1f to %.1f s of the outage",
				pool, len(late), slices.Min(late).Seconds(), slices.Max(late).Seconds())
		}
		assert.Positive(t, c.Outage.FirstLock[i], "%s: no lock after the outage", pool)
		assert.LessOrEqual(t, c.Outage.FirstLock[i], outageFirstLockLimit, "%s: the first lock", pool)
	}
}

func poolsDialSeldom(t *testing.T, _ network.Setup, c network.Cost) {
	for i, pool := range network.OutagePools {
		assert.LessOrEqual(t, c.Outage.DialsPerMinute[i], float64(pauseDialsPerMinute),
			"%s: dials a minute", pool)
	}
}
