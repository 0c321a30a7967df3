package voters

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// tableOf returns a table of nodes in these states. Their guard is 50 s, and their wait a minute.
func tableOf(states ...voteState) *nodeTable {
	names := []string{"a", "b", "c", "d", "e"}[:len(states)]
	t := newNodeTable(newConfig(Options{Nodes: names, Need: len(names)/2 + 1, Guard: 50 * time.Second, Failover: 10 * time.Second, BaseTimeout: ms(250),
		Clock: clock.New(), Pool: noPool{}}))
	for i, s := range states {
		t.nodes[i] = nodeEntry{state: s, process: names[i], votesAt: second(60)}
	}
	return t
}

func second(n int) clock.Mono { return clock.Mono(time.Duration(n) * time.Second) }

// forRows runs a subtest in virtual time for each row.
func forRows[Row any](t *testing.T, rows map[string]Row, test func(*testing.T, Row)) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, row) }) })
	}
}

func TestOnlyANodeInReachMakesAnotherADuplicate(t *testing.T) {
	for other, want := range map[voteState]bool{voting: true, waiting: true, unfit: true, unseen: true, away: false} {
		nodes := tableOf(voting, other)
		require.NoError(t, nodes.duplicateFault(0))
		nodes.nodes[1].process = "a"
		require.Equal(t, want, nodes.duplicateFault(0) != nil, other)
	}
}
