package locktest

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// In these tests, a service has best effort on one server, and then gets two more servers.

// growthAdvice is how a pool's refusal ends.
const growthAdvice = "choose another WithKeyPrefix, or stop them and set WithRestartGuard(30s)"

// dataOf returns a copy of each server's state hash, with its other keys and their values.
func dataOf(ps Peers) (all []map[string]string) {
	synctest.Wait()
	ps.locked(func(x *peer.Faulty) {
		data := map[string]string{}
		maps.Copy(data, x.Fields)
		for key, value := range x.Keys {
			data[key] = value.S
		}
		all = append(all, data)
	})
	return all
}

// requireGrowthRefused checks that p gets no lock, and that its error names the old server.
func requireGrowthRefused(t *testing.T, p *Pool, old *peer.Faulty) {
	t.Helper()
	_, err := p.Lock(bg, "a", WithMaxWait(2*wait))
	require.Error(t, err, "two owners")
	for _, err := range []error{err, unlocked(p.TryLock(bg, "a")), p.Ready(timeout(t, wait))} {
		require.ErrorIs(t, err, ErrSettings)
		require.ErrorContains(t, err, "node "+old.Name+": best-effort clients use this key prefix")
		require.ErrorContains(t, err, growthAdvice)
	}
}

func TestAPoolThatGrowsABestEffortKeyspaceIsRefused(t *testing.T) {
	skipIfShort(t)
	// Each history gets the old server, and the two new ones.
	inBubbles(t, map[string]func(t *testing.T, old, added Peers){
		"without init":            func(*testing.T, Peers, Peers) {},
		"init of the new servers": func(t *testing.T, _, added Peers) { runInit(t, added) },
		"init of each new server": func(t *testing.T, _, added Peers) {
			runInit(t, added[:1])
			runInit(t, added[1:])
		},
		"init of an earlier release": func(_ *testing.T, old, added Peers) {
			initPeers(slices.Concat(old, added))
		},
		"a service of an earlier release": func(_ *testing.T, old, _ Peers) { hdel(old, "guard") },
		"the old server is slow": func(_ *testing.T, old, _ Peers) {
			old.delay(400 * time.Millisecond)
		},
		"the old server stalls, init of the new servers": func(t *testing.T, old, added Peers) {
			runInit(t, added)
			old.freeze()
			time.AfterFunc(2*time.Second, old.thaw)
		},
		"the old server evicts": func(_ *testing.T, old, _ Peers) {
			old[0].Do(func() {
				old[0].Info["maxmemory"], old[0].Info["maxmemory_policy"] = "1000000", "allkeys-lru"
			})
		},
		"a new server is down": func(_ *testing.T, _, added Peers) { added[:1].refuse() },
	}, func(t *testing.T, _ string, history func(t *testing.T, old, added Peers)) {
		ps := blankPeers(t, 3)
		old := ps[2:]
		service := bestEffortPool(t, old)
		held := mustLock(t, service)
		synctest.Wait()
		history(t, old, ps[:2])

		before, grown := dataOf(ps), foundingPool(t, ps, WithLogger(nil))
		requireGrowthRefused(t, grown, old[0])
		require.NoError(t, grown.Close())
		after := dataOf(ps)
		if before[2]["guard"] == "" { // the service's own renewals store the field
			delete(after[2], "guard")
		}
		require.Equal(t, before, after, "it has changed the servers")
		require.NoError(t, held.Unlock(bg))
		mustTryLock(t, service, "b")
	})
}

// The pool cannot know of the service at first, so it begins the restart delay of the new servers.
func TestGrowthIsRefusedIfTheServiceShowsDuringTheRestartDelay(t *testing.T) {
	skipIfShort(t)
	inBubbles(t, map[string]func(Peers){
		"the old server is down":           Peers.refuse,
		"the old server has lost its data": Peers.flush,
	}, func(t *testing.T, _ string, hide func(Peers)) {
		ps := blankPeers(t, 3)
		old := ps[:1]
		service := bestEffortPool(t, old)
		warm(t, service)
		hide(old)
		grown := foundingPool(t, ps, WithLogger(nil))
		require.ErrorIs(t, grown.Ready(timeout(t, guard)), ErrNoQuorum)

		old.accept()
		held := mustLock(t, service)
		requireGrowthRefused(t, grown, old[0])
		requireGrowthRefused(t, foundingPool(t, ps, WithLogger(nil)), old[0])
		require.Zero(t, steadies(ps))
		require.NoError(t, held.Unlock(bg))
		mustTryLock(t, service, "b")
	})
}

func TestInitRefusesToGrowABestEffortKeyspace(t *testing.T) {
	inBubbles(t, map[string]func(*testing.T, Peers){
		"new servers":                func(*testing.T, Peers) {},
		"init of the new servers":    func(t *testing.T, ps Peers) { runInit(t, ps[:2]) },
		"init of an earlier release": func(_ *testing.T, ps Peers) { initPeers(ps) },
		"init before the service's first lock": func(t *testing.T, ps Peers) {
			ps.flush()
			runInit(t, ps)
			warm(t, bestEffortPool(t, ps[2:]))
		},
		"a service of an earlier release": func(_ *testing.T, ps Peers) { hdel(ps, "guard") },
	}, func(t *testing.T, _ string, history func(*testing.T, Peers)) {
		ps := blankPeers(t, 3)
		warm(t, bestEffortPool(t, ps[2:]))
		history(t, ps)
		before := dataOf(ps)
		err := tryInit(ps)
		require.Equal(t, before, dataOf(ps), "init has changed the servers")
		require.ErrorContains(t, err, "node "+ps[2].Name+": best-effort clients use this key prefix")
		require.ErrorContains(t, err, "another WithKeyPrefix")
		require.ErrorContains(t, err, "redlock ready --guard 30s")
	})
}

func TestCheckSaysThatGrowthIsRefused(t *testing.T) {
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		warm(t, bestEffortPool(t, ps[:1]))
		initPeers(ps)
		h, err := foundingPool(t, ps).Check(bg)
		require.NoError(t, err)
		require.Zero(t, h.Votes())
		require.Contains(t, h.Nodes[0].Problem, growthAdvice)
		require.Contains(t, h.Nodes[1].Problem, ps[0].Name)

		ps.flush()
		warm(t, bestEffortPool(t, ps[:1]))
		h, err = foundingPool(t, ps).Check(bg)
		require.NoError(t, err)
		require.Contains(t, h.Nodes[0].Problem, growthAdvice, "without init")
	})
}

func TestAStoppedServiceGrowsByNamingTheGuard(t *testing.T) {
	skipIfShort(t)
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		service := bestEffortPool(t, ps[:1])
		last := mustLock(t, service)
		refused := foundingPool(t, ps, WithLogger(nil))
		requireGrowthRefused(t, refused, ps[0])

		require.NoError(t, service.Close())
		named := foundingPool(t, ps, WithRestartGuard(30*time.Second), WithLogger(nil))
		l, err := named.Lock(timeout(t, wait+2*time.Second), "a")
		require.NoError(t, err)
		require.Greater(t, l.Fence(), last.Fence())
		time.Sleep(time.Second) // until the next inspection
		require.ErrorIs(t, unlocked(refused.TryLock(bg, "a")), ErrHeld)
	})
}

func TestARunningServiceOutlastsAStrayClientAfterAllServersLostTheirData(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Hour} {
		runOnPeers(t, fmt.Sprint("idle for ", idle), 3, func(t *testing.T, ps Peers) {
			service := foundingPool(t, ps, WithLogger(nil))
			warm(t, service)
			time.Sleep(idle)
			ps.flush()
			stray := bestEffortPool(t, ps[:1])
			held := mustLock(t, stray)
			require.NoError(t, service.Ready(timeout(t, wait+5*time.Second)), "the stray client has won")
			require.False(t, held.Valid())
			require.ErrorIs(t, unlocked(stray.TryLock(bg, "b")), ErrSettings)
			requireReady(t, foundingPool(t, ps), time.Second)
		})
	}
}
