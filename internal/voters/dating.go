package voters

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// dating is a voter's progress in finding the age of its node's nonce or claim, by the rules of stamp.go.
type dating struct {
	watch  protocol.Watch
	phase  datingPhase
	stored string        // the stamp, once our own node's clock is read
	credit time.Duration // for how long the nonce had been there when we first saw it
}

// waitKind is what a node waits for.
type waitKind uint8

const (
	forMarker waitKind = iota
	forSeat
	waitKinds
)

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

// date takes the next step towards the age of the node's nonce and claim, and lends its clock to the others. It returns false if the
// connection broke.
func (v *Voter) date(c Conn) bool {
	vs := v.vs
	uses := [waitKinds]stampUse{forMarker: vs.stampUse(v.index, vs.standingOf(v.found.Marker, v.server.run))}
	if v.seat.dating.watch.Claim != "" {
		uses[forSeat] = useStamp
	}
	for kind := range waitKinds {
		switch d, _ := v.datingOf(kind); {
		case uses[kind] == eraseStamp && d.phase != erased:
			return v.writeStamp(c, kind, "", erased)
		case uses[kind] == useStamp && (d.phase == undated || d.phase == erased):
			d.phase = readingClocks
			vs.update(v.index, func(n *status) { n.readings[kind] = newReadings(len(vs.nodes)) })
			vs.wake()
		}
	}
	if !v.sendTime(c) {
		return false
	}
	for kind := range waitKinds {
		if uses[kind] == useStamp && !v.takeAge(c, kind) {
			return false
		}
	}
	return true
}

// takeAge credits a wait with the age of its stamp, or writes one, once the clocks are read. It returns false if the connection broke.
func (v *Voter) takeAge(c Conn, kind waitKind) bool {
	vs := v.vs
	d, since := v.datingOf(kind)
	if d.phase != readingClocks {
		return true
	}
	now, ok := vs.timeFor(v.index, kind)
	if !ok {
		return true
	}
	age, ok := now.age(d.watch, d.stored)
	if !ok {
		return v.writeStamp(c, kind, d.watch.Format(now.stamp()), dated)
	}
	d.credit = max(0, age-(vs.Clock.Mono().Sub(since)))
	vs.backdate(v.index, v.waitBegan())
	v.endDating(kind, dated)
	return true
}

// datingOf returns the dating of a wait, and when this pool saw that it had begun; monotonic.
func (v *Voter) datingOf(kind waitKind) (_ *dating, since clock.Mono) {
	if kind == forSeat {
		return &v.seat.dating, v.seat.since
	}
	return &v.dating, v.since
}

// resetDating begins the dating of another nonce or claim.
func (v *Voter) resetDating(kind waitKind, w protocol.Watch) {
	d, _ := v.datingOf(kind)
	*d = dating{watch: w}
	v.vs.update(v.index, func(n *status) { n.readings[kind] = nil })
}

// waitBegan returns since when the node is known to have its marker; monotonic.
func (v *Voter) waitBegan() clock.Mono { return v.since.Add(-v.dating.credit) }

// awaitsAge returns whether the node's wait may turn out to be shorter in a moment.
func (v *Voter) awaitsAge() bool {
	vs := v.vs
	nonce := v.dating.phase < dated && vs.standingOf(v.found.Marker, v.server.run) == watched
	claim := v.seat.dating.phase < dated && v.Seat().Stage == roster.Claiming
	return v.fault == nil && (nonce || claim) && vs.Clock.Mono() < v.since.Add(2*vs.Timeout)
}

// sendTime reads the node's clock for the nonces that were seen before, and its own stamp with it. It returns false if the connection broke.
func (v *Voter) sendTime(c Conn) bool {
	vs := v.vs
	lacking := vs.lackingTime(v.index)
	if len(lacking) == 0 {
		return true
	}
	now, stamps := vs.timeAndStamps(v.index, v.dating.watch)
	if !c.Exchange(now, stamps[forMarker], stamps[forSeat]) {
		return false
	}
	if now.Err() != nil || now.Val().UnixMicro() == 0 {
		return true
	}
	v.dating.stored, v.seat.dating.stored = stamps[forMarker].Val(), stamps[forSeat].Val()
	vs.mu.Lock()
	for _, r := range lacking {
		r.add(v.index, v.server.process, now.Val().UnixMicro())
	}
	vs.mu.Unlock()
	vs.wake()
	return true
}

// timeAndStamps returns the commands that read node i's clock, and the stamps of this nonce and of its claim.
func (r *rules) timeAndStamps(i int, nonce protocol.Watch) (*redis.TimeCmd, [waitKinds]*redis.StringCmd) {
	ctx, key := context.Background(), r.KeysOf(i).State()
	return redis.NewTimeCmd(ctx, "time"), [...]*redis.StringCmd{
		forMarker: redis.NewStringCmd(ctx, "hget", key, nonce.Field()),
		forSeat:   redis.NewStringCmd(ctx, "hget", key, protocol.ClaimedField),
	}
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
		for _, r := range vs.nodes[j].readings {
			if r != nil && r.micros[i] == 0 {
				lacking = append(lacking, r)
			}
		}
	}
	return lacking
}

// timeFor returns the time by the readings for node i. ok is false while they are too few, or disagree and more are to come.
func (vs *Voters) timeFor(i int, kind waitKind) (now timeOfDay, ok bool) {
	wall := vs.Clock.Wall()
	vs.mu.Lock()
	defer vs.mu.Unlock()
	read := vs.nodes[i].readings[kind].micros
	now, ok = timeBy(read, wall)
	for j := range vs.nodes {
		if s := vs.nodes[j].state; read[j] == 0 && (j == i || !now.isAgreed() && s != away && s != unfit) {
			return now, false
		}
	}
	return now, ok
}

// writeStamp stores a stamp. If that is refused, or late, the next process waits in full. It returns false if the connection broke.
func (v *Voter) writeStamp(c Conn, kind waitKind, text string, next datingPhase) bool {
	d, _ := v.datingOf(kind)
	if !c.Exchange(redis.NewCmd(context.Background(), "hset", v.keys.State(), d.watch.Field(), text)) {
		return false
	}
	v.endDating(kind, next)
	return true
}

func (v *Voter) endDating(kind waitKind, next datingPhase) {
	d, _ := v.datingOf(kind)
	d.phase = next
	v.vs.update(v.index, func(n *status) { n.readings[kind] = nil })
	v.vs.wake()
}
