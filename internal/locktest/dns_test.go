package locktest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// silentNameServer is how long a lookup takes if only the second name server answers.
const silentNameServer = 5*time.Second + time.Millisecond

// lookupsInARow returns how many names a pool of onNetwork resolves before its first lock, at most.
func lookupsInARow(t *testing.T) time.Duration {
	switch {
	case strings.HasSuffix(t.Name(), "Sentinel"): // the Sentinels and the master
		return 2
	case strings.HasSuffix(t.Name(), "cluster"): // the seed, the witnesses and the master
		return 3
	}
	return 1
}

func TestANewPoolLocksOnceSlowDNSHasAnswered(t *testing.T) {
	for _, lookup := range []time.Duration{300 * time.Millisecond, 3 * time.Second, silentNameServer, 11 * time.Second} {
		t.Run(lookup.String(), func(t *testing.T) {
			onNetwork(t, func(t *testing.T, w *uplink, _ Peers, p *Pool) {
				w.setLookup(lookup)
				ctx := timeout(t, lookupsInARow(t)*lookup+2*time.Second)
				require.NoError(t, unlocked(p.Lock(ctx, "a")), "DNS uses up the dial timeout")
			})
		})
	}
}

func TestAFirstTryLockAndCheckOutlastASilentNameServer(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var w uplink
		w.setLookup(silentNameServer)
		p := w.pool(t, ps)
		mustTryLock(t, p, "a")
		health, err := p.Check(bg)
		require.NoError(t, err)
		require.Empty(t, health.Nodes[0].Problem)
	})
}

func TestACallThatEndsDuringALookupNamesDNS(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var w uplink
		p := w.pool(t, ps)
		warm(t, p)
		w.setLookup(silentNameServer)
		ps.cut()
		require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), "DNS lookup")
		require.ErrorContains(t, unlocked(w.pool(t, ps).TryLock(timeout(t, time.Second), "a")), "DNS lookup")
		require.ErrorContains(t, unlocked(w.pool(t, ps).Lock(timeout(t, time.Second), "a")), "DNS lookup")
		_, err := p.Inspect(timeout(t, time.Second), "a")
		require.ErrorContains(t, err, "DNS lookup")
	})
}

func TestALockOutlastsACutBesideASilentNameServer(t *testing.T) {
	onNetwork(t, func(t *testing.T, w *uplink, ps Peers, p *Pool) {
		l := mustLock(t, p)
		time.Sleep(defaultTTL/3 - time.Millisecond) // the least validity is left
		w.setLookup(silentNameServer)
		ps.cut()
		time.Sleep(defaultTTL)
		require.NoError(t, l.Err())
	})
}

func TestANameThatMovesIsFollowedBesideASilentNameServer(t *testing.T) {
	onPeers(t, 2, func(t *testing.T, ps Peers) {
		var w uplink
		b := newSplitBrain(ps)
		p := poolOf(t, []*redis.Options{{Addr: virtualIP, Dialer: w.to(b.dial)}}, WithLogger(nil))
		mustLock(t, p)
		w.setLookup(silentNameServer)
		afterLookups(ps)
		b.promote(func(*splitBrain) {})
		time.Sleep(10*time.Second + time.Millisecond)
		require.Equal(t, 1, connections(ps[1:]), "it has stayed with the old master")
	})
}

func TestErrorsNameDNSUntilItAnswersAgain(t *testing.T) {
	onNetwork(t, func(t *testing.T, w *uplink, _ Peers, p *Pool) {
		w.setLookup(time.Hour)
		for range 25 { // while the first dial goes on, and after it has failed
			require.ErrorContains(t, unlocked(p.TryLock(timeout(t, 6*time.Second), "a")), "DNS lookup")
			time.Sleep(2 * time.Second)
		}
		health, err := p.Check(bg)
		require.NoError(t, err)
		require.Contains(t, health.Nodes[0].Problem, "DNS lookup")

		w.setLookup(time.Millisecond)
		require.NoError(t, unlocked(p.Lock(timeout(t, 4*time.Second), "a")))
	})
}

func TestAHungLookupDoesNotHoldUpOneThatIsMerelySlow(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		var w uplink
		w.setLookup(time.Hour)
		time.AfterFunc(time.Second, func() { w.setLookup(700 * time.Millisecond) })
		require.NoError(t, unlocked(w.pool(t, ps).Lock(timeout(t, 10*time.Second), "a")))
	})
}

func TestDNSIsNotBlamedForASilentServer(t *testing.T) {
	onNetwork(t, func(t *testing.T, w *uplink, _ Peers, p *Pool) {
		w.setLookup(300 * time.Millisecond)
		w.set(dropsPackets)
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		require.NotContains(t, err.Error(), "DNS")
	})
}

func TestAnOutageOfDNSBesideAConnectionIsReportedAfterOneDial(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		var w uplink
		warnings := make(chan string, 16)
		mustLock(t, w.pool(t, ps, WithObserver(Observer{Warning: func(e Event) {
			if e.Err != nil && strings.Contains(e.Err.Error(), "DNS lookup") {
				warnings <- e.Node
			}
		}})))
		w.setLookup(time.Hour)
		time.Sleep(45 * time.Second)
		synctest.Wait()
		require.Len(t, warnings, 1)
	})
}
