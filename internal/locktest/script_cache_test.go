package locktest

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

func TestScriptFlushesDoNotDelayAFirstVote(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		ps.delay(10 * time.Millisecond)
		p := foundingPool(t, ps)
		go func() { _ = unlocked(p.TryLock(bg, "a")) }()
		for range 900 {
			time.Sleep(time.Millisecond + 1) // between any two round trips, never within a pipeline
			ps.locked(func(x *peer.Faulty) { clear(x.Scripts) })
		}
		for _, n := range p.Stats().Nodes {
			require.True(t, n.Votes, n.NoVote)
		}
	})
}

// The far server refuses the acquire. It accepts the release, which has left before we know that.
func TestARefusedAcquireIsNotSentAgainBehindItsRelease(t *testing.T) {
	inBubbles(t, map[string]string{"NOSCRIPT": "NOSCRIPT No matching script.", "NOPERM": "NOPERM No permissions to access a key"},
		func(t *testing.T, _, refusal string) {
			ps := NewPeers(t, 3)
			far := ps[2:]
			far.delay(20 * time.Millisecond)
			p := testPool(t, ps)
			warm(t, p)
			time.Sleep(time.Second / 2)

			releases := far[0].Count("release")
			far.fail("lock", refusal)
			l := mustLock(t, p)
			time.Sleep(5 * time.Millisecond)
			require.NoError(t, l.Unlock(bg))
			time.Sleep(17 * time.Millisecond)
			far.fail("lock", "")
			time.Sleep(100 * time.Millisecond)
			require.Zero(t, leftovers(ps), "the release has overtaken its acquire")
			require.Equal(t, releases+1, far[0].Count("release"), "the release was refused, too")
		})
}

func TestOnlyAServerThatLacksTheScriptGetsIt(t *testing.T) {
	uses := map[string]func(*testing.T, Peers){
		"a new pool":  func(t *testing.T, ps Peers) { warmPool(t, ps) },
		"an operator": func(t *testing.T, ps Peers) { _, _ = testPool(t, ps).Check(bg) },
		"a reconnect": func(t *testing.T, ps Peers) {
			p := warmPool(t, ps)
			ps.cut()
			lockAndUnlock(t, p, "b")
		},
		"a forbidden key": func(t *testing.T, ps Peers) {
			ps[0].Do(func() { ps[0].Forbidden = "lock:secret" })
			require.Error(t, unlocked(warmPool(t, ps).TryLock(bg, "secret")))
		},
	}
	inBubbles(t, uses, func(t *testing.T, _ string, use func(*testing.T, Peers)) {
		ps := NewPeers(t, 1)
		for range 3 {
			use(t, ps)
			require.Equal(t, 1, uploads(ps), "uploads of the script")
		}
	})
}

const outOfMemory = "OOM command not allowed when used memory > 'maxmemory'."

// Valkey 9.2 refuses SCRIPT LOAD while it is full.
func TestAServerThatLoadsNoMoreScriptsKeepsItsLocks(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		l := mustLock(t, testPool(t, ps))
		ps.fail("script load", outOfMemory)
		ps.cut()
		time.Sleep(2 * defaultTTL)
		require.NoError(t, l.Err(), "a cut has cost the lock")
		_, err := testPool(t, ps).Inspect(bg, "a")
		require.NoError(t, err)
	})
}

func TestAFullServerThatLacksAScriptIsNotCalledAProxy(t *testing.T) {
	lacking := map[string]*protocol.Script{"lock": protocol.LockScript(), "guard": protocol.GuardScript()}
	inBubbles(t, lacking, func(t *testing.T, _ string, script *protocol.Script) {
		ps := blankPeers(t, 1)
		warm(t, bestEffortPool(t, ps))
		ps[0].Do(func() { delete(ps[0].Scripts, script.Digest) })
		ps.fail("script load", outOfMemory)
		_, err := foundingPool(t, ps).TryLock(bg, "a")
		require.ErrorContains(t, err, "used memory")
		require.NotContains(t, err.Error(), "proxy")
	})
}

func TestAReconnectSaysThatAFullServerCannotTakeTheScript(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps.locked(func(x *peer.Faulty) { clear(x.Scripts) })
		ps.fail("script load", outOfMemory)
		ps.cut()
		require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), "used memory")
	})
}

func TestAReconnectToARestartedServerTakesNoFurtherRoundTrip(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		ps.delay(20 * time.Millisecond)
		p := bestEffortPool(t, ps)
		warm(t, p)
		after := func(fault func(), resource string) time.Duration {
			time.Sleep(time.Second / 2)
			began := time.Now()
			fault()
			mustTryLock(t, p, resource)
			return time.Since(began)
		}
		usual := after(ps.cut, "a")
		require.Equal(t, usual, after(func() { ps[0].Reboot(true) }, "b"), "the script has come late")
		require.Equal(t, 2, uploads(ps))
	})
}

func TestAServerThatSaysERRBeforeNOSCRIPTGetsTheScript(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		ps[0].Do(func() { ps[0].BeforeNoScript = "ERR " })
		p := testPool(t, ps)
		mustTryLock(t, p, "a")
		ps.locked(func(x *peer.Faulty) { clear(x.Scripts) })
		mustTryLock(t, p, "b")
	})
}
