package locktest

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

// The pause before the next attempt depends on how long the last one took, here a negative time.
func TestAContestedAdoptSurvivesAClockThatStepsBack(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		text := mustHandOff(t, mustLock(t, testPool(t, ps)), time.Minute)
		cutOffInItsTry(t, ps, text)
		p, step := steppablePool(t, ps)
		lockAndUnlock(t, p, "to connect")
		ps.delay(200 * time.Microsecond)
		// After a much larger step the pool would distrust its clock, and stop asking.
		time.AfterFunc(100*time.Microsecond, func() { step(-2 * time.Millisecond) })
		var err error
		require.NotPanics(t, func() { err = unlocked(p.Adopt(bg, text)) })
		require.ErrorIs(t, err, ErrHeld)
	})
}

// steppablePool returns a pool, and a function that steps both its monotonic and its boot clock.
func steppablePool(t *testing.T, ps Peers) (p *Pool, step func(time.Duration)) {
	t.Helper()
	var offset atomic.Int64
	newPool := func(clients []*redis.Client, opts ...Option) (*Pool, error) {
		source := clock.Simulate() // StartPool has set it, and resets it
		source.Missed = &offset
		clock.Simulate = func() clock.Source { return source }
		return New(clients, opts...)
	}
	p = fakepool.StartPool(t, newPool, ClientOptions(ps), new(Clock))
	return p, func(d time.Duration) { offset.Add(int64(d)) }
}
