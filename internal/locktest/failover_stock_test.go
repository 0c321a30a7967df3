package locktest

import (
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// These tests are about a pool's only node, whose master lacks min-replicas-to-write.

// replTimeout is how long a master lists a replica that is silent.
const replTimeout = time.Minute

func stockGroup(t *testing.T, replicas int) []*group {
	gs := newGroups(t, 1)
	gs[0].now().Info = map[string]string{"connected_slaves": strconv.Itoa(replicas)}
	return gs
}

// showInfo changes a field of one server's INFO; an empty value removes it.
func showInfo(x *peer.Faulty, field, value string) {
	x.Do(func() {
		if x.Info = maps.Clone(x.Info); value == "" {
			delete(x.Info, field)
		} else {
			x.Info[field] = value
		}
	})
}

func listReplicas(x *peer.Faulty, n int) { showInfo(x, "connected_slaves", strconv.Itoa(n)) }

// partition promotes a replica. The old master drops its replicas when their time is over.
func partition(g *group) (old *peer.Faulty) {
	old = g.promote(desert)
	time.AfterFunc(replTimeout, func() { listReplicas(old, 0) })
	return old
}

// requireNoGrantAfterF lets the callers of an old master try for two minutes from its replacement.
func requireNoGrantAfterF(t *testing.T, replaced time.Time, try func() error) {
	t.Helper()
	for ; time.Since(replaced) < 2*replTimeout; time.Sleep(700 * time.Millisecond) {
		if began := time.Now(); try() == nil {
			require.Less(t, began.Sub(replaced), failover, "an old master votes after F")
		}
	}
}

func TestAStockMasterThatIsCutOffCountsForFAtMost(t *testing.T) {
	inBubbles(t, map[string]time.Duration{"old replicas": time.Minute, "its first ones": 0}, func(t *testing.T, _ string, age time.Duration) {
		gs := stockGroup(t, 0)
		p := pinned(t, gs[0].now())
		keepLocking(t, p, time.Second)
		listReplicas(gs[0].now(), 2)
		keepLocking(t, p, age)
		partition(gs[0])
		requireNoGrantAfterF(t, time.Now(), func() error { return unlocked(p.TryLock(bg, "a")) })
	})
}

func TestAPoolThatStartsDuringThePartitionDoesNotCountAStockMaster(t *testing.T) {
	type row struct {
		before func(*testing.T, *peer.Faulty)
		pause  time.Duration // until the first pool starts
	}
	use := func(t *testing.T, x *peer.Faulty) { useAndClose(t, pinned(t, x)) }
	inBubbles(t, map[string]row{
		"all the time":                   {use, 0},
		"after the replicas are dropped": {use, replTimeout + time.Second},
		"none has run before":            {func(*testing.T, *peer.Faulty) {}, failover},
		"only init has run before": {func(t *testing.T, x *peer.Faulty) {
			x.Flush()
			runInit(t, Peers{x})
		}, replTimeout + time.Second},
		"the master's clock is set back": {func(t *testing.T, x *peer.Faulty) {
			use(t, x)
			time.AfterFunc(failover, func() { x.Step(-failover + time.Second) })
		}, failover + time.Millisecond},
	}, func(t *testing.T, _ string, r row) {
		gs := stockGroup(t, 2)
		r.before(t, gs[0].now())
		old, replaced := partition(gs[0]), time.Now()
		time.Sleep(r.pause)
		requireNoGrantAfterF(t, replaced, func() error { return oneShot(pinned(t, old)) })
	})
}

func TestOrdinaryEventsCostAStockMasterNoVote(t *testing.T) {
	// A replica is away for 3 s, waits for 5 s until the master begins a copy, and loads that.
	restart := func(m *peer.Faulty) {
		desert(m)
		listReplicas(m, 0)
		time.Sleep(9 * time.Second)
		m.Resync(1)
		listReplicas(m, 1)
	}
	type row struct {
		replicas int
		event    func(*peer.Faulty)
	}
	rows := map[string]row{
		"its first replica attaches": {0, func(m *peer.Faulty) { listReplicas(m, 1) }},
		"its only replica restarts":  {1, restart},
		"one of two replicas dies":   {2, func(m *peer.Faulty) { listReplicas(m, 1) }},
		"two of three replicas hang": {3, func(m *peer.Faulty) {
			showInfo(m, "slave0", "port=6379,state=online,offset=0,lag=0")
			showInfo(m, "slave1", "port=6379,state=online,offset=0,lag=0")
		}},
		"a slow backup": {0, func(m *peer.Faulty) {
			showInfo(m, "slave0", "ip=10.0.0.9,port=0,state=online,offset=0,lag=0")
			listReplicas(m, 1)
			time.Sleep(2 * failover)
			listReplicas(m, 0)
		}},
	}
	for _, at := range []time.Duration{20 * time.Second, 21400 * time.Millisecond, 22900 * time.Millisecond} {
		t.Run(at.String(), func(t *testing.T) {
			inBubbles(t, rows, func(t *testing.T, _ string, r row) {
				gs := stockGroup(t, r.replicas)
				gs[0].now().Delay, gs[0].now().Errs["wait"] = 20*time.Millisecond, "NOPERM this user has no permissions"
				running := groupPool(t, gs)
				l := mustLock(t, running)
				time.AfterFunc(at, func() { r.event(gs[0].now()) })
				for began, i := time.Now(), 0; time.Since(began) < 2*time.Minute; i++ {
					asked := time.Now()
					require.NoError(t, unlocked(running.TryLock(bg, "running")), "a needless loss of the vote")
					require.Less(t, time.Since(asked), 100*time.Millisecond, "a needless wait")
					if i%20 == 0 {
						fresh := groupPool(t, gs)
						require.NoError(t, unlocked(fresh.TryLock(bg, "new")), "a needless refusal: a new pool has no vote")
						require.NoError(t, fresh.Close())
					}
					time.Sleep(100 * time.Millisecond)
				}
				require.NoError(t, l.Err())
			})
		})
	}
}

func TestASuccessorWithoutAReplicaGoesOnAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		gs := stockGroup(t, 1)
		p := groupPool(t, gs)
		keepLocking(t, p, failover)
		gs[0].promote(func(old *peer.Faulty) { listReplicas(old, 0) })
		listReplicas(gs[0].now(), 0)
		time.Sleep(failover + time.Second)
		l, err := lockWithin(p, wait+3*time.Second)
		require.NoError(t, err, "the predecessor's record counts")
		require.NoError(t, l.Unlock(bg))
		require.Less(t, longestPause(p, 3*failover), time.Second)
	})
}

func TestTheAdviceForReplicasThatAreGoneForGoodWorks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		gs := stockGroup(t, 1)
		master, p := gs[0].now(), groupPool(t, gs)
		keepLocking(t, p, time.Second)
		listReplicas(master, 0)
		time.Sleep(failover + time.Second)
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		health, _ := groupPool(t, gs).Check(bg)
		require.Contains(t, err.Error(), health.Nodes[0].Problem)
		cure := regexp.MustCompile(`run HSET lock:redlock:node (\S+) (\S+)$`).FindStringSubmatch(health.Nodes[0].Problem)
		require.NotNil(t, cure, health.Nodes[0].Problem)

		time.Sleep(300 * time.Millisecond)
		master.Do(func() { master.Fields[cure[1]] = cure[2] })
		time.Sleep(2 * time.Second)
		require.NoError(t, unlocked(p.TryLock(bg, "a")))
		require.Less(t, longestPause(p, 3*failover), time.Second)
	})
}

// The pool still probes the master, and has yet to inspect it again.
func TestTheLastReplicaCanBeRemovedWithoutAPause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		gs := stockGroup(t, 1)
		master, p := gs[0].now(), groupPool(t, gs)
		keepLocking(t, p, 3*time.Second)
		listReplicas(master, 0)
		time.Sleep(time.Millisecond) // a probe of this instant may still have seen the replica
		master.Do(func() { master.Fields["followed"] = "none" })
		require.Less(t, longestPause(p, 3*failover), time.Second, "the cure was undone")
	})
}

// Older releases stored when the replicas followed, too, but only under min-replicas-to-write.
func TestReplicasThatWereRemovedWithTheirSettingAreNotMissed(t *testing.T) {
	onGroups(t, 1, func(t *testing.T, gs []*group) {
		master := gs[0].now()
		p := groupPool(t, gs)
		keepLocking(t, p, failover)
		require.NoError(t, p.Close())
		master.Do(func() { require.NotEmpty(t, master.Fields["followed"]) })
		listReplicas(master, 0)
		showInfo(master, "min_slaves_good_slaves", "")
		time.Sleep(2 * failover)
		mustTryLock(t, groupPool(t, gs), "a")
	})
}

func TestOnlyAnOnlyNodeThatHasHadAReplicaIsProbed(t *testing.T) {
	type row struct {
		nodes, replicas int
		probed, advised bool
	}
	inBubbles(t, map[string]row{
		"an only node":      {nodes: 1, replicas: 2, probed: true},
		"with one replica":  {nodes: 1, replicas: 1, probed: true, advised: true},
		"without a replica": {nodes: 1},
		"three nodes":       {nodes: 3, replicas: 1, advised: true},
	}, func(t *testing.T, _ string, r row) {
		gs := newGroups(t, r.nodes)
		for _, g := range gs {
			g.now().Info = map[string]string{"connected_slaves": strconv.Itoa(r.replicas)}
		}
		p := groupPool(t, gs)
		keepLocking(t, p, failover)
		require.Equal(t, r.probed, gs[0].now().Count("publish") > 0)
		health, err := p.Check(bg)
		require.NoError(t, err)
		require.Empty(t, health.Nodes[0].Problem)
		require.Equal(t, r.advised, len(health.Nodes[0].Advice) > 0, fmt.Sprint(health.Nodes[0].Advice))
	})
}

func makeWritableReplica(x *peer.Faulty) {
	showInfo(x, "role", "slave")
	showInfo(x, "slave_read_only", "0")
	listReplicas(x, 0)
}

func TestWithBestEffortAWritableReplicaHasNoVote(t *testing.T) {
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		ps[1:].each(makeWritableReplica)
		p := bestEffortPool(t, ps)
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum, "a writable replica votes")
		require.ErrorContains(t, err, "list only its master")
		require.Zero(t, leftovers(ps[1:]))
		health, _ := p.Check(bg)
		require.Contains(t, health.Nodes[1].Problem, "list only its master")
		require.Empty(t, health.Nodes[1].Advice)

		before := dials(ps[1:2])
		_, err = lockWithin(p, 20*time.Second)
		require.Error(t, err)
		require.LessOrEqual(t, dials(ps[1:2])-before, 25, "a storm of handshakes")
	})
}

func TestBestEffortLeavesAnOldMasterThatBecomesAWritableReplica(t *testing.T) {
	const ms = time.Millisecond
	inBubbles(t, map[string]time.Duration{"at once": 0, "soon": 1300 * ms, "later": 4100 * ms}, func(t *testing.T, _ string, moves time.Duration) {
		ps := blankPeers(t, 2)
		var master atomic.Pointer[peer.Faulty]
		master.Store(ps[0])
		listReplicas(ps[0], 1)
		p := fleetOf(t, 1, toCurrent(&master))[0]
		makeWritableReplica(ps[0])
		time.Sleep(moves)
		master.Store(ps[1])
		time.Sleep(max(1200*ms-moves, 600*ms))
		mustTryLock(t, p, "a")
		require.Positive(t, leftovers(ps[1:]), "it has stayed with the old master")
	})
}

func toCurrent(server *atomic.Pointer[peer.Faulty]) target {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		return server.Load().Dial(ctx, network, addr)
	}
}
