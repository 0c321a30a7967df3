// Package replicalease keeps the evidence that a master with min-replicas-to-write was not replaced more than a term ago.
//
// The master itself cannot tell. After a freeze it reads acknowledgements that have waited in its sockets, shows no lag, and accepts writes
// for another min-replicas-max-lag. So we send heartbeats: we read our clock, then the master's replication offset, and then we write. A
// replica that acknowledges a higher offset still followed this master after that reading, and so is a witness.
package replicalease

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
	"github.com/redlock/redlock/internal/witness"
)

const (
	ackEvery          = time.Second // replicas acknowledge this often, unless WAIT asks them
	heartbeatsPerTerm = 5
	maxHeartbeats     = 64
	longestPause      = 10 * time.Second      // between heartbeats, however long the term is
	shortestPause     = 50 * time.Millisecond // between heartbeats while acquires wait for an acknowledgement
	quickRedials      = 12                    // a failover is most often over within so many; further ones come once a second

	// waitSlack is how late an idle server notices that WAIT has timed out, with the default hz of 10.
	waitSlack = 100 * time.Millisecond
)

// Resynced is the fault of a master that may have had a successor, see Lease.TakeFailback.
const Resynced = reason.Text("all its replicas were denied a partial resync, so one may have been the master meanwhile: it waits as after a " +
	"failover. If they only restarted: keep two replicas, restart one at a time, and run redlock ready after each")

// Config describes the node whose master holds a Lease.
type Config struct {
	Term    time.Duration // for how long an acknowledged heartbeat counts
	Timeout time.Duration // the node timeout
	Clock   clock.Clock
	Keys    protocol.Keyspace // without the slot's tag
	Slot    protocol.Slot
}

// Conn is a connection to the master.
type Conn interface {
	// ExchangeBlocking sends commands in one pipeline, and gives the server so much longer than a node timeout. It returns false if the
	// connection broke.
	ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool
}

// Lease says for how long a master's answers count. It is for one goroutine.
//
// It belongs to a run, not to a connection: a connection may outlive a freeze, and a new one need not wait for a new heartbeat.
type Lease struct {
	cfg Config

	heartbeats []serverinfo.Heartbeat // those that could still renew the lease; the oldest first
	witnessed  witness.Lease
	replicas   serverinfo.Replicas // as last seen

	failback bool                   // see TakeFailback
	resyncs  protocol.StoredResyncs // see Resyncs

	nextAt    clock.Mono // when the next heartbeat is due
	overdue   bool       // the last heartbeat found little left of the lease, or nothing
	overdueAt clock.Mono // since when
	sentWait  bool       // WAIT was sent since then
	redials   int        // for lack of a lease, since it was last ample

	noPublish bool  // the server refuses PUBLISH
	noWait    error // advice, if it refuses WAIT
}

// New returns the lease of a master that no replica has confirmed yet.
func New(cfg Config) Lease { return Lease{cfg: cfg} }

// Reset forgets all evidence, as for another run.
func (l *Lease) Reset() { *l = New(l.cfg) }

// SetReplicas takes what an inspection has shown. That renews nothing.
func (l *Lease) SetReplicas(r serverinfo.Replicas) { l.replicas = r }

// Replicas returns the replicas as last seen.
func (l *Lease) Replicas() serverinfo.Replicas { return l.replicas }

// NextAt returns when to call Renew.
func (l *Lease) NextAt() clock.Mono { return l.nextAt }

// HasLapsed returns whether the lease is over, and no acknowledgement is overdue. That happens in a suspend, which NextAt does not show.
func (l *Lease) HasLapsed() bool { return !l.overdue && l.Left() <= 0 }

// Advice returns what an operator should change; nil if nothing.
func (l *Lease) Advice() error { return l.noWait }

// TakeFailback returns, once, that the master may have had a successor: no pool has seen its replicas follow for a term, and all were denied
// a partial resynchronisation since the counts that the server stores. Until the caller has taken that, it is the lease's Fault.
func (l *Lease) TakeFailback() (suspected bool) {
	suspected, l.failback = l.failback, false
	return suspected
}

// Resyncs returns the fields that the server should store; nil if it has them, or the lease is over.
func (l *Lease) Resyncs() protocol.StoredResyncs { return l.resyncs }

// StoreResyncs returns the command that stores Resyncs, which is nil afterwards.
func (l *Lease) StoreResyncs() redis.Cmder {
	store := l.resyncs.Write(l.stateKey())
	l.resyncs = nil
	return store
}

// CountRedial notes that the node looks for another master for lack of a lease. It returns whether it may do so at once.
func (l *Lease) CountRedial() (atOnce bool) {
	l.redials++
	return l.redials <= quickRedials
}

// Await renews the lease until the replicas have acknowledged a heartbeat, or have had their time, or the connection breaks.
func (l *Lease) Await(c Conn) {
	for l.Renew(c) && l.IsAwaited() {
		time.Sleep(shortestPause)
	}
}

// Left returns for how long the master's answers still count.
func (l *Lease) Left() time.Duration {
	return l.witnessed.Left(l.cfg.Term, l.cfg.Clock.Now())
}

// IsAwaited returns whether an acknowledgement is overdue, but healthy replicas may not have sent it yet. One that has just copied the data
// gets the stream only after its first acknowledgement, so it may take two.
func (l *Lease) IsAwaited() bool {
	return l.overdue && l.cfg.Clock.Mono() < l.AcksDue()
}

// AcksDue returns until when the lease IsAwaited.
func (l *Lease) AcksDue() clock.Mono {
	return l.overdueAt.Add(2*ackEvery + l.cfg.Timeout)
}

// Fault returns why the master's answers do not count now; nil if they do.
func (l *Lease) Fault() error {
	switch {
	case l.failback:
		return Resynced
	case l.Left() > 0:
		return nil
	case l.replicas.Garbled:
		return reason.Text("its INFO does not show the offset and lag of its replicas, so it may be an old master: connect to the server itself, not to a proxy")
	case len(l.replicas.Online) == 0:
		return reason.Text("min-replicas-to-write is set, but no replica is online (NOREPLICAS): one may have been promoted; check the replicas")
	}
	return reason.Text("its replicas have acknowledged no recent write: one may have been promoted; check the replicas")
}

// Renew sends a heartbeat, and looks which ones are acknowledged. It returns false if the connection broke.
func (l *Lease) Renew(c Conn) bool {
	ctx, began := context.Background(), l.cfg.Clock.Now()
	if began.Mono > l.nextAt.Add(l.cfg.Term/2) { // nobody has looked for long: the replicas get their time again
		l.overdue, l.sentWait = false, false
	}

	// 1. Write. If acquires wait for the result, WAIT asks the replicas to acknowledge at once. Only their offsets are evidence.
	stored := protocol.ReadResyncs(l.stateKey()) // first, so that it is not newer than INFO
	before, write := redis.NewStringCmd(ctx, "info"), l.write()
	cmds, after, blocks := []redis.Cmder{stored, before, write}, before, time.Duration(0)
	var wait *redis.Cmd
	if !l.sentWait && l.noWait == nil && len(l.replicas.Online) > 0 && (l.overdue || l.Left() <= 0) {
		limit := max(time.Millisecond, l.cfg.Timeout/4)
		wait, after = redis.NewCmd(ctx, "wait", l.replicas.Needed(), limit.Milliseconds()), redis.NewStringCmd(ctx, "info")
		cmds, blocks, l.sentWait = append(cmds, wait, after), limit+waitSlack, true
	}
	now := redis.NewTimeCmd(ctx, "time") // last, so that it is not older than INFO
	l.nextAt = began.Mono
	if !c.ExchangeBlocking(blocks, append(cmds, now)...) {
		return false
	}
	if wait != nil && reason.IsForbidden(wait.Err()) {
		l.noWait = reason.Text("it refuses WAIT, so a pool's first lock waits up to a second for its replicas: grant its user +wait")
	}
	if !l.noPublish && (reason.IsForbidden(write.Err()) || write.Err() != nil && strings.HasPrefix(write.Err().Error(), "ERR")) {
		l.noPublish, l.sentWait = true, false
		return l.Renew(c)
	}

	// 2. Read the acknowledgements.
	if offset := serverinfo.ParseReplication(before.Val()).Replicas.Offset; offset != serverinfo.Unreadable {
		l.heartbeats = append(l.heartbeats[:min(len(l.heartbeats), maxHeartbeats-1)], serverinfo.Heartbeat{Began: began, Offset: offset})
	}
	s, unbroken := serverinfo.ParseReplication(after.Val()), l.Left() > 0
	l.replicas = s.Replicas
	l.witnessed.Renew(l.replicas.Witnesses(l.heartbeats), l.replicas.Needed())
	left := l.witnessed.Left(l.cfg.Term, began)
	l.heartbeats = slices.DeleteFunc(l.heartbeats, func(h serverinfo.Heartbeat) bool { return l.cfg.Term-clock.Elapsed(h.Began, began) <= left })

	// 3. Look for a fail-back.
	l.resyncs = nil
	if l.Left() > 0 {
		l.accountFor(s.Resyncs, protocol.ParseResyncs(stored), now.Val(), unbroken)
	}

	l.planNext(began)
	return true
}

// accountFor judges the resynchronisations that the server has not stored. now is its time, and unbroken says that our lease has not lapsed.
//
// A replica that restarts from an old snapshot, or that gets REPLICAOF after its start, is denied like one that was promoted. But if the
// replicas were away for less than a term, no successor has ended its wait. A pool with an unbroken lease knows that. A new pool could
// not, and would take the vote from the running ones. So each pool stores when the replicas last followed, and that counts like our own lease.
func (l *Lease) accountFor(r protocol.Resyncs, stored protocol.StoredResyncs, now time.Time, unbroken bool) {
	away := now.Sub(r.Followed(stored))
	brief := unbroken || 0 <= away && away < l.cfg.Term
	l.failback = l.failback || !brief && r.DeniedSince(stored) >= max(1, l.replicas.Present(l.cfg.Term))
	l.resyncs = r.Update(stored, now, l.cfg.Term-l.Left())
}

// planNext sets when the heartbeat after the one that began then is due.
func (l *Lease) planNext(began clock.Instant) {
	now, every := l.cfg.Clock.Mono(), min(l.cfg.Term/heartbeatsPerTerm, longestPause)
	switch ample := l.Left() >= 2*every; {
	case ample:
		l.overdue, l.sentWait, l.nextAt = false, false, began.Mono.Add(every)
		l.redials = 0
	case len(l.replicas.Online) == 0, l.replicas.Good == 0: // there is nobody to wait for
		l.overdue, l.sentWait, l.nextAt = false, false, now.Add(ackEvery/2)
	case !l.overdue:
		l.overdue, l.overdueAt, l.nextAt = true, now, now.Add(shortestPause)
	case l.IsAwaited():
		l.nextAt = now.Add(shortestPause)
	default:
		l.nextAt = now.Add(ackEvery / 2)
	}
}

// write returns a command that adds to the replication stream. PUBLISH stores nothing, and works on a server whose memory is full. But locks
// must work without that permission, and a cluster does not replicate messages.
func (l *Lease) write() *redis.Cmd {
	if l.noPublish || l.cfg.Slot.InCluster() {
		return redis.NewCmd(context.Background(), "hset", l.stateKey(), protocol.ProbeField, "")
	}
	return redis.NewCmd(context.Background(), "publish", l.cfg.Keys.Channel("probe"), "")
}

func (l *Lease) stateKey() string { return l.cfg.Slot.Keys(l.cfg.Keys).State() }
