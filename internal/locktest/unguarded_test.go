package locktest

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// commandPool is the pool of a command that was given no --guard.
func commandPool(t *testing.T, ps Peers) *Pool { return guarded(t, ps, cli.GuardOption(guard, false)) }

func unguardedPool(t *testing.T, ps Peers) *Pool { return guarded(t, ps, WithRestartGuard(0)) }

// hdel deletes fields of the state hashes. Without "guard", they are as earlier releases leave them.
func hdel(ps Peers, fields ...string) {
	synctest.Wait()
	for _, field := range fields {
		ps.locked(func(x *peer.Faulty) { delete(x.Fields, field) })
	}
}

// useAndClose lets a pool lock on all its nodes.
func useAndClose(t *testing.T, p *Pool) {
	t.Helper()
	require.NoError(t, p.Ready(timeout(t, 2*guardOver)))
	time.Sleep(time.Second)
	warm(t, p)
	require.NoError(t, p.Close())
}

func TestACommandLeavesServicesWithoutAGuardAlone(t *testing.T) {
	type history struct {
		before func(*testing.T, Peers)
		after  func(Peers) // the service's first lock
	}
	earlierRelease := func(ps Peers) { hdel(ps, "guard") }
	inBubbles(t, map[string]history{
		"new servers":                    {},
		"an earlier release":             {after: earlierRelease},
		"after init":                     {before: runInit},
		"after init, an earlier release": {before: runInit, after: earlierRelease},
		"one server has restarted":       {after: func(ps Peers) { ps[0].Reboot(false); ps[1:].delay(20 * time.Millisecond) }},
		"a restart after init":           {before: runInit, after: func(ps Peers) { ps[0].Reboot(false) }},
		"the guard was turned off":       {before: func(t *testing.T, ps Peers) { useAndClose(t, guarded(t, ps)); hdel(ps, "marker") }},
	}, func(t *testing.T, _ string, h history) {
		ps := blankPeers(t, 3)
		if h.before != nil {
			h.before(t, ps)
		}
		service := unguardedPool(t, ps)
		warm(t, service)
		held := mustLock(t, service)
		if synctest.Wait(); h.after != nil {
			h.after(ps)
		}
		before := hashesOf(ps)
		err := commandPool(t, ps).Ready(timeout(t, time.Second))
		require.Equal(t, before, hashesOf(ps), "the command has changed the servers")
		require.ErrorIs(t, err, ErrSettings)
		require.ErrorContains(t, err, "give --guard 0")
		time.Sleep(guardOver)
		require.NoError(t, held.Unlock(bg))
		mustTryLock(t, service, "a")
	})
}

func TestAGuardThatWasChosenIsTurnedOnInOneWait(t *testing.T) {
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		useAndClose(t, unguardedPool(t, ps))
		refused := commandPool(t, ps)
		require.ErrorIs(t, refused.Ready(timeout(t, time.Second)), ErrSettings)
		require.NoError(t, guarded(t, ps, cli.GuardOption(guard, true)).Ready(timeout(t, guardOver+time.Second)))
		time.Sleep(time.Second) // until its next inspection
		require.NoError(t, refused.Ready(timeout(t, 2*time.Second)))
	})
}

func TestACommandHealsAKeyspaceThatHadAGuard(t *testing.T) {
	// Each history leaves servers with counters and without a vote. It returns the command if that is running already.
	inBubbles(t, map[string]func(*testing.T, Peers) *Pool{
		"HDEL without a stamp": func(t *testing.T, ps Peers) *Pool {
			useAndClose(t, guarded(t, ps))
			hdel(ps, "marker", "since")
			return nil
		},
		"HDEL after an earlier release": func(t *testing.T, ps Peers) *Pool {
			useAndClose(t, guarded(t, ps))
			hdel(ps, "marker", "guard")
			return nil
		},
		"HDEL between two runs of init": func(t *testing.T, ps Peers) *Pool {
			runInit(t, ps)
			useAndClose(t, guarded(t, ps))
			hdel(ps, "marker", "guard")
			runInit(t, ps)
			return nil
		},
		"a renewal on empty servers": func(t *testing.T, ps Peers) *Pool {
			initPeers(ps)
			p := guarded(t, ps)
			held := mustLock(t, p)
			synctest.Wait()
			ps.fail("mark", "ERR the holder ends before it writes a nonce")
			ps.flush()
			_ = held.Extend(timeout(t, time.Second))
			_ = p.Close()
			ps.fail("mark", "")
			require.NotEmpty(t, hashesOf(ps)[0])
			return nil
		},
		"a stray client on a minority": func(t *testing.T, ps Peers) *Pool {
			markPeers(ps[1:], 3, guard, "votes")
			useAndClose(t, unguardedPool(t, ps[:1]))
			return nil
		},
		"a stray client beside a running command": func(t *testing.T, ps Peers) *Pool {
			initPeers(ps)
			p := commandPool(t, ps)
			warm(t, p)
			ps.flush()
			mustTryLock(t, unguardedPool(t, ps), "b")
			synctest.Wait()
			ps.delay(time.Millisecond) // all inspections come before the first new marker
			return p
		},
	}, func(t *testing.T, _ string, history func(*testing.T, Peers) *Pool) {
		ps := blankPeers(t, 3)
		p := history(t, ps)
		if p == nil {
			p = commandPool(t, ps)
		}
		_, _ = p.TryLock(bg, "a")
		time.Sleep(guardOver + time.Second)
		require.Equal(t, 3, steadies(ps), "not healed in one wait")
	})
}
