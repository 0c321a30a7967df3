package voters

import (
	"cmp"
	"context"
	"maps"
	"strconv"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// collection gathers the highest counters of the voting nodes, for a node that is about to vote.
type collection struct {
	opened clock.Mono
	top    map[string]string
	from   map[int]bool
}

// collected returns the lowest counters with which node i may vote: the highest of a majority of voting nodes. ok is false while they are
// not known. If no majority votes, those nodes that do are enough, once a majority can be reached: we could be the ones who are cut off.
// All must have answered or timed out, for a new process may find a wait over before it has heard the nodes that vote.
// byClock says so. From then on the servers' clocks keep fences rising, because the first new lock comes a guard after the last old one.
// since is when we first saw the node's nonce.
func (vs *Voters) collected(i int, since clock.Mono) (top map[string]string, byClock, ok bool) {
	vs.mu.Lock()
	c := vs.nodes[i].wanted
	fresh := c == nil || c.opened < since
	if fresh {
		c = &collection{opened: vs.Clock.Mono(), top: map[string]string{}, from: map[int]bool{}}
		vs.nodes[i].wanted = c
	}
	vote, known, reached := 0, 0, 0
	for j := range vs.nodes {
		switch vs.nodes[j].state {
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
	ok = known >= vs.majority || vote < vs.majority && known == vote && reached >= vs.majority && vs.allHeardLocked(i)
	if ok {
		vs.nodes[i].wanted = nil
	}
	top, byClock = maps.Clone(c.top), known < vs.majority
	vs.mu.Unlock()
	if fresh && !ok {
		vs.wake()
	}
	return top, byClock, ok
}

// wantsCounters returns whether node i votes and somebody still needs its counters.
func (vs *Voters) wantsCounters(i int) bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.nodes[i].state != voting {
		return false
	}
	for j := range vs.nodes {
		if c := vs.nodes[j].wanted; c != nil && j != i && !c.from[i] {
			return true
		}
	}
	return false
}

// sendCounters reads the node's counters, if it votes at that moment, and adds them to all collections.
func (v *Voter) sendCounters(c Conn) {
	vs := v.vs
	asked := vs.Clock.Mono()
	counters, _, ok := v.readCounters(c)
	if !ok {
		return
	}
	vs.mu.Lock()
	for j := range vs.nodes {
		c := vs.nodes[j].wanted
		if c == nil || c.opened > asked || c.from[v.index] {
			continue
		}
		c.from[v.index] = true
		for stripe, counter := range counters {
			c.top[stripe] = max(c.top[stripe], counter)
		}
	}
	vs.mu.Unlock()
	vs.wake()
}

// readCounters returns the node's counters and its time in microseconds. It leaves out damaged ones and reports them. ok is false if the
// server did not answer, or has another marker than we thought.
func (v *Voter) readCounters(c Conn) (counters map[string]string, micros uint64, ok bool) {
	ctx := context.Background()
	args := []any{"hmget", v.keys.State(), protocol.MarkerField} // and not HGETALL: acquires need HMGET, and this shows that the user may call it
	for _, stripe := range fence.StripeNames {
		args = append(args, stripe)
	}
	now, all := redis.NewTimeCmd(ctx, "time"), redis.NewSliceCmd(ctx, args...)
	seats, asked := protocol.ReadRoster(v.keys.State()), v.vs.Now() // a node that returns needs the latest records, too
	if !c.Exchange(seats, now, all) {
		return nil, 0, false
	}
	v.HeardRoster(seats, asked)
	fields := all.Val()
	if err := cmp.Or(all.Err(), now.Err()); err != nil || len(fields) != 1+fence.Stripes {
		if v.dueAt = v.vs.Clock.Mono().Add(inspectOthers); !v.vs.Votes(v.index) {
			v.markUnfit("its fence counters cannot be read", cmp.Or(err, error(reason.Unexpected)))
		}
		return nil, 0, false
	}
	if there, _ := fields[0].(string); protocol.Marker(there) != v.found.Marker {
		v.dueAt = 0
		return nil, 0, false
	}
	micros = uint64(max(0, now.Val().UnixMicro()))
	counters = map[string]string{}
	for i, stripe := range fence.StripeNames {
		counter, there := fields[1+i].(string)
		if !there {
			continue
		}
		if f, err := strconv.ParseUint(counter, 10, 64); err != nil || len(counter) != fence.TextLen || fence.TooFar(f, micros) {
			v.adviseOnce(v.vs.Damaged(v.index))
			continue
		}
		counters[stripe] = counter
	}
	return counters, micros, true
}

// Damaged returns the error for a fence counter of node i that is no number, or years ahead.
func (vs *Voters) Damaged(i int) error {
	return reason.Format("a fence counter there is damaged: DEL %s on that node alone; after its wait it votes again, with the others' counters", vs.KeysOf(i).State())
}

const reasonCountersAhead = reason.Text("its fence counters are more than a restart guard ahead of its clock, so fencing tokens would fall " +
	"if a majority lost its data: check the clock, and keep the servers' data until it has caught up")

// skipLost returns counters for a node that may have lost the last fences, when too few others can tell them. known are those that are
// known. If the clocks agree to within a guard, the server's clock passes the lost fences during the wait, and nothing is to do. Counters
// that are further ahead stem from a wrong clock, or from an older client that has added an hour. They advance by the length of the wait:
// more would increase their lead, and fences would fall after a later loss of all data.
func (v *Voter) skipLost(c Conn, known map[string]string) (counters map[string]string, ok bool) {
	counters, micros, ok := v.readCounters(c)
	if !ok {
		return nil, false
	}
	for stripe, counter := range known {
		counters[stripe] = max(counters[stripe], counter)
	}
	highest := uint64(0)
	for _, counter := range counters {
		f, _ := strconv.ParseUint(counter, 10, 64)
		highest = max(highest, f)
	}
	if highest <= micros+uint64(v.vs.Guard.Microseconds()) {
		return known, true
	}
	v.adviseOnce(reasonCountersAhead)
	skipped := fence.Text(highest + uint64(v.vs.watch.Microseconds()))
	for _, stripe := range fence.StripeNames {
		counters[stripe] = skipped
	}
	return counters, true
}
