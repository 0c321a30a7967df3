package voting

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	guardOver = Guard + Guard/100 + 2*time.Millisecond // with the allowance of the default drift
	// healing is the time until a server that answers again is steady.
	healing = guardOver + 2*time.Second
)

var bg = context.Background()

// flush returns the fault that empties a server.
func flush(t *testing.T) func(*servers.Server) {
	return func(s *servers.Server) { assert.NoError(t, s.Client().FlushAll(bg).Err()) }
}

// marker returns a server's marker, or "" if it has none or does not answer.
func marker(s *servers.Server) string {
	return s.Client().HGet(bg, StateKey, "marker").Val()
}

// runID returns the id of a server's current run.
func runID(s *servers.Server) string {
	return Info(s.Client(), "server", "run_id")
}

// steady returns whether a server's marker gives it a vote, for all clients alike.
func steady(s *servers.Server) bool {
	run, m := runID(s), marker(s)
	return run != "" && strings.Contains(m, " run="+run+"-") && strings.HasSuffix(m, " votes")
}

// forgets makes a server forget by fault. It checks that the server is steady no sooner than a
// guard later, and soon after that. In between it calls look.
func forgets(t *testing.T, r *Rig, i int, fault func(s *servers.Server), look func()) {
	t.Helper()
	began := time.Now()
	fault(r.Server(i))
	run := runID(r.Server(i))
	heals(t, r, i, began, look)
	require.Equal(t, run, runID(r.Server(i)))
}

// heals checks that a server that forgot at the given time is steady no sooner than a guard later,
// and soon after that.
func heals(t *testing.T, r *Rig, i int, began time.Time, look func()) {
	t.Helper()
	Soon(t, healing, fmt.Sprint("server ", i, " is steady again"), func() error {
		if look != nil {
			look()
		}
		if !steady(r.Server(i)) {
			return fmt.Errorf("its marker is %q", marker(r.Server(i)))
		}
		return nil
	})
	require.GreaterOrEqual(t, time.Since(began), Guard, "steady before its guard was over")
}

// novote returns the pool's reason for each server that has no vote, and "" for the others.
func novote(p *redlock.Pool) (why []string) {
	for _, n := range p.Stats().Nodes {
		why = append(why, n.NoVote)
	}
	return why
}

// granted returns which servers grant an acquire of an otherwise unused resource.
func granted(t *testing.T, r *Rig, p *redlock.Pool, resource string) []bool {
	t.Helper()
	before := p.Stats().Nodes
	got := make([]bool, len(before))
	l, err := p.TryLock(bg, resource)
	if err != nil {
		why := scenario.NodeReasons(t, err)
		for i, n := range before {
			got[i] = why[n.Node] == ""
		}
		return got
	}
	// Any later, the lock's renewal gives the key to the servers that did not grant it.
	soon := time.Now().Add(NodeTimeout / 2)
	for i := range got {
		answered := false
		for ; !answered && before[i].Down == "" && time.Now().Before(soon); time.Sleep(100 * time.Microsecond) {
			answered = p.Stats().Nodes[i].Requests > before[i].Requests
		}
		got[i] = answered && r.Server(i).Client().Get(bg, "lock:"+resource).Val() == l.Token()
	}
	Succeeds(t, l.Unlock(bg))
	return got
}

// votesWithout waits until all five servers except the given ones grant an acquire. The given ones
// must never grant one.
func votesWithout(t *testing.T, r *Rig, p *redlock.Pool, none ...int) {
	t.Helper()
	Eventually(t, fmt.Sprint("all vote but ", none), func() error {
		got := granted(t, r, p, "b")
		for i, granted := range got {
			if without := slices.Contains(none, i); without == granted {
				require.False(t, without, "server %d has voted", i)
				return fmt.Errorf("%v: %v", got, novote(p))
			}
		}
		return nil
	})
}

// awaitGuard makes a pool try until it names the server's guard as a reason. A pool that dialled
// during a restart has to reconnect first. Every try must be refused.
func awaitGuard(t *testing.T, p *redlock.Pool, s *servers.Server) {
	t.Helper()
	Eventually(t, "the guard is its reason", func() error {
		return Contains(scenario.NodeReasons(t, RequireNoQuorum(t, p, "a"))[s.Addr()], "no vote for ")
	})
}
