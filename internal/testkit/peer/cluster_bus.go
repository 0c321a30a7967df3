package peer

import (
	"maps"
	"slices"
	"strconv"
	"time"
)

// The functions in this file, but for runBus, need the Mu of all members.

// Tick is how often members ping, judge each other and replicate.
const Tick = 250 * time.Millisecond

// runBus returns after Stop.
func (c *Cluster) runBus() {
	defer close(c.stopped)
	time.Sleep(time.Microsecond) // off the beat of the tests' timers
	ticker := time.NewTicker(Tick)
	defer ticker.Stop()
	for {
		select {
		case <-c.stop:
			return
		case <-ticker.C:
			c.change(c.tick)
		}
	}
}

func (c *Cluster) tick() {
	for _, m := range c.Members {
		if m.runs() {
			m.standForElection()
		}
	}
	for _, m := range c.Members {
		for _, other := range c.Members {
			if m.runs() && other != m {
				m.watch(other)
			}
		}
	}
	c.replicate()
}

func (m *ClusterNode) runs() bool { return !m.frozen && !m.killed }

func (m *ClusterNode) reaches(other *ClusterNode) bool {
	return m.runs() && other.runs() && !m.cutFrom[other.index]
}

// watch pings a member if that is due, and finds out whether it has failed.
func (m *ClusterNode) watch(other *ClusterNode) {
	known := m.about(other)
	if known.pingSent.IsZero() && time.Since(known.pongReceived) < m.cluster.pingEvery {
		return
	}
	if m.reaches(other) {
		other.hear(m)
		m.hear(other)
		m.readPong(other)
		return
	}
	if known.pingSent.IsZero() {
		known.pingSent = time.Now()
	}
	if !known.failed && m.suspects(other) {
		known.failed = m.majority(func(x *ClusterNode) bool { return m.reaches(x) && x.suspects(other) })
	}
}

func (m *ClusterNode) readPong(from *ClusterNode) {
	known := m.about(from)
	known.pingSent, known.pongReceived, known.failed = time.Time{}, time.Now(), false
}

// hear takes in a message. It tells only the sender's own role and slots: no member passes on the
// claim of a third, except to correct an outdated one.
func (m *ClusterNode) hear(sender *ClusterNode) {
	known := m.about(sender)
	known.master, known.epoch = sender.self().master, sender.self().epoch
	for i, owner := range m.view.owners {
		switch claims := sender.view.owners[i] == sender; {
		case owner == sender && known.master != nil:
			m.assign(i, nil)
		case !claims || owner == sender:
		case owner == nil || m.about(owner).epoch < known.epoch:
			m.assign(i, sender)
		default:
			sender.about(owner).master, sender.about(owner).epoch = nil, m.about(owner).epoch
			sender.assign(i, owner)
		}
	}
	if master := m.self().master; master == sender && known.master != nil && known.master != m {
		m.self().master = known.master
	}
}

// assign gives a range of slots another owner. A master deletes the keys that it has lost. A shard
// that has lost all follows the new owner.
func (m *ClusterNode) assign(slots int, owner *ClusterNode) {
	before := m.view.owners[slots]
	m.view.owners[slots] = owner
	m.dropSubscribers(slots)
	if before == m {
		maps.DeleteFunc(m.Keys, func(key string, _ Value) bool { return m.cluster.rangeOf(SlotOf(key)) == slots })
	}
	ours := before == m || before != nil && before == m.self().master
	if ours && owner != nil && owner != m && !slices.Contains(m.view.owners, before) {
		m.self().master = owner
		clear(m.migrations)
	}
}

// standForElection promotes a replica whose master has failed, if most masters agree.
func (m *ClusterNode) standForElection() {
	master := m.self().master
	if master != nil && m.about(master).failed &&
		m.majority(func(x *ClusterNode) bool {
			return m.reaches(x) && x.about(master).failed && slices.Contains(x.view.owners, master)
		}) {
		m.promote()
	}
}

func (m *ClusterNode) promote() {
	old := m.self().master
	m.self().master, m.Promoted = nil, newRun()
	for i, owner := range m.view.owners {
		if owner == old {
			m.assign(i, m)
		}
	}
	m.announce()
}

// announce takes a new config epoch, and tells all members within reach.
func (m *ClusterNode) announce() {
	m.cluster.epoch++
	m.self().epoch = m.cluster.epoch
	for _, other := range m.cluster.Members {
		if other != m && m.reaches(other) {
			other.hear(m)
		}
	}
	m.cluster.replicate()
}

// replicate copies each master's data to the replicas that it reaches. It takes a master long to
// notice that one is gone.
func (c *Cluster) replicate() {
	for _, m := range c.Members {
		connected, served := 0, 0
		for _, r := range c.Members {
			if m.about(r).master == m && !r.killed {
				connected++
			}
			if r.self().master == m && m.reaches(r) {
				served++
				r.copyFrom(m)
			}
		}
		m.Info["connected_slaves"], m.Deserted = strconv.Itoa(connected), served < connected
	}
}

func (m *ClusterNode) copyFrom(master *ClusterNode) {
	clear(m.Keys)
	maps.Copy(m.Keys, master.Keys)
}
