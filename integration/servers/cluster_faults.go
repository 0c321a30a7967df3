package servers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// FailoverMode is the argument of CLUSTER FAILOVER.
type FailoverMode string

// The modes of CLUSTER FAILOVER.
const (
	Orderly  FailoverMode = ""         // the master pauses its clients until the replica catches up
	Force    FailoverMode = "FORCE"    // without the master, by election
	Takeover FailoverMode = "TAKEOVER" // without anybody; works on a replica that is cut off
)

// Failover tells a replica to become the master. It does not wait for that: see
// [Member.Promote].
func (m *Member) Failover(mode FailoverMode) {
	m.t.Helper()
	args := []any{"CLUSTER", "FAILOVER"}
	if mode != Orderly {
		args = append(args, string(mode))
	}
	m.do(args...)
}

// failoverRetry is a little longer than the five seconds after which a replica gives up a failover.
const failoverRetry = 6 * time.Second

// Promote makes a replica the master of its shard, which has the slot, and returns once it is.
//
// One order may not be enough, because a replica holds no election within four node timeouts of its
// last one. At first it counts the old votes, takes the slot with an outdated epoch, and loses it
// again. Later it only waits.
func (m *Member) Promote(slot int, mode FailoverMode) {
	m.t.Helper()
	var ordered time.Time
	m.cluster.await(fmt.Sprint(m.Addr(), " has taken over slot ", slot), func() error {
		if m.cluster.Owner(slot) == m {
			return nil
		}
		if time.Since(ordered) > failoverRetry {
			m.Failover(mode)
			ordered = time.Now()
		}
		return errors.New("another member owns it")
	})
}

// Retire kills the member for good. Nobody sends CLUSTER FORGET, so it stays in CLUSTER NODES. The
// cluster is whole again once it has no slots.
func (m *Member) Retire() {
	m.t.Helper()
	m.retired.Store(true)
	m.Kill()
}

// Flush deletes all keys of a master.
func (m *Member) Flush() {
	m.t.Helper()
	m.do("FLUSHALL")
}

// CutOff silently drops the bus and replication traffic between this member and all others. Clients
// still reach it. It needs Cuts.
func (m *Member) CutOff() { m.board().cut(m.source, fromMembers) }

// CutOffClients silently drops the traffic between this member and clients. Other members still
// reach it. It needs Cuts.
func (m *Member) CutOffClients() { m.board().cut(m.source, fromClients) }

// Rejoin ends all cuts of this member. Connections that have lost bytes are closed.
func (m *Member) Rejoin() { m.board().heal(m.source) }

func (m *Member) board() *switchboard {
	if m.cluster.cuts == nil {
		m.t.Fatalf("servers: %s cannot be cut off; start the cluster with Cuts", m.Addr())
	}
	return m.cluster.cuts
}

// Migration is a slot on its way to another master, key by key.
type Migration struct {
	slot     int
	from, to *Member
}

// Reshard moves a slot with its keys to another master, as redis-cli does.
func (c *Cluster) Reshard(slot int, to *Member) {
	c.t.Helper()
	c.BeginMigration(slot, to).Finish()
}

// BeginMigration marks a slot as importing and migrating. It moves no key.
func (c *Cluster) BeginMigration(slot int, to *Member) *Migration {
	c.t.Helper()
	g := &Migration{slot: slot, from: c.Master(slot), to: to}
	to.do("CLUSTER", "SETSLOT", slot, "IMPORTING", g.from.id)
	g.from.do("CLUSTER", "SETSLOT", slot, "MIGRATING", to.id)
	return g
}

// Keys returns the keys that are still on the source.
func (g *Migration) Keys() []string {
	g.from.t.Helper()
	var keys []string
	for _, key := range g.from.do("CLUSTER", "GETKEYSINSLOT", g.slot, 1<<20).([]any) {
		keys = append(keys, key.(string))
	}
	return keys
}

// Move moves keys to the target.
func (g *Migration) Move(keys ...string) {
	g.from.t.Helper()
	if len(keys) == 0 {
		return
	}
	args := []any{"MIGRATE", "127.0.0.1", g.to.port, "", 0, 10000, "REPLACE"}
	if password := g.to.cfg.password; password != "" {
		args = append(args, "AUTH", password)
	}
	args = append(args, "KEYS")
	for _, key := range keys {
		args = append(args, key)
	}
	g.from.do(args...)
}

// Finish moves the remaining keys and gives the slot to the target.
func (g *Migration) Finish() {
	g.from.t.Helper()
	g.Move(g.Keys()...) // the source creates no key while it migrates
	g.to.do("CLUSTER", "SETSLOT", g.slot, "NODE", g.to.id)
	g.from.do("CLUSTER", "SETSLOT", g.slot, "NODE", g.to.id)
}

// Abandon leaves the slot with the source. Keys that were moved stay on the target, out of reach.
//
// On Valkey 9 they are deleted instead. With them, the target would crash in a later atomic
// migration, or after a TAKEOVER by its replica.
func (g *Migration) Abandon() {
	g.from.t.Helper()
	g.from.do("CLUSTER", "SETSLOT", g.slot, "STABLE")
	if g.to.has("cluster|migrateslots") {
		g.to.dropImported(g.slot)
	}
	g.to.do("CLUSTER", "SETSLOT", g.slot, "STABLE")
}

// CanMigrateAtomically returns whether the servers have atomic slot migration: Valkey from 9.0,
// Redis from 8.4.
func (c *Cluster) CanMigrateAtomically() bool {
	return c.members[0].has("cluster|migrateslots") || c.members[0].has("cluster|migration")
}

// MigrateAtomically moves a slot to another master by atomic slot migration, and returns once that
// master owns it.
func (c *Cluster) MigrateAtomically(slot int, to *Member) {
	c.t.Helper()
	from := c.Master(slot)
	if from.has("cluster|migrateslots") {
		from.do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", to.id)
	} else {
		to.do("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
	}
	c.AwaitMaster(slot, from)
}

// dropImported deletes the keys of a slot that m is importing.
func (m *Member) dropImported(slot int) {
	m.t.Helper()
	pipe := m.client.Pipeline()
	for _, key := range m.do("CLUSTER", "GETKEYSINSLOT", slot, 1<<20).([]any) {
		pipe.Do(context.Background(), "ASKING")
		pipe.Do(context.Background(), "DEL", key)
	}
	if _, err := pipe.Exec(context.Background()); err != nil {
		m.t.Fatalf("servers: deleting the keys of slot %d on %s: %v", slot, m.Addr(), err)
	}
}

func (m *Member) has(command string) bool {
	m.t.Helper()
	names, err := m.client.CommandList(context.Background(), nil).Result()
	if err != nil {
		m.t.Fatalf("servers: the commands of %s: %v", m.Addr(), err)
	}
	return slices.Contains(names, command)
}
