package redlock

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/peer"
	"github.com/stretchr/testify/require"
)

func TestAMinorityOfGrantsIsNoLock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 5)
		for _, x := range ps[2:] {
			x.Keys["lock:a"] = peer.Value{S: "another's"}
		}
		p := testPool(t, ps)
		warmOthers(t, p)
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrHeld, "two grants of five")
	})
}

func TestAFastMinorityDecidesNothing(t *testing.T) {
	for name, fault := range map[string]func(*peer.Faulty){
		"denials": func(x *peer.Faulty) { x.Keys["lock:a"] = peer.Value{S: "another's"} },
		"errors":  func(x *peer.Faulty) { x.Errs["acquire"] = "OOM" },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				ps := newPeers(t, 5)
				p := testPool(t, ps)
				warm(t, p)
				for _, x := range ps[:2] {
					x.Do(func() { fault(x) })
				}
				for _, x := range ps[2:] {
					x.Do(func() { x.Delay = 10 * time.Millisecond })
				}
				_, err := p.TryLock(bg, "a")
				require.NoError(t, err, "three grants of five")
			})
		})
	}
}

// The first node's answer becomes the fence. The second cannot be raised to it, and the third answers a higher one, late.
func TestANodeThatAnsweredAHigherFenceDoesNotCarryIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := testPool(t, ps)
		warm(t, p)
		for i, x := range ps {
			x.Do(func() { x.Delay = time.Duration(i+1) * time.Millisecond })
		}
		setCounter(ps[0], "a", uint64(time.Now().Add(time.Hour).UnixMicro()))
		ps[1].Do(func() { ps[1].Errs["renew"] = "OOM" })
		setCounter(ps[2], "a", uint64(time.Now().Add(2*time.Hour).UnixMicro()))
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum, "only one node carries the fence")
	})
}

// The restarted node never confirmed the lock while it had a vote.
func TestARenewalNeedsAMajorityOfVotingNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := guarded(t, ps)
		warm(t, p)
		ps[2].Reboot(false)
		l := mustLock(t, p)
		time.Sleep(time.Second)
		require.NoError(t, l.Extend(bg))
		synctest.Wait()
		require.Equal(t, l.Token(), ps[2].Owner("lock:a"))
		ps[1].Refuse()
		require.ErrorIs(t, l.Extend(bg), ErrNotExtended)
	})
}

// The server restarts between its grant and its reply. It comes back with its data, and so with the marker of the run before.
func TestAnAcquireResentToARestartedServerGetsNoVote(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 1)
		p, x := guarded(t, ps), ps[0]
		warm(t, p)
		x.Do(func() {
			x.Drop = "acquire"
			x.Voted = func(string, []string, time.Duration, uint64) { x.Run = strings.Repeat("a", 40) }
		})
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
	})
}
