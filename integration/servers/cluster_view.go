package servers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// entry is one line of CLUSTER NODES.
type entry struct {
	id     string
	flags  []string
	master string // its ID; "-" for a master
	epoch  int
	linked bool
	slots  []string // ranges, single slots, and migrations in brackets
}

// Owner returns the master of a slot: of all that a running member names, the one with the highest
// epoch. It may be dead, or nil.
func (c *Cluster) Owner(slot int) (owner *Member) {
	epoch := -1
	for _, m := range c.members {
		view, _ := m.view() // those that are down name nobody
		for _, e := range view {
			if e.owns(slot) && e.epoch > epoch {
				owner, epoch = c.member(e.id), e.epoch
			}
		}
	}
	return owner
}

// Master waits until a slot has an Owner, and returns it.
func (c *Cluster) Master(slot int) *Member {
	c.t.Helper()
	return c.AwaitMaster(slot, nil)
}

// Masters returns the running members that take themselves for masters.
func (c *Cluster) Masters() []*Member { return c.following("-") }

// Replicas returns the running members that take themselves for replicas of m.
func (m *Member) Replicas() []*Member { return m.cluster.following(m.id) }

func (c *Cluster) following(id string) []*Member {
	return slices.DeleteFunc(c.All(), func(m *Member) bool {
		view, _ := m.view()
		return !slices.ContainsFunc(view, func(e entry) bool { return e.id == m.id && e.master == id })
	})
}

// AwaitMaster waits until another member than old owns the slot, and returns it.
func (c *Cluster) AwaitMaster(slot int, old *Member) *Member {
	c.t.Helper()
	var next *Member
	c.await(fmt.Sprint("slot ", slot, " has a new master"), func() error {
		if next = c.Owner(slot); next == nil || next == old {
			return errors.New("no member names one")
		}
		return nil
	})
	return next
}

// AwaitWhole waits until all members run, except retired ones, agree on roles and slots and suspect
// nobody, and all replicas have their data.
func (c *Cluster) AwaitWhole() {
	c.t.Helper()
	c.await("the cluster is whole", func() error {
		var first string
		for i, m := range slices.DeleteFunc(c.All(), func(m *Member) bool { return m.retired.Load() }) {
			layout, err := m.layout()
			if i == 0 {
				first = layout
			}
			if err == nil && layout != first {
				err = fmt.Errorf("it sees\n%s\nand the first member sees\n%s", layout, first)
			}
			if err == nil {
				err = m.serving()
			}
			if err != nil {
				return fmt.Errorf("%s: %w", m.Addr(), err)
			}
		}
		if n := len(c.Masters()); n != c.spec.Shards {
			return fmt.Errorf("there are %d masters", n)
		}
		return nil
	})
}

// layout returns the roles and slots as m sees them, or an error if it sees anything amiss.
func (m *Member) layout() (string, error) {
	view, err := m.view()
	var lines []string
	for _, e := range view {
		if other := m.cluster.member(e.id); other != nil && other.retired.Load() && len(e.slots) == 0 {
			continue
		}
		if !e.linked || slices.Contains(e.flags, "fail") || slices.Contains(e.flags, "fail?") {
			return "", fmt.Errorf("it sees %+v", e)
		}
		lines = append(lines, fmt.Sprint(e.id, " ", e.master, " ", e.slots))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n"), err
}

// serving returns nil if m accepts commands and, as a replica, has its master's data.
func (m *Member) serving() error {
	state, err := m.client.ClusterInfo(context.Background()).Result()
	if err != nil || !strings.Contains(state, "cluster_state:ok") {
		return errors.Join(errors.New("its cluster is down"), err)
	}
	info, err := m.Replication()
	if info["master_link_status"] == "down" {
		return errors.New("it has no link to its master")
	}
	return err
}

// introduce makes each member meet those that it does not know, and returns nil if there are none.
// Gossip would take seconds, and a handshake that has timed out is not repeated.
func (c *Cluster) introduce() (unmet error) {
	for _, m := range c.members {
		view, err := m.view()
		if err != nil {
			return err
		}
		for _, other := range c.members {
			if !slices.ContainsFunc(view, func(e entry) bool { return e.id == other.id }) {
				m.do("CLUSTER", "MEET", "127.0.0.1", other.port, other.bus)
				unmet = fmt.Errorf("%s does not know %s", m.Addr(), other.Addr())
			}
		}
	}
	return unmet
}

func (c *Cluster) member(id string) *Member {
	if i := slices.IndexFunc(c.members, func(m *Member) bool { return m.id == id }); i >= 0 {
		return c.members[i]
	}
	return nil
}

// view returns m's CLUSTER NODES. It does not wait for a member that is dead or frozen.
func (m *Member) view() ([]entry, error) {
	m.mu.Lock()
	down := m.dead || m.frozen
	m.mu.Unlock()
	if down {
		return nil, errors.New("it is down")
	}
	text, err := m.client.ClusterNodes(context.Background()).Result()
	var view []entry
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 8 {
			epoch, _ := strconv.Atoi(f[6])
			view = append(view, entry{f[0], strings.Split(f[2], ","), f[3], epoch, f[7] == "connected", f[8:]})
		}
	}
	return view, err
}

func (e entry) owns(slot int) bool {
	return slices.ContainsFunc(e.slots, func(s string) bool {
		var from, to int
		n, _ := fmt.Sscanf(s, "%d-%d", &from, &to)
		return n > 0 && from <= slot && slot <= max(from, to)
	})
}

// await asks until the answer is nil. Each question goes to many servers, so it asks only ten times
// a second, as often as they act.
func (c *Cluster) await(what string, ask func() error) {
	c.t.Helper()
	deadline := time.Now().Add(faultTimeout + 4*cmp.Or(c.spec.NodeTimeout, defaultNodeTimeout))
	for err := ask(); err != nil; err = ask() {
		if time.Now().After(deadline) {
			c.t.Fatalf("servers: waited in vain until %s: %v", what, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
