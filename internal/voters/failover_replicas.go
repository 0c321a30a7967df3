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

// Rule 6 (docs/safety.md), with a master's replicas as its witnesses. min-replicas-to-write is
// meant to stop a master once its replicas have left it for a successor. But a master that wakes
// from a freeze reads acknowledgements that have waited in its sockets, shows no lag, and accepts
// writes for another min-replicas-max-lag, perhaps after the successor has begun to vote.
//
// So we do not take the master's word, and probe it: we read our clock, then the master's
// replication offset, and then we write. A replica that acknowledges a higher offset still followed
// this master after that reading of our clock. If enough have done so, the master's answers count
// for one term from that reading. A term is F, the failover time (WithFailover), which a
// successor's restart delay covers. But see config.replicaTerm for an F below 3 s.
//
// The probes also show a fail-back: a master that has been replaced, and has then got its replicas
// back (failback.go).

const (
	ackEvery           = time.Second           // how often replicas acknowledge, unless WAIT asks
	probesPerTerm      = 5                     // while all is well
	maxProbes          = 64                    // how many unacknowledged ones are remembered
	longestProbePause  = 10 * time.Second      // between probes, however long the term is
	shortestProbePause = 50 * time.Millisecond // between probes while an acknowledgement is awaited
	// quickRedials is the number of redials without a pause: most failovers end within so many.
	// Later ones come once a second.
	quickRedials = 12

	// waitSlack is how late an idle server notices that WAIT has timed out, with the default hz
	// of 10.
	waitSlack = 100 * time.Millisecond
)

// reasonResynced is the fault of a master that may have had a successor, see
// replicaProber.takeFailback.
const reasonResynced = reason.Text("all its replicas were denied a partial resync, so one may have been the master meanwhile: it waits as after a " +
	"failover. If they only restarted: keep two replicas, restart one at a time, and run redlock ready after each")

// replicaProber probes a master's replicas, and says for how long the master's answers count. It is
// for one goroutine.
//
// Its evidence belongs to a run, not to a connection: a connection may outlive a freeze, and a new
// one need not wait for a new probe.
type replicaProber struct {
	cfg  *config
	node int

	// probes are those whose acknowledgement could still renew the term; the oldest first.
	probes []serverinfo.ReplicaProbe
	// term is renewed by each probe that enough replicas have acknowledged.
	term     roster.WitnessTerm
	replicas serverinfo.Replicas // as an inspection or a probe has last shown them
	// followedRun is the master's run if it lacks min-replicas-to-write (failover_following.go), and
	// otherwise empty.
	followedRun protocol.Run

	failback bool // see takeFailback
	// resyncs are the counts or the record that the server should store; nil if there is no news.
	resyncs protocol.StoredResyncs

	nextAt clock.Mono // when the next probe is due
	acks   ackWait
	// redials is how often the node has redialled because the term was over, since the replicas
	// last kept up.
	redials int

	noPublish bool  // the server refuses PUBLISH, so probes write to a hash
	noWait    error // the advice for a server that refuses WAIT; nil if it does not
}

// ackWait is the time in which a term is over, or nearly so, and the replicas are given a chance to
// renew it.
type ackWait struct {
	overdue  bool       // the last probe found little left of the term, or nothing
	since    clock.Mono // when a probe first found that
	sentWait bool       // WAIT has been sent, which is done once in each such time
}

// needsReplicaProbes returns whether a server counts only while its replicas follow it. That
// applies to a master with min-replicas-to-write, and to an only node that has had a replica.
func (cfg *config) needsReplicaProbes(s serverinfo.Server) bool {
	return cfg.Mode() == Guarded && cfg.Failover > 0 && (s.Replicas.Required || s.Followed) && s.Fault == nil
}

// replicaTerm returns for how long an acknowledged probe counts: F, but at least 3 s. No
// min-replicas-max-lag stops a replaced master sooner, so a shorter F is a mistake, on which
// serverinfo advises.
func (cfg *config) replicaTerm() time.Duration { return max(cfg.Failover, serverinfo.MinFailover) }

// reset forgets all evidence, as for another run.
func (p *replicaProber) reset() { *p = replicaProber{cfg: p.cfg, node: p.node} }

// termLeft returns for how long the master's answers still count.
func (p *replicaProber) termLeft() time.Duration {
	return p.term.Left(p.cfg.replicaTerm(), p.cfg.Clock.Now())
}

// expiredUnnoticed returns whether the term is over although no probe has found it running out.
// That happens when our machine is suspended, which nextAt, on the monotonic clock, does not show.
func (p *replicaProber) expiredUnnoticed() bool { return !p.acks.overdue && p.termLeft() <= 0 }

// awaitsAcks returns whether an acknowledgement is overdue, but healthy replicas may not have sent
// it yet. Until then it is too early to give up on the master.
func (p *replicaProber) awaitsAcks() bool {
	return p.acks.overdue && p.cfg.Clock.Mono() < p.acksDue()
}

// acksDue returns until when an overdue acknowledgement is awaited. A replica that has just copied
// the data gets the stream only after its first acknowledgement, so it may take two.
func (p *replicaProber) acksDue() clock.Mono {
	return p.acks.since.Add(2*ackEvery + p.cfg.BaseTimeout)
}

// fault returns why the master's answers do not count now; nil if they do.
func (p *replicaProber) fault() error {
	switch {
	case p.failback:
		return reasonResynced
	case p.termLeft() > 0:
		return nil
	case p.replicas.Garbled:
		return reason.Text("its INFO does not show the offset and lag of its replicas, so it may be an old master: connect to the server itself, not to a proxy")
	case len(p.replicas.Online) == 0 && p.followedRun != "":
		return p.desertedError()
	case len(p.replicas.Online) == 0:
		return reason.Text("min-replicas-to-write is set, but no replica is online (NOREPLICAS): one may have been promoted; check the replicas")
	}
	return reason.Text("its replicas have acknowledged no recent write: one may have been promoted; check the replicas")
}

// takeFailback returns true, once, if the master may have had a successor: no pool has seen its
// replicas follow for a term, and all were denied a partial resynchronisation since the counts that
// the server stores. Until this call, fault gives that as the reason why the master's answers do
// not count.
func (p *replicaProber) takeFailback() (suspected bool) {
	suspected, p.failback = p.failback, false
	return suspected
}

// storeResyncs returns the command that stores the pending counts of resynchronisations on the
// server. They are no longer pending afterwards.
func (p *replicaProber) storeResyncs() redis.Cmder {
	store := p.resyncs.Write(p.stateKey())
	p.resyncs = nil
	return store
}

// countRedial notes that the node looks for another master because the term is over. It returns
// whether it may do so at once.
func (p *replicaProber) countRedial() (atOnce bool) {
	p.redials++
	return p.redials <= quickRedials
}

// probeUntilAcked probes until the replicas have acknowledged, or have had their time, or the
// connection breaks. It sleeps in between, and so is for an operator's connection, not for a node's
// goroutine.
func (p *replicaProber) probeUntilAcked(c Exchanger) {
	for p.probe(c) && p.awaitsAcks() {
		time.Sleep(shortestProbePause)
	}
}

// probe sends a new probe, renews the term by those that the replicas have acknowledged so far, and
// plans the next one. It returns false if the connection broke.
func (p *replicaProber) probe(c Exchanger) bool {
	ctx, began := context.Background(), p.cfg.Clock.Now()
	if began.Mono > p.nextAt.Add(p.cfg.replicaTerm()/2) {
		// Nobody has looked for long: the replicas get their time again.
		p.acks.overdue, p.acks.sentWait = false, false
	}

	// 1. Read the offset, and write. If the term is running out, WAIT asks the replicas to
	// acknowledge at once, and a second INFO shows the result. Only their offsets are evidence, not
	// the reply to WAIT.
	stored := protocol.ReadResyncs(p.stateKey()) // first, so that it is not newer than INFO
	before, write := p.readInfo(), p.probeWrite()
	cmds, after, blocks := []redis.Cmder{stored, before, write}, before, time.Duration(0)
	var wait *redis.Cmd
	if !p.acks.sentWait && p.noWait == nil && len(p.replicas.Online) > 0 && (p.acks.overdue || p.termLeft() <= 0) {
		limit := max(time.Millisecond, p.cfg.BaseTimeout/4)
		wait, after = redis.NewCmd(ctx, "wait", p.replicas.Needed(), limit.Milliseconds()), p.readInfo()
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
		// The server forbids PUBLISH, or lacks it. Try again with the other kind of write.
		p.noPublish, p.acks.sentWait = true, false
		return p.probe(c)
	}

	// 2. Remember this probe, and see which ones the replicas have acknowledged.
	if offset := serverinfo.ParseReplication(before.Val()).Replicas.Offset; offset != serverinfo.Unreadable {
		p.probes = append(p.probes[:min(len(p.probes), maxProbes-1)], serverinfo.ReplicaProbe{Began: began, Offset: offset})
	}
	s, unbroken := serverinfo.ParseReplication(after.Val()), p.termLeft() > 0
	p.replicas = s.Replicas
	p.term.Renew(p.replicas.Witnesses(p.probes), p.replicas.Needed())
	if p.followedRun != "" {
		p.inheritTerm(protocol.ParseResyncs(stored), began, now.Val())
	}
	left := p.term.Left(p.cfg.replicaTerm(), began)
	p.probes = slices.DeleteFunc(p.probes, func(old serverinfo.ReplicaProbe) bool {
		// A probe is dropped if its acknowledgement would add nothing.
		return p.cfg.replicaTerm()-clock.Elapsed(old.Began, began) <= left
	})

	// 3. Find out what the server should store. With min-replicas-to-write, also check that replicas
	// which follow the master have not followed another one in between.
	switch p.resyncs = nil; {
	case p.followedRun != "":
		p.resyncs = p.nextRecord(protocol.ParseResyncs(stored), now.Val())
	case p.termLeft() > 0:
		p.judgeResyncs(s.Resyncs, protocol.ParseResyncs(stored), now.Val(), unbroken)
	}

	p.planNext(began)
	return true
}

// judgeResyncs suspects a fail-back if all replicas were denied a partial resynchronisation since
// the stored counts, and notes the new counts to store. r has the present counts, now is the
// server's time, and unbroken says that our term had not run out before this probe.
//
// A replica that restarts from an old snapshot, or that gets REPLICAOF after its start, is denied
// like one that was promoted. But if the replicas were away for less than a term, no successor has
// ended its restart delay. A pool with an unbroken term knows that. A new pool could not, and would
// take the vote from the running ones. So each pool stores when the replicas last followed, and
// that counts like our own term.
func (p *replicaProber) judgeResyncs(r protocol.Resyncs, stored protocol.StoredResyncs, now time.Time, unbroken bool) {
	away := now.Sub(r.Followed(stored))
	brief := unbroken || 0 <= away && away < p.cfg.replicaTerm()
	p.failback = p.failback || !brief && r.DeniedSince(stored) >= max(1, p.replicas.Present(p.cfg.replicaTerm()))
	p.resyncs = r.Update(stored, now, p.cfg.replicaTerm()-p.termLeft())
}

// planNext sets when the next probe is due, after one that began at the given time. While plenty is
// left of the term, probes come at their regular pace. Otherwise they come in quick succession
// until acksDue, and then twice a second.
func (p *replicaProber) planNext(began clock.Instant) {
	now, every := p.cfg.Clock.Mono(), min(p.cfg.replicaTerm()/probesPerTerm, longestProbePause)
	if p.followedRun != "" {
		every /= 2
	}
	switch ample := p.termLeft() >= 2*every; {
	case ample: // enough for two regular probes
		p.acks.overdue, p.acks.sentWait, p.nextAt = false, false, began.Mono.Add(every)
		p.redials = 0
	case len(p.replicas.Online) == 0, p.replicas.Good == 0: // there is nobody to wait for
		p.acks.overdue, p.acks.sentWait, p.nextAt = false, false, now.Add(ackEvery/2)
	case !p.acks.overdue: // the term has just been found running out
		p.acks.overdue, p.acks.since, p.nextAt = true, now, now.Add(shortestProbePause)
	case p.awaitsAcks():
		p.nextAt = now.Add(shortestProbePause)
	default:
		p.nextAt = now.Add(ackEvery / 2)
	}
}

// readInfo returns the INFO of a probe. Only judgeResyncs needs more than one section.
func (p *replicaProber) readInfo() *redis.StringCmd {
	if p.followedRun != "" {
		return redis.NewStringCmd(context.Background(), "info", "replication")
	}
	return redis.NewStringCmd(context.Background(), "info")
}

// probeWrite returns a command that adds to the replication stream. PUBLISH stores nothing, and
// works on a server whose memory is full. But locks must work without that permission, and a
// cluster does not replicate messages. Then it writes an empty field of the state hash.
func (p *replicaProber) probeWrite() *redis.Cmd {
	if p.noPublish || p.cfg.Slot(p.node).InCluster() {
		return redis.NewCmd(context.Background(), "hset", p.stateKey(), protocol.ProbeField, "")
	}
	return redis.NewCmd(context.Background(), "publish", p.cfg.Keys.Channel("probe"), "")
}

// stateKey returns the key of the hash that has the node's marker and its counts of
// resynchronisations.
func (p *replicaProber) stateKey() string { return p.cfg.KeysOf(p.node).State() }
