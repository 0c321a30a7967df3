package voting

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// To a pool, a step of all servers' clocks looks like a pause of its VM.
func TestAResumedVMLocksAgainLongBeforeAWaitIsOver(t *testing.T) {
	SkipIfShort(t)
	r := NewRig(t, Clocks)
	p := r.WarmPool(redlock.WithRestartGuard(time.Hour))
	r.Freeze(All...) // so that no reading falls between the steps
	r.Step(time.Minute, All...)
	r.Thaw(All...)
	try := func() error { return Unlocked(p.TryLock(bg, "a")) }
	Until(t, "the pause is noticed", func() bool { return try() != nil })
	Eventually(t, "the pool locks again", try)
}

func TestAPauseIsNoticedAlthoughTheOnlyServerHasRestarted(t *testing.T) {
	SkipIfShort(t)
	r := NewRig(t, Clocks)
	s := r.Server(0)
	link := servers.Proxy(t, s.Addr())
	l := MustLock(t, r.PoolOf([]string{"redis://" + link.Addr()}, redlock.WithRestartGuard(time.Hour), redlock.WithTTL(time.Hour)))
	link.Delay(time.Minute)
	s.Restart()
	s.StepClock(2 * time.Hour)
	link.Delay(0)
	Until(t, "the lock ends", func() bool { return !l.Valid() })
}

func TestFencesRiseOverARunWithASlowClockAndALossOfData(t *testing.T) {
	SkipIfShort(t)
	const guard = 10 * time.Second
	r := NewRigWith(t, []servers.Option{servers.WithAOF()}, Clocks)
	s, last := r.Server(0), uint64(0)
	visit := func() {
		p := r.PoolOf(r.URLs()[:1], redlock.WithRestartGuard(guard), redlock.WithTTL(guard))
		l := MustLock(t, p)
		require.Greater(t, l.Fence(), last)
		last = l.Fence()
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, p.Close())
	}
	visit()
	s.RestartKeeping()
	s.StepClock(-guard * 9 / 10)
	visit()
	s.Restart()
	visit()
}
