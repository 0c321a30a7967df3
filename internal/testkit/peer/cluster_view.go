package peer

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/resp"
)

// view is what one member believes about its cluster. The functions in this file need that member's
// Mu.
type view struct {
	owners  []*ClusterNode // by index in Cluster.starts; nil: none
	members []acquaintance // by index, itself included
}

type acquaintance struct {
	master       *ClusterNode // nil: it is one
	epoch        int
	pingSent     time.Time // of the unanswered ping; zero: none
	pongReceived time.Time
	failed       bool // a majority of the masters suspects it
}

func (m *ClusterNode) about(other *ClusterNode) *acquaintance { return &m.view.members[other.index] }

func (m *ClusterNode) self() *acquaintance { return m.about(m) }

func (m *ClusterNode) owner(slot int) *ClusterNode { return m.view.owners[m.cluster.rangeOf(slot)] }

func (c *Cluster) rangeOf(slot int) int {
	i, _ := slices.BinarySearch(c.starts, slot+1)
	return i - 1
}

func (m *ClusterNode) suspects(other *ClusterNode) bool {
	sent := m.about(other).pingSent
	return !sent.IsZero() && time.Since(sent) > m.cluster.nodeTimeout
}

// majority returns whether f holds for most of the masters.
func (m *ClusterNode) majority(f func(*ClusterNode) bool) bool {
	lead := 0
	for _, x := range m.cluster.Members {
		switch {
		case !slices.Contains(m.view.owners, x):
		case f(x):
			lead++
		default:
			lead--
		}
	}
	return lead > 0
}

func (m *ClusterNode) isDown() bool {
	uncovered := slices.ContainsFunc(m.view.owners, func(x *ClusterNode) bool { return x == nil || m.about(x).failed })
	return m.down || uncovered && !m.cluster.partial || !m.majority(func(x *ClusterNode) bool { return !m.suspects(x) })
}

type slotRange struct {
	first, last int
	owner       *ClusterNode
}

// ranges returns the longest ranges that have an owner.
func (m *ClusterNode) ranges() (all []slotRange) {
	for i, owner := range m.view.owners {
		r := slotRange{m.cluster.starts[i], Slots - 1, owner}
		if i+1 < len(m.cluster.starts) {
			r.last = m.cluster.starts[i+1] - 1
		}
		switch {
		case owner == nil:
		case i > 0 && m.view.owners[i-1] == owner:
			all[len(all)-1].last = r.last
		default:
			all = append(all, r)
		}
	}
	return all
}

// clusterSlots answers CLUSTER SLOTS.
func (m *ClusterNode) clusterSlots() resp.Value {
	endpoint := func(x *ClusterNode) resp.Value { return array(bulk(x.host), number(6379), bulk(x.ID), array()) }
	var all []resp.Value
	for _, r := range m.ranges() {
		row := []resp.Value{number(r.first), number(r.last), endpoint(r.owner)}
		for _, x := range m.cluster.Members {
			if known := m.about(x); known.master == r.owner && !known.failed {
				row = append(row, endpoint(x))
			}
		}
		all = append(all, array(row...))
	}
	return array(all...)
}

// clusterNodes answers CLUSTER NODES.
func (m *ClusterNode) clusterNodes() resp.Value {
	var text strings.Builder
	ranges := m.ranges()
	for _, x := range m.cluster.Members {
		known := m.about(x)
		master, epoch, link := "-", known.epoch, "connected"
		if known.master != nil {
			master, epoch = known.master.ID, m.about(known.master).epoch
		}
		if !known.pingSent.IsZero() && x.killed {
			link = "disconnected"
		}
		fmt.Fprintf(&text, "%s %s@16379 %s %s %d %d %d %s", x.ID, x.Name, m.flags(x), master, m.millis(known.pingSent), m.millis(known.pongReceived), epoch, link)
		for _, r := range ranges {
			switch {
			case r.owner != x:
			case r.first == r.last:
				text.WriteString(" " + strconv.Itoa(r.first))
			default:
				fmt.Fprintf(&text, " %d-%d", r.first, r.last)
			}
		}
		if x == m {
			text.WriteString(m.openSlots())
		}
		text.WriteString("\n")
	}
	return bulk(text.String())
}

func (m *ClusterNode) flags(x *ClusterNode) string {
	role := "master"
	if m.about(x).master != nil {
		role = "slave"
	}
	switch {
	case x == m:
		return "myself," + role
	case m.about(x).failed:
		return role + ",fail"
	case m.suspects(x):
		return role + ",fail?"
	}
	return role
}

// millis returns a moment by the member's clock; 0 for none.
func (m *ClusterNode) millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return m.now.Add(-time.Since(t)).UnixMilli()
}

func (m *ClusterNode) openSlots() (text string) {
	for _, slot := range slices.Sorted(maps.Keys(m.migrations)) {
		if g := m.migrations[slot]; g.from == m {
			text += fmt.Sprintf(" [%d->-%s]", slot, g.to.ID)
		} else {
			text += fmt.Sprintf(" [%d-<-%s]", slot, g.from.ID)
		}
	}
	return text
}

// describe adds to the fields of INFO.
func (m *ClusterNode) describe(fields map[string]string) {
	fields["cluster_enabled"], fields["redis_mode"] = "1", "cluster"
	if master := m.self().master; master != nil {
		fields["role"], fields["master_host"], fields["master_port"] = "slave", master.host, "6379"
	}
}
