package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

// Helpers for the tests of the restart guard. Their guard is short, and as long as the TTL: no lock that a server
// forgot may live longer.
const (
	guard     = time.Second
	guardTTL  = guard
	guardOver = guard + guard/100 + 2*time.Millisecond // with the allowance of the default drift
	healing   = guardOver + 2*time.Second              // the time until a server that answers again is steady, on a busy machine
)

// guarded returns a pool of all servers with that guard.
func (r *rig) guarded(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.guardedOf(r.URLs(), opts...)
}

func (r *rig) guardedOf(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.open(urls, append([]redlock.Option{redlock.WithTTL(guardTTL), redlock.WithRestartGuard(guard)}, opts...)...)
}

// unused turns the servers into those of a new keyspace without locks.
func (r *rig) unused() {
	r.t.Helper()
	eventually(r.t, patience, "the keyspace is cleared, though pools of the test may be at work", func() error {
		r.do(r.t, all, "FLUSHALL")
		return voters.Init(bg, r.Clients(), "lock:")
	})
}

// ready returns guarded pools, once every server has a vote in each of them.
func (r *rig) ready(n int, opts ...redlock.Option) []*redlock.Pool {
	r.t.Helper()
	r.unused()
	var ps []*redlock.Pool
	for range n {
		ps = append(ps, r.guarded(opts...))
	}
	for _, p := range ps {
		eventually(r.t, healing+time.Second, "every node has a vote", func() error { return allSteady(p) })
	}
	return ps
}

func allSteady(p *redlock.Pool) error {
	_ = unlocked(p.TryLock(bg, "warm")) // a pool connects for its first acquire
	for _, n := range p.Stats().Nodes {
		if !n.Votes || !n.Connected {
			return fmt.Errorf("%s: %s%s", n.Node, n.NoVote, n.Down)
		}
	}
	return nil
}

// marker returns a server's marker, or "" if it has none or does not answer.
func (r *rig) marker(i int) string {
	return r.Server(i).Client().HGet(bg, "lock:"+stateKey, "marker").Val()
}

// runID returns the id of a server's current run.
func (r *rig) runID(i int) string {
	return infoField(r.Server(i).Client().Info(bg, "server").Val(), "run_id")
}

// steady returns whether a server's marker gives it a vote, for all clients alike.
func (r *rig) steady(i int) bool {
	run := r.runID(i)
	return run != "" && strings.Contains(r.marker(i), " run="+run+"-") && strings.HasSuffix(r.marker(i), " votes")
}

// forgets makes a server forget by fault. It checks that the server is steady no sooner than a guard later, and soon
// after that. In between it calls look.
func (r *rig) forgets(i int, fault func(s *servers.Server), look func()) {
	r.t.Helper()
	began := time.Now()
	fault(r.Server(i))
	run := r.runID(i)
	r.heals(i, began, look)
	require.Equal(r.t, run, r.runID(i))
}

// heals checks that a server that forgot at the given time is steady no sooner than a guard later, and soon after that.
func (r *rig) heals(i int, began time.Time, look func()) {
	r.t.Helper()
	eventually(r.t, healing, fmt.Sprint("server ", i, " is steady again"), func() error {
		if look != nil {
			look()
		}
		if !r.steady(i) {
			return fmt.Errorf("its marker is %q", r.marker(i))
		}
		return nil
	})
	require.GreaterOrEqual(r.t, time.Since(began), guard, "steady before its guard was over")
}

// novote returns the pool's reason for each server that has no vote, and "" for the others.
func novote(p *redlock.Pool) (why []string) {
	for _, n := range p.Stats().Nodes {
		why = append(why, n.NoVote)
	}
	return why
}

// granted returns which servers grant an acquire of an otherwise unused resource.
func (r *rig) granted(p *redlock.Pool, resource string) []bool {
	r.t.Helper()
	before := p.Stats().Nodes
	got := make([]bool, len(before))
	l, err := p.TryLock(bg, resource)
	if err != nil {
		why := scenario.NodeReasons(r.t, err)
		for i, n := range before {
			got[i] = why[n.Node] == ""
		}
		return got
	}
	soon := time.Now().Add(nodeTimeout / 2) // any later, the lock's renewal gives the key to the servers that did not grant it
	for i := range got {
		answered := false
		for ; !answered && before[i].Down == "" && time.Now().Before(soon); time.Sleep(100 * time.Microsecond) {
			answered = p.Stats().Nodes[i].Requests > before[i].Requests
		}
		got[i] = answered && r.Server(i).Client().Get(bg, "lock:"+resource).Val() == l.Token()
	}
	succeeds(r.t, l.Unlock(bg))
	return got
}

// votesWithout waits until all five servers except the given ones grant an acquire. The given ones must never grant
// one.
func (r *rig) votesWithout(p *redlock.Pool, none ...int) {
	r.t.Helper()
	eventually(r.t, patience, fmt.Sprint("all vote but ", none), func() error {
		got := r.granted(p, "b")
		for i, granted := range got {
			if without := slices.Contains(none, i); without == granted {
				require.False(r.t, without, "server %d has voted", i)
				return fmt.Errorf("%v: %v", got, novote(p))
			}
		}
		return nil
	})
}

// refused makes a pool try once, and returns the error that says why a majority has no vote.
func refused(t *testing.T, p *redlock.Pool) error {
	t.Helper()
	_, err := p.TryLock(bg, "a")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	return err
}

// awaitGuard makes a pool try until it names the server's guard as a reason. A pool that dialled during a restart has to reconnect first.
// Every try must be refused.
func awaitGuard(t *testing.T, p *redlock.Pool, s *servers.Server) {
	t.Helper()
	eventually(t, patience, "the guard is its reason", func() error {
		return contains(scenario.NodeReasons(t, refused(t, p))[s.Addr()], "no vote for ")
	})
}
