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

func withoutAOF(x *peer.Faulty) { showInfo(x, "aof_enabled", "0") }

// requireOnce checks that Check and a call agree on whether WithOnce is refused.
func requireOnce(t *testing.T, p *Pool, ps Peers, refused bool) {
	t.Helper()
	health, err := p.Check(bg)
	require.NoError(t, err)
	require.Empty(t, health.Nodes[0].Problem)
	ran, began := false, time.Now()
	err = p.Do(bg, "job", func(context.Context) error { ran = true; return nil }, WithOnce(time.Hour))
	require.Equal(t, refused, !ran, "whether the job was refused: %v", err)
	require.Equal(t, refused, strings.Contains(fmt.Sprint(health.Nodes[0].Advice), "appendonly yes"), "Check disagrees")
	if !refused {
		return
	}
	require.Regexp(t, "appendonly yes.*WithMinHold", err)
	require.NotErrorIs(t, err, ErrHeld)
	require.Less(t, time.Since(began), time.Second)
	require.Zero(t, leftovers(ps))
	require.NoError(t, p.Do(bg, "job", doNothing, WithMinHold(time.Hour)))
}

func TestWithOnceNeedsAMajorityThatKeepsItsKeys(t *testing.T) {
	type row struct {
		nodes, withoutAOF int
		replicas          int
		refused           bool
	}
	inBubbles(t, map[string]row{
		"an only node":            {nodes: 1, withoutAOF: 1, refused: true},
		"all three":               {nodes: 3, withoutAOF: 3, refused: true},
		"two of three":            {nodes: 3, withoutAOF: 2, refused: true},
		"one of three":            {nodes: 3, withoutAOF: 1},
		"a managed service":       {nodes: 1, withoutAOF: 1, replicas: 1},
		"servers that do not say": {nodes: 3},
	}, func(t *testing.T, _ string, r row) {
		ps := NewPeers(t, r.nodes)
		ps[:r.withoutAOF].each(withoutAOF)
		listReplicas(ps[0], r.replicas)
		requireOnce(t, warmPool(t, ps), ps, r.refused)
	})
}

func TestUnderSentinelAReplicaDoesNotReplaceTheAOF(t *testing.T) {
	inBubbles(t, map[string]bool{"plain": false, "failover": true, "our failover": true, "Sentinel URL": true}, func(t *testing.T, kind string, refused bool) {
		ps := NewPeers(t, 2)
		withoutAOF(ps[0])
		listReplicas(ps[0], 2)
		requireOnce(t, newSplitBrain(ps).pool(t, kind), ps, refused)
	})
}

func TestWithBestEffortWithOnceNeedsNoAOF(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		withoutAOF(ps[0])
		requireOnce(t, bestEffortPool(t, ps), ps, false)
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
		requireOnce(t, p, ps, false)
	})
}
