package voters

import (
	"maps"
	"strconv"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/reason"
)

// Rule 9 (docs/safety.md): a lock's fencing token comes from counters on the servers, one for each
// stripe (a group of resources). Tokens rise because each quorum includes a node that has counted
// the last one. A server that has lost its data would break that chain. So before it votes again,
// its counters are raised to the highest of a majority of voting nodes. If no majority votes, the
// servers' clocks take over: tokens start from the time in microseconds, and the restart delay puts
// more than a guard between the last old lock and the first new one.
//
// Each server can only be asked by its own node's goroutine. So the node that needs counters opens
// a collection here and wakes the others, which add theirs in their next step.

// counterCopier passes the fence counters of the voting nodes to those that are about to vote, and
// may have lost their own.
type counterCopier struct {
	cfg         *config
	table       *nodeTable
	collections []*counterCollection // by the node that needs it, or nil; guarded by table.mu
}

// counterCollection gathers counters for one node.
type counterCollection struct {
	opened clock.Mono        // counters asked for before this time may lack the last fences
	top    map[string]string // the highest counter of each stripe
	from   map[int]bool      // the nodes that have given theirs
}

func newCounterCopier(cfg *config, t *nodeTable) *counterCopier {
	return &counterCopier{cfg, t, make([]*counterCollection, len(cfg.Nodes))}
}

// isCollectingLocked returns whether node i is waiting for the other nodes' counters.
func (cc *counterCopier) isCollectingLocked(i int) bool { return cc.collections[i] != nil }

// resetLocked makes every collection begin anew.
func (cc *counterCopier) resetLocked() { clear(cc.collections) }

// collect returns the lowest counters with which node i may vote: the highest of a majority of
// voting nodes. The first call opens a collection, and ok is false until that is complete. since is
// when we first saw the node's nonce or claim; an older collection is replaced.
//
// If no majority votes, those nodes that do are enough, and byClock is true: the servers' clocks
// keep fences rising, because the first new lock comes a guard after the last old one. A majority
// must be in reach for that, as we could be the ones who are cut off. And all must have answered or
// timed out, as a new process may find a delay over before it has heard the nodes that vote.
func (cc *counterCopier) collect(i int, since clock.Mono) (top map[string]string, byClock, ok bool) {
	cc.table.mu.Lock()
	c := cc.collections[i]
	fresh := c == nil || c.opened < since
	if fresh {
		c = &counterCollection{opened: cc.cfg.Clock.Mono(), top: map[string]string{}, from: map[int]bool{}}
		cc.collections[i] = c
	}
	// Count the nodes that vote, those of them that have given their counters, and all that answer.
	vote, known, reached := 0, 0, 0
	for j := range cc.table.nodes {
		switch cc.table.nodes[j].state {
		case voting:
			vote++
			if c.from[j] {
				known++
			}
			reached++
		case waiting, unfit:
			reached++
		}
	}
	noMoreToCome := vote < cc.cfg.majority && known == vote && reached >= cc.cfg.majority && cc.table.allHeardLocked(i)
	ok = known >= cc.cfg.majority || noMoreToCome
	if ok {
		cc.collections[i] = nil
	}
	top, byClock = maps.Clone(c.top), known < cc.cfg.majority
	cc.table.mu.Unlock()
	if fresh && !ok {
		cc.table.wake()
	}
	return top, byClock, ok
}

// areWantedFrom returns whether node i votes, and another node still needs its counters.
func (cc *counterCopier) areWantedFrom(i int) bool {
	cc.table.mu.Lock()
	defer cc.table.mu.Unlock()
	if cc.table.nodes[i].state != voting {
		return false
	}
	for j := range cc.table.nodes {
		if c := cc.collections[j]; c != nil && j != i && !c.from[i] {
			return true
		}
	}
	return false
}

// add gives node i's counters to the collections that were open when they were asked for, and wakes
// the nodes that wait for them.
func (cc *counterCopier) add(i int, read map[string]string, asked clock.Mono) {
	cc.table.mu.Lock()
	for _, c := range cc.collections {
		if c == nil || c.opened > asked || c.from[i] {
			continue
		}
		c.from[i] = true
		raiseCounters(c.top, read)
	}
	cc.table.mu.Unlock()
	cc.table.wake()
}

// raiseCounters lifts each stripe's counter to at least that in floor. Counters have a fixed
// length, so they compare as text.
func raiseCounters(stripes, floor map[string]string) {
	for stripe, counter := range floor {
		stripes[stripe] = max(stripes[stripe], counter)
	}
}

// parseCounters takes the values of the fields fence.StripeNames, on a server whose clock shows
// micros, and returns the sound ones by stripe. A counter that is malformed, or implausibly far
// ahead of that clock, is left out, so that the damage is not copied to other nodes.
func parseCounters(values []any, micros uint64) (sound map[string]string, anyDamaged bool) {
	sound = map[string]string{}
	for i, stripe := range fence.StripeNames {
		counter, there := values[i].(string)
		if !there {
			continue
		}
		if f, err := strconv.ParseUint(counter, 10, 64); err != nil || len(counter) != fence.TextLen || fence.TooFar(f, micros) {
			anyDamaged = true
			continue
		}
		sound[stripe] = counter
	}
	return sound, anyDamaged
}

const reasonCountersAhead = reason.Text("its fence counters are more than a restart guard ahead of its clock, so fencing tokens would fall " +
	"if a majority lost its data: check the clock, and keep the servers' data until it has caught up")

// jumpAhead moves counters past any fences that were lost, on a server whose clock shows micros,
// and returns whether it had to.
//
// If the clocks agree to within a guard, the server's clock passes the lost fences during the
// restart delay, and nothing is to do. Counters that are further ahead stem from a wrong clock, or
// were stored with a lead. All stripes then advance to the highest one plus the length of the
// delay: more would increase their lead, and fences would fall after a later loss of all data.
func (cfg *config) jumpAhead(stripes map[string]string, micros uint64) bool {
	highest := uint64(0)
	for _, counter := range stripes {
		f, _ := strconv.ParseUint(counter, 10, 64)
		highest = max(highest, f)
	}
	if highest <= micros+uint64(cfg.Guard.Microseconds()) {
		return false
	}
	skipped := fence.Text(highest + uint64(cfg.restartDelay.Microseconds()))
	for _, stripe := range fence.StripeNames {
		stripes[stripe] = skipped
	}
	return true
}
