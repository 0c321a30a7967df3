package locktest

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// serverFault is a state in which a server answers, but refuses a lock on "a".
type serverFault struct {
	words      string // in the report
	begin, end func(*peer.Faulty)
}

func failing(command, reply, words string) serverFault {
	return serverFault{words, func(x *peer.Faulty) { x.Errs[command] = reply }, func(x *peer.Faulty) { clear(x.Errs) }}
}

func counterAt(value string) serverFault {
	stripe := fence.StripesOf([]string{"a"})[0]
	return serverFault{"a fence counter there is damaged",
		func(x *peer.Faulty) { x.Fields[stripe] = value }, func(x *peer.Faulty) { delete(x.Fields, stripe) }}
}

var refusalsOfLocks = map[string]serverFault{
	"a full disk":           failing("set", "MISCONF Errors writing to the AOF file", "MISCONF"),
	"full memory":           failing("set", "OOM command not allowed", "OOM"),
	"too few replicas":      failing("set", "NOREPLICAS Not enough good replicas to write.", "writes|NOREPLICAS"),
	"a read-only server":    failing("set", "READONLY You can't write against a read only replica.", "writes|READONLY"),
	"a provider's quota":    failing("lock", "ERR max daily request limit exceeded", "daily request limit"),
	"no scripts":            failing("lock", "NOPERM no permissions to run the 'evalsha' command", "may not run EVALSHA"),
	"no renewals":           failing("pexpire", "NOPERM no permissions to run the 'pexpire' command", "may not run PEXPIRE"),
	"no releases":           failing("del", "NOPERM no permissions to run the 'del' command", "may not run DEL"),
	"a damaged counter":     counterAt("rubbish"),
	"a counter years ahead": counterAt("8000000000000000"),
}

func TestANodeThatRefusesLocksIsReportedUntilItTakesThemAgain(t *testing.T) {
	for mode, option := range map[string]Option{"guarded": WithRestartGuard(30 * time.Second), "best effort": WithBestEffort()} {
		for name, r := range refusalsOfLocks {
			runOnPeers(t, mode+"/"+name, 3, func(t *testing.T, ps Peers) {
				var events scenario.Recorder
				p := warmPool(t, ps, option, WithObserver(events.Observer()))
				synctest.Wait()
				marker := ps[0].Marker()
				ps[:1].locked(r.begin)
				for range 3 {
					useLock(t, p, "a")
					time.Sleep(3 * time.Second)
					n := p.Stats().Nodes[0]
					require.False(t, n.Votes)
					require.Regexp(t, r.words, n.NoVote)
					require.Zero(t, n.VotesIn)
				}
				require.Len(t, events.Of("vote_lost"), 1)
				require.Regexp(t, r.words, events.Of("vote_lost")[0].Err)
				require.Empty(t, events.Of("vote_back"))

				ps[:1].locked(r.end)
				time.Sleep(1100 * time.Millisecond)
				require.Len(t, events.Of("vote_back"), 1)
				require.True(t, p.Stats().Nodes[0].Votes)
				require.Equal(t, marker, ps[0].Marker(), "a report costs no restart delay")
				require.Zero(t, leftovers(ps))
			})
		}
	}
}

func TestAnIdlePoolSeesTheEndOfARefusalAndThenFallsSilent(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var events scenario.Recorder
		p, r := warmPool(t, ps, WithObserver(events.Observer())), refusalsOfLocks["a damaged counter"]
		ps[:1].locked(r.begin)
		useLock(t, p, "0", "a", "z")
		calls := ps[0].Count("lock")
		time.Sleep(3 * restAfter)
		require.InDelta(t, 3*restAfter.Seconds(), ps[0].Count("lock")-calls, 2, "one call a second")
		require.Empty(t, events.Of("vote_back"))

		ps[:1].locked(r.end)
		time.Sleep(3 * time.Second)
		require.Len(t, events.Of("vote_back"), 1)
		require.Zero(t, connections(ps))
	})
}

func TestANodeThatIsReportedIsStillAskedAndCounted(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p, r := warmPool(t, ps), refusalsOfLocks["full memory"]
		held := mustAcquire(t, p, "held")
		ps.locked(r.begin)
		requireNoQuorum(t, p, "a")
		time.Sleep(time.Minute + time.Second/2)
		require.NoError(t, held.Err(), "a full server still renews")
		ps.locked(r.end)
		require.False(t, p.Stats().Nodes[0].Votes)
		mustTryLock(t, p, "a")
	})
}

func TestAnErrorForOneResourceIsNoReportOnTheNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var events scenario.Recorder
		p := warmPool(t, ps, WithObserver(events.Observer()))
		ps[0].Do(func() { ps[0].Forbidden = "lock:a" })
		acquires := ps[0].Count("acquire")
		for range 30 {
			useLock(t, p, "a")
			time.Sleep(100 * time.Millisecond)
			require.True(t, p.Stats().Nodes[0].Votes)
		}
		require.Empty(t, events.Of("vote_lost"))
		require.LessOrEqual(t, ps[0].Count("acquire")-acquires, 4, "one trial a second")
		require.ErrorContains(t, events.Of("undo_pending")[0].Err, "NOPERM")
	})
}

func TestABestEffortPoolReportsAGuardedNodeAndDoesNotClaimIt(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps[1:].flush()
		p := poolOf(t, ClientOptions(ps), WithBestEffort())
		useLock(t, p, "a")
		time.Sleep(2 * time.Second)
		require.Contains(t, p.Stats().Nodes[0].NoVote, "its clients have")

		ps[0].Flush()
		time.Sleep(2 * time.Second)
		require.True(t, p.Stats().Nodes[0].Votes)
		_, fields := ps[0].Snapshot()
		require.NotContains(t, fields, protocol.GuardField)
	})
}

func TestStatsOfAnIdlePoolFollowAFaultUntilItIsRepaired(t *testing.T) {
	evict := func(policy string) func(*peer.Faulty) {
		return func(x *peer.Faulty) {
			x.Do(func() { x.Info["maxmemory"], x.Info["maxmemory_policy"] = "1000000000", policy })
		}
	}
	inBubbles(t, map[string]serverFault{
		"dead":     {"refused", (*peer.Faulty).Refuse, (*peer.Faulty).Accept},
		"evicting": {"evict", evict("allkeys-lru"), evict("noeviction")},
	}, func(t *testing.T, _ string, r serverFault) {
		const scrape = 30 * time.Second
		ps := NewPeers(t, 3)
		p := warmPool(t, ps)
		r.begin(ps[0])
		for range 6 {
			time.Sleep(scrape)
			n := p.Stats().Nodes[0]
			require.Contains(t, n.Down+n.NoVote, r.words)
		}
		r.end(ps[0])
		for range 3 {
			time.Sleep(scrape)
			require.True(t, p.Stats().Nodes[0].Votes)
		}
		require.Zero(t, connections(ps))
	})
}

// It would claim any server that comes back empty.
func TestStatsKeepNoPoolWithWrongSettingsConnected(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		p := poolOf(t, ClientOptions(ps), WithQuorum(All))
		require.ErrorIs(t, unlocked(p.TryLock(bg, "a")), ErrSettings)
		for range 4 {
			require.NotEmpty(t, p.Stats().Nodes[0].NoVote)
			time.Sleep(restAfter / 2)
		}
		require.Zero(t, connections(ps))
	})
}
