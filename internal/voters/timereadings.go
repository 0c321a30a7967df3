package voters

import (
	"sync/atomic"
)

// timeReadings collects the nodes' times for the waits that need them to read or write a stamp.
type timeReadings struct {
	rules    *rules
	table    *table
	progress func(node int) // is called, without a mutex, when a node has begun or ceased to collect

	distrusted atomic.Bool // the stamps of nonces are neither read nor written, see Voters.IgnoreStamps

	open [][waitKinds]*nodeTimes // by the node that waits; guarded by table.mu, like what they point to
}

func newTimeReadings(r *rules, t *table, progress func(node int)) *timeReadings {
	return &timeReadings{rules: r, table: t, progress: progress, open: make([][waitKinds]*nodeTimes, len(r.Nodes))}
}

// begin asks all nodes for their times, for a wait of node i.
func (tr *timeReadings) begin(i int, kind waitKind) {
	tr.set(i, kind, newNodeTimes(len(tr.open)))
	tr.table.wake()
}

// finish drops the readings, and has all nodes look at the result: a shorter wait may shorten theirs.
func (tr *timeReadings) finish(i int, kind waitKind) {
	tr.drop(i, kind)
	tr.table.wake()
}

func (tr *timeReadings) drop(i int, kind waitKind) { tr.set(i, kind, nil) }

func (tr *timeReadings) set(i int, kind waitKind, r *nodeTimes) {
	tr.table.mu.Lock()
	changed := tr.open[i][kind] != r
	tr.open[i][kind] = r
	tr.table.mu.Unlock()
	if changed {
		tr.progress(i)
	}
}

// lacking returns the readings that lack node i's time.
func (tr *timeReadings) lacking(i int) (lacking []*nodeTimes) {
	tr.table.mu.Lock()
	defer tr.table.mu.Unlock()
	for _, ofNode := range tr.open {
		for _, r := range ofNode {
			if r != nil && !r.has(i) {
				lacking = append(lacking, r)
			}
		}
	}
	return lacking
}

// add gives node i's time to the readings that lacked it before it was asked for.
func (tr *timeReadings) add(lacking []*nodeTimes, i int, process string, micros int64) {
	tr.table.mu.Lock()
	for _, r := range lacking {
		r.add(i, process, micros)
	}
	tr.table.mu.Unlock()
	tr.table.wake()
}

// timeFor returns the time by the readings for node i. ok is false while they are too few, or disagree and more are to come.
func (tr *timeReadings) timeFor(i int, kind waitKind) (now majorityTime, ok bool) {
	wall := tr.rules.Clock.Wall()
	tr.table.mu.Lock()
	defer tr.table.mu.Unlock()
	read := tr.open[i][kind]
	now, ok = read.majorityTime(wall)
	for j := range tr.table.nodes {
		if s := tr.table.nodes[j].state; !read.has(j) && (j == i || !now.isAgreed() && s != away && s != unfit) {
			return now, false
		}
	}
	return now, ok
}
