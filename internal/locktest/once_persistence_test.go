package locktest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// asManaged makes a server without the AOF and without CONFIG.
func asManaged(x *peer.Faulty) { showInfo(x, "aof_enabled", "0") }

func withoutAOF(x *peer.Faulty) {
	asManaged(x)
	Peers{x}.fail("config", "ERR wrong number of arguments for 'config' command")
}

// The cures of a refusal.
const accepted, turnOnAOF, addReplica = "", "CONFIG SET appendonly yes", "add a replica"

// requireOnce checks that Check and a call agree on whether WithOnce is refused, and on the cure.
func requireOnce(t *testing.T, p *Pool, ps Peers, cure string) {
	t.Helper()
	refused := cure != accepted
	health, err := p.Check(bg)
	require.NoError(t, err)
	require.Empty(t, health.Nodes[0].Problem)
	ran, began := false, time.Now()
	err = p.Do(bg, "job", func(context.Context) error { ran = true; return nil }, WithOnce(time.Hour))
	require.Equal(t, refused, !ran, "whether the job was refused: %v", err)
	for _, each := range []string{turnOnAOF, addReplica} {
		require.Equal(t, each == cure, strings.Contains(fmt.Sprint(health.Nodes[0].Advice), each), "Check disagrees")
		require.Equal(t, each == cure, strings.Contains(fmt.Sprint(err), each), "the cure: %v", err)
	}
	if !refused {
		return
	}
	require.ErrorContains(t, err, "WithMinHold")
	require.NotErrorIs(t, err, ErrHeld)
	require.Less(t, time.Since(began), time.Second)
	require.Zero(t, leftovers(ps))
	require.NoError(t, p.Do(bg, "job", doNothing, WithMinHold(time.Hour)))
}

func TestWithOnceNeedsAMajorityThatKeepsItsKeys(t *testing.T) {
	type row struct {
		nodes, withoutAOF, managed int
		replicas                   int
		cure                       string
	}
	inBubbles(t, map[string]row{
		"an only node":                {nodes: 1, withoutAOF: 1, cure: turnOnAOF},
		"all three":                   {nodes: 3, withoutAOF: 3, cure: turnOnAOF},
		"two of three":                {nodes: 3, withoutAOF: 2, cure: turnOnAOF},
		"one of three":                {nodes: 3, withoutAOF: 1},
		"a master with a replica":     {nodes: 1, withoutAOF: 1, replicas: 1, cure: turnOnAOF},
		"three masters with replicas": {nodes: 3, withoutAOF: 3, replicas: 2, cure: turnOnAOF},
		"a managed service":           {nodes: 1, managed: 1, replicas: 1},
		"three managed services":      {nodes: 3, managed: 3, replicas: 1},
		"a managed single node":       {nodes: 1, managed: 1, cure: addReplica},
		"three managed single nodes":  {nodes: 3, managed: 3, cure: addReplica},
		"servers that do not say":     {nodes: 3},
	}, func(t *testing.T, _ string, r row) {
		ps := NewPeers(t, r.nodes)
		ps[:r.withoutAOF].each(withoutAOF)
		ps[:r.managed].each(asManaged)
		ps.each(func(x *peer.Faulty) { listReplicas(x, r.replicas) })
		ps.lag(10 * time.Millisecond)
		requireOnce(t, warmPool(t, ps), ps, r.cure)
	})
}

func TestThePoolsFirstCallWithOnceAwaitsTheAnswerToConfig(t *testing.T) {
	inBubbles(t, map[string]time.Duration{"a new pool": -1, "an active one": 0, "an idle one": 2 * restAfter}, func(t *testing.T, _ string, idle time.Duration) {
		ps := NewPeers(t, 1)
		withoutAOF(ps[0])
		listReplicas(ps[0], 1)
		ps.lag(10 * time.Millisecond)
		p := testPool(t, ps)
		if idle >= 0 {
			require.NoError(t, p.Do(bg, "plain", doNothing))
			time.Sleep(idle)
			require.Zero(t, ps[0].Count("config"), "a pool without WithOnce has asked")
		}
		for range 3 {
			_, err := p.TryLock(bg, "job", WithOnce(time.Hour))
			require.ErrorContains(t, err, turnOnAOF, "the job ran before the answer")
			time.Sleep(time.Minute)
		}
		require.Equal(t, 1, ps[0].Count("config"))
	})
}

// The first node has the AOF, and the second lacks it.
func TestANewPoolBrieflyAwaitsTheNodeThatDecidesOnWithOnce(t *testing.T) {
	inBubbles(t, map[string]func(*peer.Faulty){
		"it has the AOF": func(*peer.Faulty) {},
		"it lacks it":    withoutAOF,
		"it hangs":       func(x *peer.Faulty) { x.SetBlackHole(true) },
	}, func(t *testing.T, name string, third func(*peer.Faulty)) {
		ps := NewPeers(t, 3)
		withoutAOF(ps[1])
		third(ps[2])
		ps[2:].lag(20 * time.Millisecond)
		began := time.Now()
		_, err := testPool(t, ps).TryLock(bg, "job", WithOnce(time.Hour))
		require.Equal(t, name == "it lacks it", err != nil, "whether the job was refused: %v", err)
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestUnderSentinelAReplicaDoesNotReplaceTheAOF(t *testing.T) {
	inBubbles(t, map[string]string{"plain": accepted, "failover": turnOnAOF, "our failover": turnOnAOF, "Sentinel URL": turnOnAOF}, func(t *testing.T, kind, cure string) {
		ps := NewPeers(t, 2)
		asManaged(ps[0]) // CONFIG is renamed
		listReplicas(ps[0], 2)
		requireOnce(t, newSplitBrain(ps).pool(t, kind), ps, cure)
	})
}

func TestWithBestEffortWithOnceNeedsNoAOF(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		withoutAOF(ps[0])
		requireOnce(t, bestEffortPool(t, ps), ps, accepted)
	})
}

func TestWithOnceWorksSoonAfterTheAOFIsTurnedOn(t *testing.T) {
	inBubbles(t, map[string]time.Duration{"an active pool": 0, "an idle one": 2 * restAfter}, func(t *testing.T, _ string, idle time.Duration) {
		ps := NewPeers(t, 1)
		withoutAOF(ps[0])
		p := testPool(t, ps)
		_, err := p.TryLock(bg, "a", WithOnce(time.Hour))
		require.ErrorContains(t, err, "appendonly yes", "the first call of a pool")
		time.Sleep(idle)
		showInfo(ps[0], "aof_enabled", "1")
		if idle == 0 {
			time.Sleep(11 * time.Second)
		}
		requireOnce(t, p, ps, accepted)
	})
}
