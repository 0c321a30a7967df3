package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/peer"
)

// clusterNemesis draws the faults of a cluster. They befall the shards of the votes, and most of them may overlap.
type clusterNemesis struct {
	*clusterWorld
	r       *rand.Rand
	lasting sync.WaitGroup // faults that have not ended
}

func newClusterNemesis(w *clusterWorld) *clusterNemesis {
	return &clusterNemesis{clusterWorld: w, r: rand.New(rand.NewPCG(w.seed, actorNemesis<<32))}
}

type clusterFault struct {
	name string
	// witnessed is for faults that leave no trace on the servers. They are safe only if a client sees them, so none overlaps with them.
	witnessed bool
	do        func(n *clusterNemesis, slot int, master *peer.ClusterNode)
}

var clusterFaults = []clusterFault{
	{"failover", false, (*clusterNemesis).failOver},
	{"flush", false, func(_ *clusterNemesis, _ int, m *peer.ClusterNode) { m.Flush() }},
	{"kill", false, (*clusterNemesis).kill},
	{"freeze", false, (*clusterNemesis).freeze},
	{"master cut off", false, (*clusterNemesis).cutMaster},
	{"takeover in a partition", false, (*clusterNemesis).takeOver},
	{"clients cut off", false, (*clusterNemesis).cutClients},
	{"migration", true, (*clusterNemesis).migrate},
	{"old master returns", true, (*clusterNemesis).comeBack},
}

// run returns when the time is up, and all faults have ended.
func (n *clusterNemesis) run() {
	defer n.lasting.Wait()
	for n.sleep(n.upTo(30 * time.Second)); n.ctx.Err() == nil; n.sleep(n.upTo(80 * time.Second)) {
		f := pick(n.r, clusterFaults)
		if f.witnessed {
			n.lasting.Wait()
			n.sleep(10 * time.Second) // for the views to agree
			n.requireLock()
		}
		slot := (peer.SlotOf("lock:") + n.r.IntN(n.votes)*peer.Slots/n.votes) % peer.Slots
		if master := n.Master(slot); master != nil && n.ctx.Err() == nil {
			n.logf("  ! cluster: %s; slot %d, master %s", f.name, slot, master.Name)
			n.stats.fault("cluster: " + f.name)
			f.do(n, slot, master)
		}
	}
}

func (n *clusterNemesis) upTo(d time.Duration) time.Duration { return between(n.r, 0, d) }

func (n *clusterNemesis) toss() bool { return n.r.IntN(2) == 0 }

// later calls end after a random time, or when the time is up.
func (n *clusterNemesis) later(what string, end func()) {
	d := n.upTo(pick(n.r, []time.Duration{20 * time.Second, 2 * time.Minute, 2 * time.Minute}))
	n.lasting.Go(func() {
		n.sleep(d)
		n.logf("  ! cluster: %s", what)
		end()
	})
}

func (n *clusterNemesis) failOver(_ int, master *peer.ClusterNode) {
	if replica := master.Replica(); replica != nil {
		replica.FailOver()
	}
}

func (n *clusterNemesis) kill(_ int, master *peer.ClusterNode) {
	keeping := n.toss()
	master.Kill()
	n.later("restart of "+master.Name, func() { master.Reboot(keeping) })
}

func (n *clusterNemesis) freeze(slot int, master *peer.ClusterNode) {
	master.Freeze()
	n.later("thaw of "+master.Name, master.Thaw)
	if n.toss() {
		n.cutMaster(slot, master)
	}
}

// cutMaster cuts a master off the bus, with some of the clients. An operator may not wait for the election.
func (n *clusterNemesis) cutMaster(_ int, master *peer.ClusterNode) {
	replica := master.Replica()
	master.Isolate()
	if replica != nil && n.toss() {
		replica.TakeOver()
	}
	n.divide([]*peer.ClusterNode{master})
	n.later("end of the partition of "+master.Name, func() { master.Rejoin(); n.unite() })
}

// takeOver promotes a replica that reaches only some members, and its master only the others.
func (n *clusterNemesis) takeOver(_ int, master *peer.ClusterNode) {
	replica := master.Replica()
	if replica == nil {
		return
	}
	side := []*peer.ClusterNode{replica}
	for _, m := range n.Members {
		if m != master && n.r.IntN(3) == 0 {
			side = append(side, m)
		}
	}
	replica.Isolate(side...)
	master.Partition(side...)
	replica.TakeOver()
	n.divide(side)
	n.later("end of the partition of "+replica.Name, func() { master.Rejoin(); replica.Rejoin(); n.unite() })
}

func (n *clusterNemesis) cutClients(_ int, master *peer.ClusterNode) {
	pick(n.r, n.sites).Block(pick(n.r, [][]*peer.ClusterNode{{master}, n.allBut(master), n.Members})...)
	n.later("clients reach all", n.unite)
}

// divide lets each client reach one side of a partition, or both.
func (n *clusterNemesis) divide(side []*peer.ClusterNode) {
	for i, site := range n.sites {
		blocked := pick(n.r, [][]*peer.ClusterNode{side, side, n.allBut(side...), n.allBut(side...), nil})
		site.Block(blocked...)
		var names []string
		for _, m := range blocked {
			names = append(names, m.Name)
		}
		n.logf("    c%d does not reach %v", i, names)
	}
}

func (n *clusterNemesis) unite() {
	for _, site := range n.sites {
		site.Block()
	}
}

func (n *clusterNemesis) allBut(some ...*peer.ClusterNode) []*peer.ClusterNode {
	return slices.DeleteFunc(slices.Clone(n.Members), func(m *peer.ClusterNode) bool { return slices.Contains(some, m) })
}

// migrate moves some of a slot's keys, and then the rest or none. Two clients miss it.
func (n *clusterNemesis) migrate(slot int, master *peer.ClusterNode) {
	target := n.Master((slot + peer.Slots/3 + n.r.IntN(peer.Slots/3)) % peer.Slots)
	if target == nil || target == master {
		return
	}
	n.sites[0].Block(n.Members...)
	n.sites[1].Block(n.Members...)
	defer n.lasting.Go(func() { n.sleep(10 * time.Second); n.unite() })
	g := n.Migrate(slot, target)
	withMarker := n.r.IntN(4) == 0
	g.Move(func(key string) bool { return withMarker || !strings.Contains(key, "redlock:") && n.r.IntN(4) > 0 })
	p := n.newPool("witness", n.NewSite())
	witness(p, n.upTo(pick(n.r, []time.Duration{time.Second, time.Minute})))
	_ = p.Close()
	if n.r.IntN(3) == 0 {
		n.logf("  ! cluster: the slot is on %s", target.Name)
		g.Finish()
	} else {
		n.logf("  ! cluster: the migration is abandoned")
		g.Abandon()
	}
}

// comeBack has a master that was replaced in a partition win its slots back. Only a client that has followed all of it can know, so the
// others are kept away until that one has seen the end.
func (n *clusterNemesis) comeBack(_ int, master *peer.ClusterNode) {
	replica := master.Replica()
	if replica == nil {
		return
	}
	p := n.newPool("witness", n.NewSite())
	defer p.Close()
	witness(p, time.Second)
	master.Isolate()
	replica.TakeOver()
	witness(p, n.upTo(2*time.Minute))
	for _, site := range n.sites {
		site.Block(n.Members...)
	}
	n.logf("  ! cluster: %s bumps its epoch and rejoins", master.Name)
	master.BumpEpoch()
	master.Rejoin()
	witness(p, 10*time.Second)
	n.unite()
}

// witness keeps a pool in use for d, and for one try at least.
func witness(p *redlock.Pool, d time.Duration) {
	for began := time.Now(); ; time.Sleep(time.Second) {
		if l, err := p.TryLock(context.Background(), "witness"); err == nil {
			_ = l.Unlock(context.Background())
		}
		if time.Since(began) >= d {
			return
		}
	}
}
