package voters

import (
	"sync/atomic"
)

// timeReadings collects the nodes' times for the waits that need them to read or write a stamp.
type timeCollector struct {
	cfg      *config
	table    *nodeTable
	progress func(node int) // is called, without a mutex, when a node has begun or ceased to collect

	ignoreStamps atomic.Bool // the stamps of nonces are neither read nor written, see Voters.IgnoreStamps

	open [][delayKinds]*nodeTimes // by the node that waits; guarded by table.mu, like what they point to
}

func newTimeCollector(cfg *config, t *nodeTable, progress func(node int)) *timeCollector {
	return &timeCollector{cfg: cfg, table: t, progress: progress, open: make([][delayKinds]*nodeTimes, len(cfg.Nodes))}
}

// begin asks all nodes for their times, for a wait of node i.
func (tc *timeCollector) begin(i int, kind delayKind) {
	tc.set(i, kind, newNodeTimes(len(tc.open)))
	tc.table.wake()
}

// finish drops the readings, and has all nodes look at the result: a shorter wait may shorten theirs.
func (tc *timeCollector) finish(i int, kind delayKind) {
	tc.drop(i, kind)
	tc.table.wake()
}

func (tc *timeCollector) drop(i int, kind delayKind) { tc.set(i, kind, nil) }

func (tc *timeCollector) set(i int, kind delayKind, r *nodeTimes) {
	tc.table.mu.Lock()
	changed := tc.open[i][kind] != r
	tc.open[i][kind] = r
	tc.table.mu.Unlock()
	if changed {
		tc.progress(i)
	}
}

// lacking returns the readings that lack node i's time.
func (tc *timeCollector) lacking(i int) (lacking []*nodeTimes) {
	tc.table.mu.Lock()
	defer tc.table.mu.Unlock()
	for _, ofNode := range tc.open {
		for _, r := range ofNode {
			if r != nil && !r.has(i) {
				lacking = append(lacking, r)
			}
		}
	}
	return lacking
}

// add gives node i's time to the readings that lacked it before it was asked for.
func (tc *timeCollector) add(lacking []*nodeTimes, i int, process string, micros int64) {
	tc.table.mu.Lock()
	for _, r := range lacking {
		r.add(i, process, micros)
	}
	tc.table.mu.Unlock()
	tc.table.wake()
}

// timeFor returns the time by the readings for node i. ok is false while they are too few, or disagree and more are to come.
func (tc *timeCollector) timeFor(i int, kind delayKind) (now majorityTime, ok bool) {
	wall := tc.cfg.Clock.Wall()
	tc.table.mu.Lock()
	defer tc.table.mu.Unlock()
	read := tc.open[i][kind]
	now, ok = read.majorityTime(wall)
	for j := range tc.table.nodes {
		if s := tc.table.nodes[j].state; !read.has(j) && (j == i || !now.isAgreed() && s != away && s != unfit) {
			return now, false
		}
	}
	return now, ok
}
