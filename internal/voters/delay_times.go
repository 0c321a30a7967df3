package voters

import "sync/atomic"

// A stamp records when a node's restart delay began. To write one, or to tell its age, takes the
// times of a majority of the nodes (delay_stamp.go), and each server can only be asked by its own
// node's goroutine. So a node that needs the times opens a collection here and wakes the others.
// Each adds its server's time in its next step, and wakes the first node again.

// timeCollector collects the nodes' times for the restart delays that need them to read or write a
// stamp.
type timeCollector struct {
	cfg      *config
	table    *nodeTable
	progress func(node int) // is called, without a mutex, when a node begins or ceases to collect

	// ignoreStamps says that the stamps of nonces are neither read nor written, see
	// Voters.IgnoreStamps.
	ignoreStamps atomic.Bool

	// open has the collections by the node that waits and the kind of its delay; nil where there is
	// none. It is guarded by table.mu, like the collections themselves.
	open [][delayKinds]*nodeTimes
}

func newTimeCollector(cfg *config, t *nodeTable, progress func(node int)) *timeCollector {
	return &timeCollector{cfg: cfg, table: t, progress: progress, open: make([][delayKinds]*nodeTimes, len(cfg.Nodes))}
}

// begin asks all nodes for their times, for a delay of node i.
func (tc *timeCollector) begin(i int, kind delayKind) {
	tc.set(i, kind, newNodeTimes(len(tc.open)))
	tc.table.wake()
}

// finish drops a collection that has served its purpose, and has all nodes look at the result: a
// shorter delay may shorten theirs.
func (tc *timeCollector) finish(i int, kind delayKind) {
	tc.drop(i, kind)
	tc.table.wake()
}

// drop ends node i's collection for a delay, if there is one.
func (tc *timeCollector) drop(i int, kind delayKind) { tc.set(i, kind, nil) }

// set replaces node i's collection for a delay, and calls progress if that changes anything.
func (tc *timeCollector) set(i int, kind delayKind, r *nodeTimes) {
	tc.table.mu.Lock()
	changed := tc.open[i][kind] != r
	tc.open[i][kind] = r
	tc.table.mu.Unlock()
	if changed {
		tc.progress(i)
	}
}

// lacking returns the open collections, of all nodes, that lack node i's time.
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

// add gives node i's time to the collections that lacking returned before the time was asked for.
// process is its server's run_id.
func (tc *timeCollector) add(lacking []*nodeTimes, i int, process string, micros int64) {
	tc.table.mu.Lock()
	for _, r := range lacking {
		r.add(i, process, micros)
	}
	tc.table.mu.Unlock()
	tc.table.wake()
}

// timeFor returns the time by node i's open collection for a delay. ok is false while it needs more
// readings: until it has a majority, until it has node i's own, with which the stored stamp is
// read, and while the clocks disagree and another node may still answer.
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
