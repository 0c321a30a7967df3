package locktest

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

func TestOrdinaryEventsOfTheOnlyReplicaCostNoVote(t *testing.T) {
	lag := func(d time.Duration) func(*peer.Faulty) {
		return func(m *peer.Faulty) {
			m.Do(func() { m.Deserted = true })
			time.Sleep(d)
			m.Do(func() { m.Deserted = false })
		}
	}
	restart := func(d time.Duration, comeBack func(*peer.Server)) func(*peer.Faulty) {
		return func(m *peer.Faulty) {
			refuse := func(text string) {
				m.Do(func() { m.Errs["acquire"], m.Errs["renew"], m.Errs["mark"] = text, text, text })
			}
			resync(m, 0, 0)
			refuse("NOREPLICAS Not enough good replicas to write.")
			time.Sleep(d)
			comeBack(m.Server)
			resync(m, 1, 0)
			refuse("")
		}
	}
	inBubbles(t, map[string]func(*peer.Faulty){
		"it lags for 2 s":                  lag(2 * time.Second),
		"it lags for 9 s":                  lag(9 * time.Second),
		"it restarts empty":                restart(5*time.Second, (*peer.Server).CopyData),
		"it restarts empty, and slowly":    restart(failover+2*time.Second, (*peer.Server).CopyData),
		"it restarts from an old snapshot": restart(5*time.Second, func(m *peer.Server) { m.Resync(1) }),
	}, func(t *testing.T, _ string, event func(*peer.Faulty)) {
		gs := newGroups(t, 1)
		resync(gs[0].now(), 1, 0)
		running := groupPool(t, gs)
		l := mustLock(t, running)
		time.Sleep(guard/3 - 2*time.Second) // a renewal falls into the event
		event(gs[0].now())
		time.Sleep(time.Second)
		require.NoError(t, unlocked(groupPool(t, gs).TryLock(bg, "new")), "a needless wait")
		require.Less(t, longestPause(running, 2*failover), time.Second, "a needless wait")
		require.NoError(t, l.Err())
	})
}
