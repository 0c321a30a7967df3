package drill

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestADrillHasTheSlotsOfTheServices(t *testing.T) {
	for _, prefix := range []protocol.Keyspace{"lock:", "lock:orders:", ""} {
		keys := keyspace{Nodes: 3, Guard: time.Second}.onSlotsOf(prefix).keys()
		require.True(t, strings.HasPrefix(string(keys), drillPrefix), "the ACL rule does not allow %s", keys)
		for vote := range 3 {
			require.Equal(t, protocol.SlotOf(prefix, vote, 3), protocol.SlotOf(keys, vote, 3))
		}
	}
}

func TestAnAccountSaysWhichNodesFailedTogether(t *testing.T) {
	for events, want := range map[string]string{
		"":                                 "nothing",
		"+stopped:c +stopped:b":            "stopped: nodes 2, 3 together",
		"+stopped:a -stopped:a +stopped:b": "stopped: nodes 1, 2 (1 at a time)",
		"+frozen:c +frozen:c +stopped:a":   "frozen: node 3, only for the drill; stopped: node 1",
		"+paused:":                         "paused: a client of the drill",
	} {
		var records []redlocktest.Record
		for event := range strings.FieldsSeq(events) {
			r := redlocktest.Record{Kind: redlocktest.Fault}
			if r.Text, r.Node, _ = strings.Cut(event[1:], ":"); event[0] == '-' {
				r.Kind = redlocktest.Healed
			}
			records = append(records, r)
		}
		a := account{faultsIn(records, []string{"a", "b", "c"}), &impact{Locking: lockingUnknown}}
		require.Equal(t, want, a.findings()[0].Value)
	}
}

func TestAFailedCommandLeavesEarlierFaultsConfirmed(t *testing.T) {
	h := redlocktest.NewHistory()
	for _, node := range []string{"b", "c"} {
		h.Add(redlocktest.Record{Kind: redlocktest.Fault, Text: nodeStopped, Node: node})
	}
	s := &scenarioRun{pace: &pace{}, unconfirmed: true}
	require.Equal(t, "stopped: node 2; stopped: node 3, attempted but not confirmed", s.account(h, []string{"a", "b", "c"}).findings()[0].Value)
}

func TestOnlyALongSilenceOfANodeWithoutAFaultIsNews(t *testing.T) {
	event := func(at time.Duration, node, text string) redlocktest.Record {
		return redlocktest.Record{At: at, Kind: redlocktest.NodeEvent, Client: "A", Node: node, Text: text}
	}
	planned := playedFault{Kind: nodeStopped, Nodes: []int{3}}
	faults := addUnreachable([]playedFault{planned}, []redlocktest.Record{
		event(0, "a", "lost"), event(0, "b", "lost"), event(0, "c", "lost"),
		event(time.Second, "a", "back"), event(time.Minute, "b", "back"), event(time.Minute, "c", "back"),
	}, []string{"a", "b", "c"})
	require.Equal(t, []playedFault{planned, {Kind: unreachable, Scope: serverScope, Nodes: []int{2}, Unplanned: true}}, faults)
}

// votingPool has three nodes, of which some may lack their vote.
type votingPool struct{ lacking atomic.Int32 }

func (p *votingPool) Ready(ctx context.Context) error {
	for p.lacking.Load() > 1 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

func (p *votingPool) Stats() redlock.Stats {
	return redlock.Stats{Nodes: []redlock.NodeStats{{Votes: p.lacking.Load() == 0}}}
}

func (p *votingPool) noVote(int) error { return nil }

// hesitantPool has three nodes, which are all in one state. It is ready while they vote.
type hesitantPool struct {
	state atomic.Pointer[redlock.NodeStats]
}

func (p *hesitantPool) Ready(ctx context.Context) error {
	for !p.state.Load().Votes && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

func (p *hesitantPool) Stats() redlock.Stats {
	return redlock.Stats{Nodes: slices.Repeat([]redlock.NodeStats{*p.state.Load()}, 3)}
}

func (p *hesitantPool) noVote(int) error {
	if n := p.state.Load(); n.NoVote != "" {
		return reason.Wait{Cause: n.NoVote, Left: time.Minute}
	}
	return nil
}

func TestTheWatchTellsRefusalsFromASlowMachine(t *testing.T) {
	voting := redlock.NodeStats{Connected: true, Votes: true}
	refusing := redlock.NodeStats{Connected: true, NoVote: "the cluster is down"}
	silent := redlock.NodeStats{Connected: true, Down: "no answer within 250ms"}
	for name, c := range map[string]struct {
		states  []redlock.NodeStats // each for a second
		locking locking
		refusal string
	}{
		"refusals":   {states: []redlock.NodeStats{voting, refusing, voting}, locking: lockingStalled, refusal: "node 1: the cluster is down"},
		"silence":    {states: []redlock.NodeStats{voting, silent, voting}, locking: lockingContinued},
		"a new pool": {states: []redlock.NodeStats{refusing, voting}, locking: lockingContinued},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool := &hesitantPool{}
				pool.state.Store(&c.states[0])
				w := startWatch(t.Context(), pool, 1)
				for _, state := range c.states {
					pool.state.Store(&state)
					time.Sleep(time.Second)
				}
				got := w.stop(true)
				require.Equal(t, c.locking, got.Locking)
				require.Equal(t, c.refusal, got.Refusal)
			})
		})
	}
}

func TestTheWatchMeasuresTheOutageAndTheRecovery(t *testing.T) {
	const down, delay = 10 * time.Second, 45 * time.Second
	for name, c := range map[string]struct {
		nodes     int32
		recovered bool
		locking   locking
		wait      time.Duration
	}{
		"a minority":                {1, true, lockingContinued, 0},
		"a majority":                {2, true, lockingStalled, down + delay},
		"a minority, not recovered": {1, false, lockingUnknown, 0},
		"a majority, not recovered": {2, false, lockingStalled, down + delay + time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool := &votingPool{}
				w := startWatch(t.Context(), pool, 1)
				time.Sleep(time.Second)
				pool.lacking.Store(c.nodes)
				time.Sleep(down)
				w.noteRepair()
				time.Sleep(delay)
				if c.recovered {
					pool.lacking.Store(0)
				}
				time.Sleep(time.Minute) // the scenario goes on
				got := w.stop(c.recovered)

				require.Equal(t, c.locking, got.Locking)
				require.InDelta(t, c.wait.Seconds(), float64(*got.LongestWait), 0.2)
				require.Equal(t, c.recovered, got.Recovery != nil)
				require.Equal(t, !c.recovered, strings.HasPrefix(got.stallText(), "at least"))
				if c.recovered {
					require.InDelta(t, delay.Seconds(), float64(*got.Recovery), 0.2)
				}
			})
		})
	}
}
