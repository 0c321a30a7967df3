package run

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

func TestNextAction(t *testing.T) {
	const grace = 900 * time.Millisecond
	for _, c := range []struct {
		name   string
		ending bool
		left   time.Duration
		step   action
		wait   time.Duration
	}{
		{"far away, looks again every second", false, time.Hour, actNone, deadlineInterval},
		{"KILL does not depend on the grace's timer", false, 301 * time.Millisecond, actNone, time.Millisecond},
		{"the grace has begun", true, grace, actTerm, 600 * time.Millisecond},
		{"renewed during the grace", true, time.Hour, actTerm, deadlineInterval},
		{"a little more than a third", true, 301 * time.Millisecond, actTerm, time.Millisecond},
		{"exactly a third", true, 300 * time.Millisecond, actKill, killInterval},
		{"over", true, 0, actKill, killInterval},
		{"long over", false, -time.Hour, actKill, killInterval},
	} {
		t.Run(c.name, func(t *testing.T) {
			step, wait := nextAction(c.ending, c.left, grace)
			require.Equal(t, c.step, step)
			require.Equal(t, c.wait, wait)
		})
	}
}

// No timer runs during a suspension, so the supervisor's look at the lock has to find that the
// grace has begun.
func TestASuspendedMachineNoticesTheGraceAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers, clock := fakepool.NewPeers(t, 3), new(fakepool.Clock)
		pool := fakepool.StartPool(t, redlock.New, fakepool.ClientOptions(peers), clock, []redlock.Option{redlock.WithLogger(nil), redlock.WithGrace(5 * time.Second)}...)
		lock, err := pool.Lock(t.Context(), "k")
		require.NoError(t, err)
		synctest.Wait()
		require.False(t, isEnding(lock))
		clock.Suspend(26*time.Second, peers)
		require.True(t, isEnding(lock))
		require.NoError(t, lock.Err(), "the job has no time left")
	})
}
