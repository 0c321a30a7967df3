package drill

import (
	"context"
	"slices"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// The faults that the user's servers and the drill's clients have shown, beyond the recorded ones.

// addChanges adds the masters to the planned failover among the faults. It appends the restarts and
// failovers that were not planned, and the nodes that are silent without having been stopped.
func (o *userNodes) addChanges(ctx context.Context, faults []playedFault, stopped map[int]bool) []playedFault {
	planned := slices.IndexFunc(faults, func(f playedFault) bool { return f.Kind == failedOver })
	for _, c := range o.log.changes {
		switch {
		case c.planned && planned >= 0:
			faults[planned].masters = o.mastersOf(ctx, c)
		case c.planned:
		case c.kind == failedOver:
			faults = append(faults, playedFault{Kind: failedOver, Scope: serverScope, Nodes: []int{c.node + 1},
				Unplanned: true, masters: o.mastersOf(ctx, c)})
		default:
			faults = addUnplanned(faults, restarted, c.node+1)
		}
	}
	for i := range o.Len() {
		switch {
		case !o.log.silent[i] || stopped[i]:
		case o.log.expected[i]: // as after a crash that no failover has followed yet
			faults = append(faults, playedFault{Kind: unreachable, Scope: serverScope, Nodes: []int{i + 1}})
		default:
			faults = addUnplanned(faults, unreachable, i+1)
		}
	}
	return faults
}

func (o *userNodes) mastersOf(ctx context.Context, c serverChange) *masters {
	return &masters{Old: c.from.addr, New: c.to.addr, OldFate: o.log.fateOf(ctx, c)}
}

// addUnreachable appends the nodes that have no fault yet, although a client could not reach them
// for longer than a busy machine explains.
func addUnreachable(faults []playedFault, records []redlocktest.Record, addresses []string) []playedFault {
	type view struct{ client, node string }
	lostAt := map[view]time.Duration{}
	for _, r := range records {
		for v, since := range lostAt {
			node := slices.Index(addresses, v.node) + 1
			isKnown := slices.ContainsFunc(faults, func(f playedFault) bool { return slices.Contains(f.Nodes, node) })
			if v.client == r.Client && r.At-since >= leastStall && node > 0 && !isKnown {
				faults = addUnplanned(faults, unreachable, node)
			}
		}
		switch {
		case r.Kind == redlocktest.NodeEvent && r.Text == "lost":
			lostAt[view{r.Client, r.Node}] = r.At
		case r.Kind == redlocktest.NodeEvent && r.Text == "back":
			delete(lostAt, view{r.Client, r.Node})
		}
	}
	return faults
}

// addUnplanned adds a node, which is numbered from 1, to the unplanned fault of a kind.
func addUnplanned(faults []playedFault, kind string, node int) []playedFault {
	i := slices.IndexFunc(faults, func(f playedFault) bool { return f.Kind == kind && f.Unplanned })
	if i < 0 {
		i, faults = len(faults), append(faults, playedFault{Kind: kind, Scope: serverScope, Unplanned: true})
	}
	faults[i].Nodes = slices.Compact(slices.Sorted(slices.Values(append(faults[i].Nodes, node))))
	return faults
}
