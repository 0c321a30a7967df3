package voters

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
)

// dating is a voter's progress in finding the age of its node's nonce, by the rules of stamp.go.
type dating struct {
	watch  protocol.Watch
	phase  datingPhase
	stored string        // the stamp, once our own node's clock is read
	credit time.Duration // for how long the nonce had been there when we first saw it
}

type datingPhase uint8

const (
	undated datingPhase = iota
	readingClocks
	dated
	erased
)

// readings gathers the nodes' times for one nonce. It is made after that was seen. Voters.mu guards it.
type readings struct {
	micros  []int64  // by node; 0: not read yet
	process []string // the run_id of the server that was read
}

func newReadings(nodes int) *readings { return &readings{make([]int64, nodes), make([]string, nodes)} }

// add stores node i's time. A server that has passed from one node's name to another's counts once.
func (r *readings) add(i int, process string, micros int64) {
	if j := slices.Index(r.process, process); j >= 0 {
		r.micros[j], r.process[j] = 0, ""
	}
	r.micros[i], r.process[i] = micros, process
}

// stampUse is what a pool does with the stamp of a node.
type stampUse uint8

const (
	leaveStamp stampUse = iota
	useStamp
	eraseStamp
)

// IgnoreStamps makes the pool count each wait by itself. That is for a client that shares its clock with the only node. Call it before Start.
func (vs *Voters) IgnoreStamps() { vs.stampless.Store(true) }

// stampUse decides about the stamp of node i, whose server has this standing.
func (vs *Voters) stampUse(i int, s standing) stampUse {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	kind := vs.claims[i].kind
	switch {
	case kind != foreignNonce && (kind != ownNonce || s != watched), vs.Guard == 0, vs.stampless.Load():
		return leaveStamp
	case vs.claims.founding() && !vs.allHeardLocked(i), kind == foreignNonce && vs.claims.dissenter() >= 0:
		return leaveStamp
	case kind == ownNonce && vs.claims.founding() && slices.ContainsFunc(vs.claims, claim.isForeign):
		return eraseStamp // a founder's wait begins when the foreign marker is gone, and the next process may not see it
	}
	return useStamp
}

// date takes the next step towards the age of the node's nonce, and lends its clock to the others. It returns false if the connection broke.
func (v *Voter) date(c Conn) bool {
	vs, d := v.vs, &v.dating
	use := vs.stampUse(v.index, vs.standingOf(v.found.Marker, v.server.run))
	switch {
	case use == eraseStamp && d.phase != erased:
		return v.writeStamp(c, "", erased)
	case use == useStamp && (d.phase == undated || d.phase == erased):
		d.phase = readingClocks
		vs.update(v.index, func(n *status) { n.readings = newReadings(len(vs.nodes)) })
		vs.wake()
	}
	if !v.sendTime(c) {
		return false
	}
	if use != useStamp || d.phase != readingClocks {
		return true
	}
	now, ok := vs.timeFor(v.index)
	if !ok {
		return true
	}
	age, ok := now.age(d.watch, d.stored)
	if !ok {
		return v.writeStamp(c, d.watch.Format(now.stamp()), dated)
	}
	d.credit = max(0, age-(vs.Clock.Mono()-v.since))
	vs.backdate(v.index, v.waitBegan())
	v.endDating(dated)
	return true
}

// waitBegan returns since when the node is known to have its marker; monotonic.
func (v *Voter) waitBegan() time.Duration { return v.since - v.dating.credit }

// awaitsAge returns whether the node's wait may turn out to be shorter in a moment.
func (v *Voter) awaitsAge() bool {
	vs := v.vs
	return v.fault == nil && v.dating.phase < dated && vs.Clock.Mono() < v.since+2*vs.Timeout &&
		vs.standingOf(v.found.Marker, v.server.run) == watched
}

// sendTime reads the node's clock for the nonces that were seen before, and its own stamp with it. It returns false if the connection broke.
func (v *Voter) sendTime(c Conn) bool {
	vs := v.vs
	lacking := vs.lackingTime(v.index)
	if len(lacking) == 0 {
		return true
	}
	now, stamp := vs.timeAndStamp(v.index, v.dating.watch)
	if !c.Exchange(now, stamp) {
		return false
	}
	if now.Err() != nil || now.Val().UnixMicro() == 0 {
		return true
	}
	v.dating.stored = stamp.Val()
	vs.mu.Lock()
	for _, r := range lacking {
		r.add(v.index, v.server.process, now.Val().UnixMicro())
	}
	vs.mu.Unlock()
	vs.wake()
	return true
}

// timeAndStamp returns the commands that read node i's clock and the stamp of w.
func (r *rules) timeAndStamp(i int, w protocol.Watch) (*redis.TimeCmd, *redis.StringCmd) {
	ctx := context.Background()
	return redis.NewTimeCmd(ctx, "time"), redis.NewStringCmd(ctx, "hget", r.KeysOf(i).State(), w.Field())
}

// watchOf returns what our stamp on this marker counts for.
func (r *rules) watchOf(m protocol.Marker, s server) protocol.Watch {
	return protocol.Watch{Nonce: m, Run: s.run, By: r.terms}
}

// lackingTime returns the readings that lack node i's.
func (vs *Voters) lackingTime(i int) (lacking []*readings) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for j := range vs.nodes {
		if r := vs.nodes[j].readings; r != nil && r.micros[i] == 0 {
			lacking = append(lacking, r)
		}
	}
	return lacking
}

// timeFor returns the time by the readings for node i. ok is false while they are too few, or disagree and more are to come.
func (vs *Voters) timeFor(i int) (now timeOfDay, ok bool) {
	wall := vs.Clock.Wall()
	vs.mu.Lock()
	defer vs.mu.Unlock()
	read := vs.nodes[i].readings.micros
	now, ok = timeBy(read, wall)
	for j := range vs.nodes {
		if s := vs.nodes[j].state; read[j] == 0 && (j == i || !now.isAgreed() && s != away && s != unfit) {
			return now, false
		}
	}
	return now, ok
}

// writeStamp stores a stamp. If that is refused, or late, the next process waits in full. It returns false if the connection broke.
func (v *Voter) writeStamp(c Conn, text string, next datingPhase) bool {
	if !c.Exchange(redis.NewCmd(context.Background(), "hset", v.keys.State(), v.dating.watch.Field(), text)) {
		return false
	}
	v.endDating(next)
	return true
}

func (v *Voter) endDating(next datingPhase) {
	v.dating.phase = next
	v.vs.update(v.index, func(n *status) { n.readings = nil })
	v.vs.wake()
}
