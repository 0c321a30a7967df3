package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// faultsOnCluster returns the faults of a class on a cluster, given those that it has elsewhere.
func faultsOnCluster(c class, elsewhere []fault) []fault {
	switch c {
	case minority: // the other faults of a shard stop the whole cluster
		return slices.Concat(shardFaults[:2], otherFaults, linkFaults, []fault{simultaneousTries})
	case amnesia:
		return slices.Concat(shardFaults, guardFaults[:1])
	case storm:
		return slices.Concat(shardFaults, otherFaults, linkFaults, machineFaults, operatorFaults, guardFaults[:1])
	}
	return elsewhere
}

// shardFaults befall the shard of a node. They may overlap as far as shard.mayFailOver allows, but
// for the witnessed ones.
var shardFaults = []fault{
	{"cluster: failover", 6, onShard(shard.failOver)},
	{"cluster: flush", 6, onShard(shard.flush)},
	{"cluster: kill", 6, onShard(shard.kill)},
	{"cluster: freeze", 6, onShard(shard.freeze)},
	{"cluster: master cut off", 6, onShard(shard.cutMaster)},
	{"cluster: takeover in a partition", 6, onShard(shard.takeOver)},
	{"cluster: clients cut off", 6, onShard(shard.cutClient)},
	{"cluster: migration", 4, witnessed(onShard(shard.migrate))},
	{"cluster: old master returns", 4, witnessed(onShard(shard.comeBack))},
}

// shard is the members that have a node's slot when a fault begins.
type shard struct {
	*nemesis
	*peer.Cluster
	n               *node
	master, replica *peer.ClusterNode // replica may be nil
}

func (x *nemesis) shardOf(n *node) shard {
	master := x.w.cluster.master(n)
	return shard{x, x.w.cluster.Cluster, n, master, master.Replica()}
}

func onShard(do func(shard) bool) func(*nemesis) bool {
	return func(x *nemesis) bool {
		s := x.shardOf(x.node())
		return !s.n.master().isDown() && do(s)
	}
}

// witnessed is for the faults that leave no trace on the servers. They are safe only if a client
// sees them (docs/safety.md has that limit), so they wait until all others are over.
func witnessed(do func(*nemesis) bool) func(*nemesis) bool {
	return func(x *nemesis) bool {
		if !sleep(x.w.ctx, x.over+x.w.plan.Cluster.settling()-x.w.now()) {
			return false
		}
		x.w.cluster.mustServe()
		return x.w.ctx.Err() == nil && do(x)
	}
}

// lasts returns how long a fault lasts: it may outlast an election and the wait after it.
func (s shard) lasts() time.Duration {
	return between(s.rng, 0, s.w.plan.TTL*pick(s.rng, []time.Duration{2, 12, 12})/3)
}

// stops notes that the whole cluster may be down for d, and until the views agree again.
func (s shard) stops(d time.Duration) {
	d += s.w.plan.Cluster.settling()
	s.lasting = max(s.lasting, d)
	for _, n := range s.w.nodes {
		s.w.check.troubled(n, d)
	}
}

func (s shard) toss() bool { return s.rng.IntN(2) == 0 }

// mayFailOver returns whether the shard may fail over within d, and notes that it does. With
// unaware, its old master may run on for that long without hearing of it. This keeps the assumption
// of docs/cluster.md: a replaced master is stopped, or hears of its successor, before another shard
// fails over.
func (s shard) mayFailOver(d time.Duration, unaware bool) bool {
	c, now := s.w.cluster, s.w.now()
	for _, other := range s.w.nodes {
		if other != s.n && (c.unaware[other] > now || unaware && c.failing[other] > now) {
			return false
		}
	}
	until := now + d + s.w.plan.Cluster.settling()
	if c.failing[s.n] = max(c.failing[s.n], until); unaware {
		c.unaware[s.n] = max(c.unaware[s.n], until)
	}
	return true
}

// mayMissMaster returns whether the shard's master may be silent for d, which causes an election if
// it is long enough.
func (s shard) mayMissMaster(d time.Duration, runsOn bool) bool {
	t := s.w.plan.Cluster
	return d+t.settling() < t.NodeTimeout || s.mayFailOver(d, runsOn)
}

func (s shard) failOver() bool {
	if s.replica == nil || !s.mayFailOver(0, false) || !s.replica.FailOver() {
		return false
	}
	s.logf("%s fails over to %s", s.master.Name, s.replica.Name)
	s.lasting = s.w.plan.Cluster.settling()
	return true
}

func (s shard) flush() bool {
	s.logf("%s flushed", s.master.Name)
	s.master.Flush()
	s.w.cluster.lapse(s.master, s.w.nodes...)
	return true
}

func (s shard) kill() bool {
	d := s.lasts()
	if !s.mayMissMaster(d, false) {
		return false
	}
	s.stops(d)
	s.killFor(s.master, d)
	return true
}

// killFor ends a member's process, and starts it again after d.
func (s shard) killFor(m *peer.ClusterNode, d time.Duration) {
	h, keeping := s.w.cluster.host(m), s.toss()
	s.logf("%s is down for %v, keeping its data: %v", h.name, d, keeping)
	m.Kill()
	h.crash()
	s.w.during(d, func() {
		m.Reboot(keeping)
		s.w.cluster.lapse(m, s.w.nodes...)
		h.open()
	})
}

func (s shard) freeze() bool {
	h, d := s.n.master(), s.lasts()
	if !s.mayMissMaster(d, true) {
		return false
	}
	s.stops(d)
	s.logf("%s frozen for %v", h.name, d)
	s.master.Freeze()
	h.frozen.shut(d)
	s.w.during(d, func() { s.master.Thaw(); h.frozen.open() })
	if s.toss() {
		s.cutMaster()
	}
	return true
}

// cutMaster cuts the master off the bus, with some of the clients. An operator may not wait for the
// election.
func (s shard) cutMaster() bool {
	d := s.lasts()
	if !s.mayMissMaster(d, true) {
		return false
	}
	s.stops(d)
	s.master.Isolate()
	s.logf("%s cut off for %v, taken over: %v", s.master.Name, d, s.toss() && s.replica != nil && s.mayFailOver(d, true) && s.replica.TakeOver())
	s.divide(d, s.master)
	s.w.during(d, s.master.Rejoin)
	return true
}

// takeOver promotes a replica that reaches only some members, and its master only the others.
func (s shard) takeOver() bool {
	side, d := []*peer.ClusterNode{s.replica}, s.lasts()
	if s.replica == nil || !s.mayFailOver(d, true) {
		return false
	}
	s.stops(d)
	for _, m := range s.allBut(s.master, s.replica) {
		if s.rng.IntN(3) == 0 {
			s.logf("%s is on the side of %s", m.Name, s.replica.Name)
			side = append(side, m)
		}
	}
	s.logf("%s takes over from %s, in a partition of %v", s.replica.Name, s.master.Name, d)
	s.replica.Isolate(side...)
	s.master.Partition(side...)
	s.replica.TakeOver()
	s.divide(d, side...)
	s.w.during(d, func() { s.master.Rejoin(); s.replica.Rejoin() })
	return true
}

func (s shard) cutClient() bool {
	d := s.lasts()
	s.stops(d)
	s.block(s.client(), d, pick(s.rng, [][]*peer.ClusterNode{{s.master}, s.allBut(s.master), s.Members})...)
	return true
}

// divide lets each client reach one side of a partition, or both.
func (s shard) divide(d time.Duration, side ...*peer.ClusterNode) {
	for _, c := range s.w.clients {
		s.block(c, d, pick(s.rng, [][]*peer.ClusterNode{side, side, s.allBut(side...), s.allBut(side...), nil})...)
	}
}

// block puts members out of a client's reach for d.
func (s shard) block(c *client, d time.Duration, members ...*peer.ClusterNode) {
	for _, m := range members {
		s.logf("%s does not reach %s for %v", c.name, m.Name, d)
		l := c.links[s.w.cluster.host(m).index]
		l.close(&l.there, d)
		l.close(&l.back, d)
	}
}

func (s shard) allBut(some ...*peer.ClusterNode) []*peer.ClusterNode {
	return slices.DeleteFunc(slices.Clone(s.Members), func(m *peer.ClusterNode) bool { return slices.Contains(some, m) })
}

// migrate moves some of the slot's keys, and then the rest or none. Two clients miss it.
func (s shard) migrate() bool {
	target := s.Master((s.n.slot.Number + peer.Slots/3 + s.rng.IntN(peer.Slots/3)) % peer.Slots)
	if target == nil || target == s.master {
		return false
	}
	ttl, withMarker, finish := s.w.plan.TTL, s.rng.IntN(4) == 0, s.rng.IntN(3) == 0
	d := between(s.rng, time.Second, pick(s.rng, []time.Duration{time.Second, 2 * ttl}))
	s.logf("%s migrates to %s for %v, finished: %v", s.n.name, target.Name, d, finish)
	s.stops(d + ttl/3)
	for _, c := range s.w.clients[:2] {
		s.block(c, d+ttl/3, s.Members...)
	}
	g := s.Migrate(s.n.slot.Number, target)
	g.Move(func(key string) bool {
		return withMarker || !strings.Contains(key, protocol.Reserved) && s.rng.IntN(4) > 0
	})
	witness := s.w.guest()
	witness.keepTrying(d)
	witness.pool.Load().end(0)
	s.w.cluster.lapse(s.master, s.n)
	if finish {
		g.Finish()
	} else {
		g.Abandon()
	}
	return true
}

// comeBack has a master that was replaced in a partition win its slots back. Only a client that has
// followed all of it can know, so the others are kept away until that one has seen the end.
func (s shard) comeBack() bool {
	if s.replica == nil {
		return false
	}
	const toNotice = 10 * time.Second
	d, witness := between(s.rng, 0, 4*s.w.plan.TTL), s.w.guest()
	defer witness.pool.Load().end(0)
	witness.keepTrying(time.Second)
	s.logf("%s is cut off and taken over, and bumps its epoch after %v", s.master.Name, d)
	s.stops(d + toNotice)
	s.master.Isolate()
	s.replica.TakeOver()
	witness.keepTrying(d)
	s.stops(toNotice)
	for _, c := range s.w.clients {
		s.block(c, toNotice, s.Members...)
	}
	s.master.BumpEpoch()
	s.master.Rejoin()
	witness.keepTrying(toNotice)
	return true
}

// keepTrying keeps the client's pool in use for d.
func (c *client) keepTrying(d time.Duration) {
	for began := time.Now(); ; time.Sleep(time.Second) {
		if _ = c.with(always, call{method: byTry, names: []string{c.name}}, func(*hold) {}); time.Since(began) >= d {
			return
		}
	}
}
