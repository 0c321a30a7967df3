package locktest

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

func TestAPauseOfWritesCostsTwoReplacementsAtMost(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := new(uplink).pool(t, ps)
		warm(t, p)
		afterLookups(ps)
		before := dials(ps)
		ps[0].Pause(peer.PauseWrites)
		require.Error(t, unlocked(p.TryLock(timeout(t, neededNodeTimeout-time.Millisecond), "a")))
		require.LessOrEqual(t, dials(ps)-before, 2, "a storm")
	})
}

func TestTheSuccessorOfAServerWithPausedWritesGrantsSoon(t *testing.T) {
	for pause := 5 * time.Second; pause <= 9*time.Second; pause += 500 * time.Millisecond {
		onBlankPeers(t, 2, func(t *testing.T, ps Peers) {
			z := newZone(ps[:1])
			node := &redis.Options{Addr: virtualIP, Dialer: z.dialer(0), DialTimeout: 15 * time.Second}
			p := poolOf(t, []*redis.Options{node}, WithBestEffort(), WithLogger(nil))
			warm(t, p)
			ps[0].Pause(peer.PauseWrites)
			locked := resultOf(t, func() error { return unlocked(p.Lock(timeout(t, time.Minute), "a")) })
			time.Sleep(pause)
			z.point(0, ps[1].Dial)
			moved := time.Now()
			require.NoError(t, <-locked)
			require.Less(t, time.Since(moved), 2*time.Second, "a handshake waits for the old master")
		})
	}
}

// A fleet's handshakes may be why a server is silent again after it has taken a connection.
func TestAServerThatIsSlowToConnectGetsNoFurtherDialsForItsSilence(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		p := poolOf(t, []*redis.Options{{Addr: virtualIP, Dialer: z.dialer(0)}}, WithBestEffort(), WithLogger(nil))
		warm(t, p)
		z.point(0, delayed(time.Second, ps[0].Dial))
		ps[0].Pause(peer.PauseWrites)
		before := dials(ps)
		for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); {
			requireNoQuorum(t, p, "a")
		}
		require.LessOrEqual(t, dials(ps)-before, 55, "a storm") // about 42, some of them at random
	})
}

// Only the connection after a silent one has to prove itself, and it does so without a caller.
func TestAConnectionThatIsForgottenLongAfterAStallIsReplaced(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := newZone(ps).pool(t)
		warm(t, p)
		ps.stall(2 * neededNodeTimeout)
		time.Sleep(20 * time.Second)
		ps.vanish()
		mustTryLock(t, p, "a")
	})
}

func TestInspectAnswersInAPauseOfWrites(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[0].Pause(peer.PauseWrites)
		_, err := p.Inspect(bg, "a")
		require.NoError(t, err)
	})
}

// The pool may have its new connection just as it is due to come to rest.
func TestAnIdlePoolReportsTheEndOfASilence(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, silence := range []time.Duration{7 * time.Second, 10 * time.Second} {
			onPeers(t, nodes, func(t *testing.T, ps Peers) {
				var lost, back atomic.Int32
				p := newZone(ps).pool(t, WithObserver(Observer{NodeLost: func(Event) { lost.Add(1) }, NodeBack: func(Event) { back.Add(1) }}))
				warm(t, p)
				time.Sleep(50 * time.Second)
				ps[0].Freeze()
				time.Sleep(silence)
				ps[0].Thaw()
				time.Sleep(time.Minute)
				require.EqualValues(t, 1, lost.Load(), "%d nodes, silent for %v", nodes, silence)
				require.EqualValues(t, 1, back.Load(), "%d nodes, silent for %v", nodes, silence)
				before := dials(ps)
				time.Sleep(5 * time.Minute)
				require.Equal(t, before, dials(ps), "the pool has not come to rest")
			})
		}
	}
}

func TestALockOutlastsAPauseOfWritesThatEndsJustInTime(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 8 * time.Second, defaultTTL} {
		for _, grace := range []time.Duration{0, ttl / 6} {
			runOnPeers(t, fmt.Sprint(ttl, "/", grace), 3, func(t *testing.T, ps Peers) {
				p := warmPool(t, ps, WithLogger(nil))
				locks := lockMany(t, p, "a", 10, WithTTL(ttl), WithGrace(grace))
				synctest.Wait()
				ps[:2].each(func(x *peer.Faulty) { x.Pause(peer.PauseWrites) })
				time.Sleep(time.Until(locks[0].ValidUntil()) - grace - 100*time.Millisecond)
				ps[:2].each((*peer.Faulty).Unpause)
				time.Sleep(time.Second)
				for _, l := range locks {
					require.NoError(t, l.Context().Err(), "the last renewal came too early")
				}
			})
		}
	}
}

// A renewal on a node that is down fails at once, so a pause within the watchdog's slack would be
// a busy loop.
func TestRenewalsBeforeTheDeadlineAreFew(t *testing.T) {
	for _, ttl := range []time.Duration{100 * time.Millisecond, time.Second, defaultTTL} {
		runOnPeers(t, ttl.String(), 3, func(t *testing.T, ps Peers) {
			p := warmPool(t, ps, WithLogger(nil))
			l := mustLock(t, p, WithTTL(ttl))
			ps.refuse()
			<-l.Context().Done()
			require.LessOrEqual(t, p.Stats().RenewalsFailed, uint64(60))
		})
	}
}
