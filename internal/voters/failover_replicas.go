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
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// Package replicalease keeps the evidence that a master with min-replicas-to-write was not replaced more than a term ago.
//
// The master itself cannot tell. After a freeze it reads acknowledgements that have waited in its sockets, shows no lag, and accepts writes
// for another min-replicas-max-lag. So we send heartbeats: we read our clock, then the master's replication offset, and then we write. A
// replica that acknowledges a higher offset still followed this master after that reading, and so is a witness.

const (
	ackEvery           = time.Second // replicas acknowledge this often, unless WAIT asks them
	probesPerTerm      = 5
	maxProbes          = 64
	longestProbePause  = 10 * time.Second      // between heartbeats, however long the term is
	shortestProbePause = 50 * time.Millisecond // between heartbeats while acquires wait for an acknowledgement
	quickRedials       = 12                    // a failover is most often over within so many; further ones come once a second

	// waitSlack is how late an idle server notices that WAIT has timed out, with the default hz of 10.
	waitSlack = 100 * time.Millisecond
)

// Resynced is the fault of a master that may have had a successor, see Lease.TakeFailback.
const reasonResynced = reason.Text("all its replicas were denied a partial resync, so one may have been the master meanwhile: it waits as after a " +
	"failover. If they only restarted: keep two replicas, restart one at a time, and run redlock ready after each")

// Lease says for how long a master's answers count. It is for one goroutine.
//
// It belongs to a run, not to a connection: a connection may outlive a freeze, and a new one need not wait for a new heartbeat.
type replicaProber struct {
	cfg  *config
	node int

	probes   []serverinfo.ReplicaProbe // those that could still renew the lease; the oldest first
	term     roster.WitnessTerm
	replicas serverinfo.Replicas // as last seen

	failback bool                   // see TakeFailback
	resyncs  protocol.StoredResyncs // see Resyncs

	nextAt clock.Mono // when the next heartbeat is due
	acks   struct {
		overdue  bool
		since    clock.Mono
		sentWait bool
	}
	redials int // for lack of a lease, since it was last ample

	noPublish bool  // the server refuses PUBLISH
	noWait    error // advice, if it refuses WAIT
}

// Reset forgets all evidence, as for another run.
func (p *replicaProber) reset() { *p = replicaProber{cfg: p.cfg, node: p.node} }

// HasLapsed returns whether the lease is over, and no acknowledgement is overdue. That happens in a suspend, which NextAt does not show.
func (p *replicaProber) expiredUnnoticed() bool { return !p.acks.overdue && p.termLeft() <= 0 }

// TakeFailback returns, once, that the master may have had a successor: no pool has seen its replicas follow for a term, and all were denied
// a partial resynchronisation since the counts that the server stores. Until the caller has taken that, it is the lease's Fault.
func (p *replicaProber) takeFailback() (suspected bool) {
	suspected, p.failback = p.failback, false
	return suspected
}

// StoreResyncs returns the command that stores Resyncs, which is nil afterwards.
func (p *replicaProber) storeResyncs() redis.Cmder {
	store := p.resyncs.Write(p.stateKey())
	p.resyncs = nil
	return store
}

// CountRedial notes that the node looks for another master for lack of a lease. It returns whether it may do so at once.
func (p *replicaProber) countRedial() (atOnce bool) {
	p.redials++
	return p.redials <= quickRedials
}

// Await renews the lease until the replicas have acknowledged a heartbeat, or have had their time, or the connection breaks.
func (p *replicaProber) probeUntilAcked(c Exchanger) {
	for p.probe(c) && p.awaitsAcks() {
		time.Sleep(shortestProbePause)
	}
}

// Left returns for how long the master's answers still count.
func (p *replicaProber) termLeft() time.Duration {
	return p.term.Left(p.cfg.replicaTerm(), p.cfg.Clock.Now())
}

// IsAwaited returns whether an acknowledgement is overdue, but healthy replicas may not have sent it yet. One that has just copied the data
// gets the stream only after its first acknowledgement, so it may take two.
func (p *replicaProber) awaitsAcks() bool {
	return p.acks.overdue && p.cfg.Clock.Mono() < p.acksDue()
}

// AcksDue returns until when the lease IsAwaited.
func (p *replicaProber) acksDue() clock.Mono {
	return p.acks.since.Add(2*ackEvery + p.cfg.BaseTimeout)
}

// Fault returns why the master's answers do not count now; nil if they do.
func (p *replicaProber) fault() error {
	switch {
	case p.failback:
		return reasonResynced
	case p.termLeft() > 0:
		return nil
	case p.replicas.Garbled:
		return reason.Text("its INFO does not show the offset and lag of its replicas, so it may be an old master: connect to the server itself, not to a proxy")
	case len(p.replicas.Online) == 0:
		return reason.Text("min-replicas-to-write is set, but no replica is online (NOREPLICAS): one may have been promoted; check the replicas")
	}
	return reason.Text("its replicas have acknowledged no recent write: one may have been promoted; check the replicas")
}

// Renew sends a heartbeat, and looks which ones are acknowledged. It returns false if the connection broke.
func (p *replicaProber) probe(c Exchanger) bool {
	ctx, began := context.Background(), p.cfg.Clock.Now()
	if began.Mono > p.nextAt.Add(p.cfg.replicaTerm()/2) { // nobody has looked for long: the replicas get their time again
		p.acks.overdue, p.acks.sentWait = false, false
	}

	// 1. Write. If acquires wait for the result, WAIT asks the replicas to acknowledge at once. Only their offsets are evidence.
	stored := protocol.ReadResyncs(p.stateKey()) // first, so that it is not newer than INFO
	before, write := redis.NewStringCmd(ctx, "info"), p.probeWrite()
	cmds, after, blocks := []redis.Cmder{stored, before, write}, before, time.Duration(0)
	var wait *redis.Cmd
	if !p.acks.sentWait && p.noWait == nil && len(p.replicas.Online) > 0 && (p.acks.overdue || p.termLeft() <= 0) {
		limit := max(time.Millisecond, p.cfg.BaseTimeout/4)
		wait, after = redis.NewCmd(ctx, "wait", p.replicas.Needed(), limit.Milliseconds()), redis.NewStringCmd(ctx, "info")
		cmds, blocks, p.acks.sentWait = append(cmds, wait, after), limit+waitSlack, true
	}
	now := redis.NewTimeCmd(ctx, "time") // last, so that it is not older than INFO
	p.nextAt = began.Mono
	if !c.ExchangeBlocking(blocks, append(cmds, now)...) {
		return false
	}
	if wait != nil && reason.IsForbidden(wait.Err()) {
		p.noWait = reason.Text("it refuses WAIT, so a pool's first lock waits up to a second for its replicas: grant its user +wait")
	}
	if !p.noPublish && (reason.IsForbidden(write.Err()) || write.Err() != nil && strings.HasPrefix(write.Err().Error(), "ERR")) {
		p.noPublish, p.acks.sentWait = true, false
		return p.probe(c)
	}

	// 2. Read the acknowledgements.
	if offset := serverinfo.ParseReplication(before.Val()).Replicas.Offset; offset != serverinfo.Unreadable {
		p.probes = append(p.probes[:min(len(p.probes), maxProbes-1)], serverinfo.ReplicaProbe{Began: began, Offset: offset})
	}
	s, unbroken := serverinfo.ParseReplication(after.Val()), p.termLeft() > 0
	p.replicas = s.Replicas
	p.term.Renew(p.replicas.Witnesses(p.probes), p.replicas.Needed())
	left := p.term.Left(p.cfg.replicaTerm(), began)
	p.probes = slices.DeleteFunc(p.probes, func(h serverinfo.ReplicaProbe) bool { return p.cfg.replicaTerm()-clock.Elapsed(h.Began, began) <= left })

	// 3. Look for a fail-back.
	p.resyncs = nil
	if p.termLeft() > 0 {
		p.judgeResyncs(s.Resyncs, protocol.ParseResyncs(stored), now.Val(), unbroken)
	}

	p.planNext(began)
	return true
}

// accountFor judges the resynchronisations that the server has not stored. now is its time, and unbroken says that our lease has not lapsed.
//
// A replica that restarts from an old snapshot, or that gets REPLICAOF after its start, is denied like one that was promoted. But if the
// replicas were away for less than a term, no successor has ended its wait. A pool with an unbroken lease knows that. A new pool could
// not, and would take the vote from the running ones. So each pool stores when the replicas last followed, and that counts like our own lease.
func (p *replicaProber) judgeResyncs(r protocol.Resyncs, stored protocol.StoredResyncs, now time.Time, unbroken bool) {
	away := now.Sub(r.Followed(stored))
	brief := unbroken || 0 <= away && away < p.cfg.replicaTerm()
	p.failback = p.failback || !brief && r.DeniedSince(stored) >= max(1, p.replicas.Present(p.cfg.replicaTerm()))
	p.resyncs = r.Update(stored, now, p.cfg.replicaTerm()-p.termLeft())
}

// planNext sets when the heartbeat after the one that began then is due.
func (p *replicaProber) planNext(began clock.Instant) {
	now, every := p.cfg.Clock.Mono(), min(p.cfg.replicaTerm()/probesPerTerm, longestProbePause)
	switch ample := p.termLeft() >= 2*every; {
	case ample:
		p.acks.overdue, p.acks.sentWait, p.nextAt = false, false, began.Mono.Add(every)
		p.redials = 0
	case len(p.replicas.Online) == 0, p.replicas.Good == 0: // there is nobody to wait for
		p.acks.overdue, p.acks.sentWait, p.nextAt = false, false, now.Add(ackEvery/2)
	case !p.acks.overdue:
		p.acks.overdue, p.acks.since, p.nextAt = true, now, now.Add(shortestProbePause)
	case p.awaitsAcks():
		p.nextAt = now.Add(shortestProbePause)
	default:
		p.nextAt = now.Add(ackEvery / 2)
	}
}

// write returns a command that adds to the replication stream. PUBLISH stores nothing, and works on a server whose memory is full. But locks
// must work without that permission, and a cluster does not replicate messages.
func (p *replicaProber) probeWrite() *redis.Cmd {
	if p.noPublish || p.cfg.Slot(p.node).InCluster() {
		return redis.NewCmd(context.Background(), "hset", p.stateKey(), protocol.ProbeField, "")
	}
	return redis.NewCmd(context.Background(), "publish", p.cfg.Keys.Channel("probe"), "")
}

func (p *replicaProber) stateKey() string { return p.cfg.KeysOf(p.node).State() }
