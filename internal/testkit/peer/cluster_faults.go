package peer

import (
	"maps"
	"slices"
	"time"
)

// Partition cuts the bus and replication between m and the others, in both directions. Clients
// still reach them; see Site.
func (m *ClusterNode) Partition(others ...*ClusterNode) {
	m.cluster.change(func() {
		for _, other := range others {
			if other != m {
				m.cutFrom[other.index], other.cutFrom[m.index] = true, true
			}
		}
	})
}

// Isolate is Partition from all members but some.
func (m *ClusterNode) Isolate(except ...*ClusterNode) {
	m.Partition(slices.DeleteFunc(slices.Clone(m.cluster.Members), func(x *ClusterNode) bool { return slices.Contains(except, x) })...)
}

// Rejoin ends the partitions between m and all others.
func (m *ClusterNode) Rejoin() {
	m.cluster.change(func() {
		for _, other := range m.cluster.Members {
			m.cutFrom[other.index], other.cutFrom[m.index] = false, false
		}
	})
}

// Freeze stops the process at the worst moment: it has just pinged all members, and their pongs
// wait in its sockets.
func (m *ClusterNode) Freeze() {
	m.cluster.change(func() {
		if m.runs() {
			m.unread = slices.DeleteFunc(slices.Clone(m.cluster.Members), func(x *ClusterNode) bool { return !m.reaches(x) })
			m.frozen, m.gate = true, make(chan struct{})
		}
	})
}

// Thaw ends a freeze, if there is one. The member takes the old pongs for new ones.
func (m *ClusterNode) Thaw() {
	m.cluster.change(func() {
		if m.frozen {
			for _, other := range m.unread {
				m.readPong(other)
			}
			m.frozen, m.unread = false, nil
			close(m.gate)
		}
	})
}

// Kill ends the process, until Reboot.
func (m *ClusterNode) Kill() {
	m.cluster.change(func() { m.killed = true })
	m.Refuse()
	m.Thaw()
}

// Reboot starts a new process, with the old one's data if keeping is set. It has the old view from
// nodes.conf, and like Redis it dates all pongs to its start.
func (m *ClusterNode) Reboot(keeping bool) {
	m.Kill()
	m.Restart(keeping)
	m.cluster.change(func() {
		m.killed, m.Refusing = false, false
		for _, other := range m.cluster.Members {
			m.about(other).pingSent, m.about(other).pongReceived = time.Time{}, time.Now()
		}
	})
}

// FailOver does CLUSTER FAILOVER: a replica gets its master's last writes, and takes its place. It
// returns false, and does nothing, unless m is a replica that reaches its master and most masters.
func (m *ClusterNode) FailOver() (ok bool) {
	m.cluster.change(func() {
		master := m.self().master
		if ok = master != nil && master.self().master == nil && m.reaches(master) && m.majority(m.reaches); ok {
			m.copyFrom(master)
			m.promote()
		}
	})
	return ok
}

// TakeOver does CLUSTER FAILOVER TAKEOVER: a replica takes its master's slots, with the data that
// it has, and asks nobody. It returns false unless m is a running replica.
func (m *ClusterNode) TakeOver() (ok bool) {
	m.cluster.change(func() {
		if ok = m.self().master != nil && m.runs(); ok {
			m.promote()
		}
	})
	return ok
}

// BumpEpoch does CLUSTER BUMPEPOCH. A master that was replaced, and has yet to hear of it, wins its
// slots back without a promotion.
func (m *ClusterNode) BumpEpoch() { m.cluster.change(m.announce) }

// Migration is the move of one slot to another master. It ends with Finish or Abandon.
type Migration struct {
	slot     int
	from, to *ClusterNode
}

// Migrate marks a slot as migrating on its master, and as importing on another.
func (c *Cluster) Migrate(slot int, to *ClusterNode) (g *Migration) {
	c.change(func() {
		g = &Migration{slot, c.master(slot), to}
		g.from.migrations[slot], to.migrations[slot] = g, g
	})
	return g
}

// Move does MIGRATE for the slot's keys that are chosen.
func (g *Migration) Move(chosen func(key string) bool) {
	g.to.cluster.change(func() { g.move(chosen) })
}

func (g *Migration) move(chosen func(key string) bool) {
	if !g.isOpen() {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(g.from.Keys)) {
		if SlotOf(key) == g.slot && chosen(key) {
			g.to.Keys[key] = g.from.Keys[key]
			delete(g.from.Keys, key)
		}
	}
}

// isOpen returns whether an operator can go on: both ends run, and have kept their roles.
func (g *Migration) isOpen() bool {
	return g.from.migrations[g.slot] == g && g.to.migrations[g.slot] == g && g.from.reaches(g.to) && g.from.owner(g.slot) == g.from
}

// Finish moves the remaining keys, and gives the slot to the target. If a fault is in the way, it
// abandons the migration.
func (g *Migration) Finish() {
	c := g.to.cluster
	c.change(func() {
		defer g.close()
		if !g.isOpen() {
			return
		}
		g.move(func(string) bool { return true })
		c.split(g.slot)
		c.split(g.slot + 1)
		g.to.assign(c.rangeOf(g.slot), g.to)
		g.to.announce()
	})
}

// Abandon does CLUSTER SETSLOT STABLE on both ends. The keys that were moved stay on the target,
// where no client finds them.
func (g *Migration) Abandon() { g.to.cluster.change(g.close) }

func (g *Migration) close() {
	delete(g.from.migrations, g.slot)
	delete(g.to.migrations, g.slot)
}

// split lets a range begin at a slot.
func (c *Cluster) split(slot int) {
	i, found := slices.BinarySearch(c.starts, slot)
	if found || slot == Slots {
		return
	}
	c.starts = slices.Insert(c.starts, i, slot)
	for _, m := range c.Members {
		m.view.owners = slices.Insert(m.view.owners, i, m.view.owners[i-1])
	}
}
