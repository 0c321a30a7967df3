package locktest

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// requireFullWait checks that short-lived clients get no lock for a guard from now, and then do.
func requireFullWait(t *testing.T, newPool func() *Pool) {
	t.Helper()
	require.ErrorIs(t, oneShot(newPool()), ErrNoQuorum, "the wait was cut short")
	time.Sleep(guard)
	require.ErrorIs(t, oneShot(newPool()), ErrNoQuorum, "the wait was cut short")
	time.Sleep(3 * time.Second)
	require.NoError(t, oneShot(newPool()), "not healed")
}

func TestOneMachinesClockShortensNoWait(t *testing.T) {
	for machine, row := range map[string]struct {
		nodes, wrong int
		client       bool
	}{
		"the client": {3, 0, true}, "a node": {3, 1, false}, "a node and the client": {3, 1, true}, "all nodes": {3, 3, false},
		"the only node": {1, 1, false}, "the only node's client": {1, 0, true},
	} {
		for when, by := range map[string][2]time.Duration{
			"late, then right": {-8 * time.Hour, 0}, "right, then ahead": {0, 8 * time.Hour}, "ahead, then right": {8 * time.Hour, 0},
		} {
			runInBubble(t, machine+"/"+when, func(t *testing.T) {
				ps := restartedPeers(t, row.nodes)
				ps[row.nodes/2+1:].refuse() // so that the wrong clock cannot be left out
				poolAt := func(ahead time.Duration) *Pool {
					ps[:row.wrong].locked(func(x *peer.Faulty) { x.Clock = ahead })
					c := new(Clock)
					if row.client {
						c.Wall = ahead
					}
					return fakepool.StartPool(t, New, ClientOptions(ps), c, WithRestartGuard(guard), WithFailover(0))
				}
				require.ErrorIs(t, oneShot(poolAt(by[0])), ErrNoQuorum)
				requireFullWait(t, func() *Pool { return poolAt(by[1]) })
			})
		}
	}
}

func TestAStampThatDoesNotCountGivesTheFullWait(t *testing.T) {
	times := func(to func(string) string) func(map[string]string) {
		return func(fields map[string]string) {
			words := strings.Fields(fields["since"])
			words[1], words[2] = to(words[1]), to(words[2])
			fields["since"] = strings.Join(words, " ")
		}
	}
	inBubbles(t, map[string]func(fields map[string]string){
		"deleted":       func(f map[string]string) { delete(f, "since") },
		"like a fence":  func(f map[string]string) { f["since"] = strings.Repeat("z", 16) },
		"zero":          times(func(string) string { return "0" }),
		"negative":      times(func(s string) string { return "-" + s }),
		"truncated":     times(func(s string) string { return s[:10] }),
		"overflowing":   times(func(s string) string { return s + s }),
		"a wrong digit": times(func(s string) string { return "1" + s[1:] }),
		"another nonce": func(f map[string]string) { f["marker"] += "0" },
	}, func(t *testing.T, _ string, damage func(map[string]string)) {
		ps := restartedPeers(t, 3)
		require.ErrorIs(t, oneShot(guarded(t, ps)), ErrNoQuorum)
		time.Sleep(time.Minute)
		ps.locked(func(x *peer.Faulty) { damage(x.Fields) })
		requireFullWait(t, guardedPools(t, ps))
	})
}

func TestAStampThatOldDataBringsBackDoesNotCount(t *testing.T) {
	for whose, itsGuard := range map[string]time.Duration{"our nonce": guard, "a foreign nonce": 2 * guard} {
		runOnPeers(t, whose, 1, func(t *testing.T, ps Peers) {
			markPeers(ps, 1, itsGuard, "new=1")
			require.ErrorIs(t, oneShot(guarded(t, ps)), ErrNoQuorum)
			_, backup := ps[0].Snapshot()
			time.Sleep(time.Hour)
			ps[0].Reboot(false)
			ps[0].Do(func() { maps.Copy(ps[0].Fields, backup) })
			require.ErrorIs(t, oneShot(guarded(t, ps)), ErrNoQuorum)
			require.Equal(t, itsGuard != guard, ps[0].Marker() == backup["marker"], "the wait was cut short")
		})
	}
}

func TestTheAgeOfANonceDoesNotPassToTheNextOne(t *testing.T) {
	inBubbles(t, map[string]func(*peer.Faulty){
		"a flush": (*peer.Faulty).Flush, "a clock step": func(x *peer.Faulty) { x.Step(time.Hour) },
	}, func(t *testing.T, _ string, fault func(*peer.Faulty)) {
		ps := restartedPeers(t, 3)
		require.ErrorIs(t, oneShot(guarded(t, ps)), ErrNoQuorum)
		time.Sleep(time.Hour)
		p := guarded(t, ps)
		warm(t, p)
		time.Sleep(time.Second)
		fault(ps[0])
		l := mustLock(t, p)
		synctest.Wait() // until the faulty node has been asked, too
		require.NoError(t, l.Unlock(bg))
		time.Sleep(guard - time.Second)
		require.NoError(t, p.Close())
		require.NoError(t, oneShot(guarded(t, ps)))
		require.Equal(t, 2, steadies(ps), "the wait was cut short")
		time.Sleep(5 * time.Second)
		require.NoError(t, oneShot(guarded(t, ps)))
		require.Equal(t, 3, steadies(ps))
	})
}

func TestAStrayClientNeitherUsesNorSpoilsTheStampsOfOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := restartedPeers(t, 3)
		require.ErrorIs(t, oneShot(guarded(t, ps)), ErrNoQuorum)
		time.Sleep(time.Hour)
		require.ErrorIs(t, oneShot(guarded(t, ps, WithRestartGuard(2*guard))), ErrNoQuorum)
		require.NoError(t, oneShot(guarded(t, ps)))
	})
}

func TestAForeignMarkerThatOneProcessSawMakesTheNextOneWait(t *testing.T) {
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		require.ErrorIs(t, oneShot(guarded(t, ps)), ErrNoQuorum)
		time.Sleep(time.Hour)
		markPeers(ps[:1], 1, guard, "votes")
		require.ErrorIs(t, oneShot(guarded(t, ps)), ErrSettings)
		ps[0].Flush() // its clients may hold locks
		requireFullWait(t, guardedPools(t, ps))
	})
}

func TestHealingGoesOnWhereverTheConnectionBreaks(t *testing.T) {
	for _, command := range []string{"mark", "time", "hset", "hmget"} {
		runInBubble(t, command, func(t *testing.T) {
			ps := restartedPeers(t, 3)
			ps.stagger(time.Millisecond, time.Millisecond/10)
			require.Equal(t, 1, refusedRuns(func() *Pool {
				ps[2:].dropReply(command)
				return guarded(t, ps)
			}))
		})
	}
}
