package voters

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/witness"
)

// mandate is our evidence that a master with min-replicas-to-write was not replaced more than F ago.
//
// The master itself cannot tell. After a freeze it reads acknowledgements that have waited in its sockets, shows no lag, and accepts writes
// for another min-replicas-max-lag. So we probe: we read our clock, then the master's replication offset, and then we write. A replica that
// acknowledges a higher offset still followed this master after that reading, and so is a witness.
//
// A mandate belongs to a run, not to a connection: a connection may outlive a freeze, and a new one need not wait for a new probe.
type mandate struct {
	probes   []probe // those that could still renew the lease; the oldest first
	lease    witness.Lease
	replicas replicas // as last seen

	// What the last probe says of a fail-back, see failback.go.
	returned bool             // the master may have had a successor
	resyncs  protocol.Resyncs // the count to store; empty if there is no new one, or no mandate

	nextAt    clock.Mono // when the next probe is due
	overdue   bool       // the last probe found little left of the mandate, or nothing
	overdueAt clock.Mono // since when
	hurried   bool       // WAIT was sent since then
	redials   int        // for lack of a mandate, since it was last ample

	noPublish bool  // the server refuses PUBLISH
	noWait    error // advice, if it refuses WAIT
}

type probe struct {
	began  clock.Instant
	offset int64
}

const (
	ackEvery      = time.Second // replicas acknowledge this often, unless WAIT asks them
	probesPerTerm = 5
	maxProbes     = 64
	quickRedials  = 12                    // a failover is most often over within so many; further ones come once a second
	probeSoon     = 50 * time.Millisecond // between probes while acquires wait for an acknowledgement

	// lagSlack is for how much longer than min-replicas-max-lag a master may accept writes: it counts whole seconds, once a second.
	lagSlack = 2 * time.Second
	// minTerm is the least F that a setting of the servers can keep.
	minTerm = time.Second + lagSlack
	// waitSlack is how late an idle server notices that WAIT has timed out, with the default hz of 10.
	waitSlack = 100 * time.Millisecond
)

const reasonResynced = reason.Text("all its replicas have resynchronised in full, so one may have been the master meanwhile: it waits as " +
	"after a failover. To avoid that, keep two replicas, restart one at a time, and run redlock ready after each")

// term returns how long a mandate lasts.
func (vs *Voters) term() time.Duration { return max(vs.Failover, minTerm) }

// needsMandate returns whether a server counts only while its replicas follow. Without min-replicas-to-write it is meant to go on alone.
func (vs *Voters) needsMandate(s server) bool {
	return vs.Guard > 0 && vs.Failover > 0 && s.replicas.required && s.fault == nil
}

// left returns for how long the master's answers still count.
func (m *mandate) left(vs *Voters) time.Duration {
	return m.lease.Left(vs.term(), vs.Clock.Now())
}

// isAwaited returns whether an acknowledgement is overdue, but healthy replicas may not have sent it yet. One that has just copied the data
// gets the stream only after its first acknowledgement, so it may take two.
func (m *mandate) isAwaited(vs *Voters) bool {
	return m.overdue && vs.Clock.Mono() < m.acksDue(vs)
}

func (m *mandate) acksDue(vs *Voters) clock.Mono {
	return m.overdueAt.Add(2*ackEvery + vs.Timeout)
}

// ReplicaWait returns for how long acquires should still wait for the replicas of masters that are connected.
func (vs *Voters) ReplicaWait() (longest time.Duration) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for i := range vs.nodes {
		if n := &vs.nodes[i]; n.reconnecting {
			longest = max(longest, n.acksDue.Sub(vs.Clock.Mono()))
		}
	}
	return longest
}

// fault returns why the master's answers do not count now; nil if they do.
func (m *mandate) fault(vs *Voters) error {
	switch {
	case m.returned:
		return reasonResynced
	case m.left(vs) > 0:
		return nil
	case m.replicas.garbled:
		return reason.Text("its INFO does not show the offset and lag of its replicas, so it may be an old master: connect to the server itself, not to a proxy")
	case len(m.replicas.online) == 0:
		return reason.Text("min-replicas-to-write is set, but no replica is online (NOREPLICAS): one may have been promoted; check the replicas")
	}
	return reason.Text("its replicas have acknowledged no recent write: one may have been promoted; check the replicas")
}

// renew sends a probe, and looks which ones are acknowledged. It returns false if the connection broke.
func (m *mandate) renew(vs *Voters, i int, c Exchanger) bool {
	ctx, began := context.Background(), vs.Clock.Now()
	every := min(vs.term()/probesPerTerm, inspectVoting)
	if began.Mono > m.nextAt.Add(vs.term()/2) { // nobody has looked for long: the replicas get their time again
		m.overdue, m.hurried = false, false
	}

	// 1. Probe. If acquires wait for the result, WAIT asks the replicas to acknowledge at once. Only their offsets are evidence.
	stored := redis.NewStringCmd(ctx, "hget", vs.KeysOf(i).State(), protocol.ResyncsField) // first, so that it is not newer than INFO
	before, write := redis.NewStringCmd(ctx, "info"), m.write(vs, i)
	cmds, after, blocks := []redis.Cmder{stored, before, write}, before, time.Duration(0)
	var wait *redis.Cmd
	if !m.hurried && m.noWait == nil && len(m.replicas.online) > 0 && (m.overdue || m.left(vs) <= 0) {
		limit := max(time.Millisecond, vs.Timeout/4)
		wait, after = redis.NewCmd(ctx, "wait", m.replicas.needed(), limit.Milliseconds()), redis.NewStringCmd(ctx, "info")
		cmds, blocks, m.hurried = append(cmds, wait, after), limit+waitSlack, true
	}
	m.nextAt = began.Mono
	if !c.ExchangeBlocking(blocks, cmds...) {
		return false
	}
	if wait != nil && reason.IsForbidden(wait.Err()) {
		m.noWait = reason.Text("it refuses WAIT, so a pool's first lock waits up to a second for its replicas: grant its user +wait")
	}
	if !m.noPublish && (reason.IsForbidden(write.Err()) || write.Err() != nil && strings.HasPrefix(write.Err().Error(), "ERR")) {
		m.noPublish, m.hurried = true, false
		return m.renew(vs, i, c)
	}

	// 2. Read the acknowledgements.
	if offset := parseCount(infoFields(before.Val())["master_repl_offset"]); offset != unreadable {
		m.probes = append(m.probes[:min(len(m.probes), maxProbes-1)], probe{began, offset})
	}
	s, unbroken := parseInfo(after.Val(), true), m.left(vs) > 0
	m.replicas = s.replicas
	m.lease.Renew(m.replicas.witnesses(m.probes), m.replicas.needed())
	left := m.lease.Left(vs.term(), began)
	m.probes = slices.DeleteFunc(m.probes, func(p probe) bool { return vs.term()-clock.Elapsed(p.began, began) <= left })

	// 3. Look for a fail-back.
	m.resyncs = ""
	if then := protocol.Resyncs(stored.Val()); m.left(vs) > 0 {
		m.returned = m.returned || !unbroken && then.Since(m.replicas.fullSyncs, s.process) >= max(1, m.replicas.present(vs.term()))
		if count := protocol.NewResyncs(m.replicas.fullSyncs, s.process); count != then {
			m.resyncs = count
		}
	}

	// 4. Plan the next probe.
	now := vs.Clock.Mono()
	switch ample := m.left(vs) >= 2*every; {
	case ample:
		m.overdue, m.hurried, m.nextAt = false, false, began.Mono.Add(every)
		m.redials = 0
	case len(m.replicas.online) == 0, m.replicas.good == 0: // there is nobody to wait for
		m.overdue, m.hurried, m.nextAt = false, false, now.Add(ackEvery/2)
	case !m.overdue:
		m.overdue, m.overdueAt, m.nextAt = true, now, now.Add(probeSoon)
	case m.isAwaited(vs):
		m.nextAt = now.Add(probeSoon)
	default:
		m.nextAt = now.Add(ackEvery / 2)
	}
	return true
}

// write returns a command that adds to the replication stream. PUBLISH stores nothing, and works on a server whose memory is full. But locks
// must work without that permission, and a cluster does not replicate messages.
func (m *mandate) write(vs *Voters, i int) *redis.Cmd {
	if m.noPublish || vs.Slot(i).InCluster() {
		return redis.NewCmd(context.Background(), "hset", vs.KeysOf(i).State(), protocol.ProbeField, "")
	}
	return redis.NewCmd(context.Background(), "publish", vs.Keys.Channel("probe"), "")
}

func replicationInfo() *redis.StringCmd {
	return redis.NewStringCmd(context.Background(), "info", "replication")
}

// nextProbe returns when the node's mandate is to be renewed; monotonic.
func (v *Voter) nextProbe() clock.Mono {
	if !v.vs.needsMandate(v.server) {
		return clock.Never
	}
	return v.mandate.nextAt
}

// keepMandate renews the node's mandate if that is due, and takes the vote of a master without one. It returns false if the connection broke.
func (v *Voter) keepMandate(c Conn) bool {
	vs, m := v.vs, &v.mandate
	if !vs.needsMandate(v.server) {
		*m = mandate{}
		return true
	}
	lapsed := v.fault == nil && !m.overdue && m.left(vs) <= 0 // a suspend does not show in nextAt
	if (lapsed || vs.Clock.Mono() >= m.nextAt) && (!m.renew(vs, v.index, c) || !v.checkResyncs(c)) {
		return false
	}
	v.adviseOnce(m.noWait)
	if fault := m.fault(vs); fault != nil && v.fault == nil && !m.isAwaited(vs) {
		v.fault, v.redial = fault, true
		if m.redials++; m.redials <= quickRedials {
			v.dueAt = 0
		}
	}
	return true
}

// NoMandate returns an error if the server may have been replaced more than F ago. Then none of its grants and renewals count.
func (v *Voter) NoMandate() error {
	if err := v.unnamed(); err != nil || !v.vs.needsMandate(v.server) {
		return err
	}
	return v.mandate.fault(v.vs)
}
