package sim

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

var clusterScenarios = []*scenario{
	{"abandoned-migration", amnesia, oneVote, abandonedMigration},
	{"master-cut-off", amnesia, oneVote, masterCutOff},
	{"partial-takeover", amnesia, oneVote, partialTakeover},
	{"long-work", calm, anyVotes, longWork},
	{"short-wait", calm, anyVotes, shortWait},
	{"dead-former-master", amnesia, partialCoverage, deadFormerMaster},
	{"seed-moves", amnesia, smallerSuccessor, seedMoves},
}

// oneVote is a cluster in which no member ever stops by itself.
func oneVote(p *plan, _ *rand.Rand) {
	p.Nodes, p.Cluster = 1, topology{Shards: 3, Replicas: 1, NodeTimeout: time.Hour, Ping: time.Second}
}

func anyVotes(p *plan, r *rand.Rand) {
	oneVote(p, r)
	p.Nodes = pick(r, []int{1, 3})
}

// partialCoverage is a cluster with three votes that holds elections, and in which most masters go
// on without the rest.
func partialCoverage(p *plan, r *rand.Rand) {
	oneVote(p, r)
	p.Nodes, p.Cluster.Replicas = 3, 2
	p.Cluster.Partial, p.Cluster.NodeTimeout = true, between(r, 2*time.Second, 20*time.Second)
	p.Cluster.Ping = p.Cluster.NodeTimeout / 2
}

func smallerSuccessor(p *plan, r *rand.Rand) {
	anyVotes(p, r)
	p.Cluster.Successor = 1
}

// shard returns the first node's shard, and the other two masters. No check expects the cluster to
// be reachable from then on.
func (s *stage) shard() (_ shard, second, third *peer.ClusterNode) {
	first := s.nemesis.shardOf(s.nodes[0])
	first.stops(s.plan.Time)
	others := first.allBut(first.master)
	return first, others[0], others[1]
}

// abandonedMigration leaves the slot with its marker, and without the keys of a holder that sees
// nothing of it.
func abandonedMigration(s *stage) {
	first, target, _ := s.shard()
	s.hold(s.holder, s.anyKind(), func(*hold) {
		first.block(s.holder, s.plan.TTL, first.Members...)
		g := first.Migrate(first.n.slot.Number, target)
		g.Move(func(key string) bool { return !strings.Contains(key, protocol.Reserved) })
		s.challenge(s.rival)
		g.Abandon()
		s.challenge(s.rival)
	})
	s.visit(s.rival)
}

// masterCutOff leaves a holder alone with a master that is replaced, and goes on. A rival reaches
// all the others.
func masterCutOff(s *stage) {
	first, _, _ := s.shard()
	defer first.master.Rejoin()
	s.hold(s.holder, s.anyKind(), func(*hold) {
		s.pass(time.Second, s.plan.TTL/3)
		first.master.Isolate()
		first.replica.TakeOver()
		first.block(s.holder, 2*s.plan.wait(), first.allBut(first.master)...)
		first.block(s.rival, 2*s.plan.wait(), first.master)
		s.holdWithin(2*s.plan.wait(), s.rival, exclusive(), func(*hold) {})
	})
}

// partialTakeover gives the old master and the new one a witness each. The holder is on one side,
// and a rival on the other.
func partialTakeover(s *stage) {
	first, told, untold := s.shard()
	defer first.master.Rejoin()
	defer first.replica.Rejoin()
	d := 2 * s.plan.wait()
	first.master.Isolate(untold)
	first.replica.Isolate(told)
	first.block(s.holder, 2*d, first.replica, told)
	first.block(s.rival, 2*d, first.master, untold)
	s.hold(s.holder, s.anyKind(), func(*hold) {
		first.replica.TakeOver()
		ctx, cancel := context.WithTimeout(s.ctx, d)
		defer cancel()
		_ = s.rival.with(ctx, exclusive(), func(*hold) {})
	})
}

// deadFormerMaster loses a zone with a server of each shard, while a master that died earlier is
// still listed. Two votes must go on.
func deadFormerMaster(s *stage) {
	first, second, third := s.shard()
	s.visit(s.holder)
	first.killFor(first.master, s.plan.Time)
	s.holder.keepTrying(2*s.plan.Cluster.NodeTimeout + 2*s.plan.wait())
	for _, m := range []*peer.ClusterNode{s.cluster.master(first.n).Replica(), second, third.Replica()} {
		first.killFor(m, s.plan.Time)
	}
	for range 5 {
		s.pass(0, s.plan.Cluster.NodeTimeout/2)
		s.mustRun()
	}
}

// seedMoves points the only seed at an empty cluster with fewer shards, while the old one runs and
// a lock is held there.
func seedMoves(s *stage) {
	s.shard()
	s.cluster.pointSeed(s.clients...)
	s.hold(s.holder, s.anyKind(), func(*hold) {
		s.pass(time.Second, s.plan.TTL)
		s.cluster.moved.Store(true)
		s.cluster.pointSeed(s.clients...)
		ctx, cancel := context.WithTimeout(s.ctx, s.plan.wait()+s.plan.Failover)
		defer cancel()
		_ = s.rival.with(ctx, exclusive(), func(*hold) {})
	})
	s.visit(s.holder)
}

// longWork runs to completion after its caller has hung up, and is renewed several times. Then a
// lease must give its grace: no renewal wakes the watchdog for that by chance.
func longWork(s *stage) {
	ctx, hangUp := context.WithCancel(s.ctx)
	defer hangUp()
	k := call{method: byDo, names: shared[:1], terms: terms{toCompletion: true}}
	if err := s.holder.with(ctx, k, func(h *hold) { hangUp(); s.holder.stay(h, 2*s.plan.TTL) }); err != nil {
		s.holder.refused(k.names[0], 0, err)
	}
	k.terms = terms{lease: s.plan.TTL, grace: between(s.r, s.plan.TTL/4, s.plan.TTL/2)}
	s.hold(s.holder, k, func(h *hold) { s.holder.stay(h, k.lease) })
}

// shortWait asks with a WithMaxWait that is over before the pool has connected: for a free
// resource, and for one that is held.
func shortWait(s *stage) {
	k := exclusive()
	k.maxWait = between(s.r, 1, s.plan.Delay)
	s.hold(s.holder, k, func(*hold) { _ = s.rival.with(s.ctx, k, func(*hold) {}) })
}
