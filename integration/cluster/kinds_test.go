package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// kind is a kind of fault. play inflicts and repairs it.
type kind struct {
	name    string
	play    func(f *fault)
	several bool // it hits more than one shard, so three votes do not mask it
	atomic  bool // it needs atomic slot migration
}

// kinds are roughly in the order of their duration, so that clusters that take turns end together.
var kinds = []kind{
	{name: "master killed", play: func(f *fault) {
		f.master.Kill()
		f.awaitPromotion()
		f.master.Restart()
	}},
	{name: "master frozen", play: func(f *fault) {
		f.master.Freeze()
		f.awaitPromotion()
		f.master.Thaw()
	}},
	{name: "master cut off from the bus", play: func(f *fault) {
		f.master.CutOff()
		f.awaitPromotion()
		f.master.Rejoin()
	}},
	{name: "master cut off from all", play: func(f *fault) {
		f.master.CutOff()
		f.master.CutOffClients()
		f.awaitPromotion()
		f.master.Rejoin()
	}},
	{name: "TAKEOVER, replica cut off", play: func(f *fault) {
		// Other masters may take it for failed until two node timeouts after it was flagged. Full coverage would stop them, too.
		f.configure("cluster-require-full-coverage", "no", f.All()...)
		rejoin := f.cutOffUnaware(f.replica)
		f.replica.Failover(servers.Takeover)
		f.linger()
		rejoin()
		f.AwaitWhole()
		f.configure("cluster-require-full-coverage", "yes", f.All()...)
	}},
	{name: "migration abandoned", play: func(f *fault) { f.abandon(func(key string) bool { return !strings.Contains(key, "redlock:") }) }},
	{name: "migration abandoned at random", play: func(f *fault) { f.abandon(func(string) bool { return f.random.IntN(2) == 0 }) }},
	{name: "slot resharded and back", play: func(f *fault) { f.moveAndBack(f.Reshard) }},
	{name: "TAKEOVER, master cut off", play: func(f *fault) {
		defer f.cutOffUnaware(f.master)()
		f.replica.Failover(servers.Takeover)
		time.Sleep(f.wait() + f.ttl/2) // until both masters would grant locks
	}},
	{name: "master restarted empty", play: func(f *fault) { f.master.Restart() }},
	{name: "FAILOVER", play: func(f *fault) { f.failOver(servers.Orderly) }},
	{name: "FAILOVER FORCE", play: func(f *fault) { f.failOver(servers.Force) }},
	{name: "TAKEOVER", play: func(f *fault) { f.failOver(servers.Takeover) }},
	{name: "master flushed", play: func(f *fault) { f.master.Flush() }},
	{name: "all masters flushed", several: true, play: func(f *fault) {
		for _, m := range f.Masters() {
			m.Flush()
		}
	}},
	{name: "TAKEOVER of all shards", several: true, play: func(f *fault) {
		for _, m := range f.Masters() {
			m.Replicas()[0].Failover(servers.Takeover)
		}
	}},
	{name: "master cut off from clients", play: func(f *fault) {
		f.master.CutOffClients()
		time.Sleep(f.ttl)
		f.master.Rejoin()
	}},
	{name: "replica killed", play: func(f *fault) {
		f.replica.Kill()
		time.Sleep(2 * f.nodeTimeout)
		f.replica.Restart()
	}},
	{name: "slot migrated atomically and back", atomic: true, play: func(f *fault) { f.moveAndBack(f.MigrateAtomically) }},
}

// fault is one fault of the shard that has a slot of every keyspace.
type fault struct {
	*scene
	master, replica *servers.Member
	other           *servers.Member // the master of another shard
}

func (s *scene) newFault() *fault {
	master := s.Master(s.keyspaces[0].slot)
	others := slices.DeleteFunc(s.Masters(), func(m *servers.Member) bool { return m == master })
	return &fault{s, master, master.Replicas()[0], others[s.random.IntN(len(others))]}
}

// linger lets a fault last for a random time.
func (f *fault) linger() { time.Sleep(time.Duration(f.random.Int64N(int64(f.longest)))) }

func (f *fault) awaitPromotion() {
	f.AwaitMaster(f.keyspaces[0].slot, f.master)
	f.linger()
}

// cutOffUnaware cuts a member off from the bus, and keeps it from noticing: it serves clients until rejoin.
func (f *fault) cutOffUnaware(m *servers.Member) (rejoin func()) {
	f.configure("cluster-node-timeout", time.Hour.Milliseconds(), m)
	m.CutOff()
	return func() {
		f.configure("cluster-node-timeout", f.nodeTimeout.Milliseconds(), m)
		m.Rejoin()
	}
}

func (f *fault) configure(setting string, value any, members ...*servers.Member) {
	for _, m := range members {
		require.NoError(f.t, m.Client().ConfigSet(f.t.Context(), setting, fmt.Sprint(value)).Err())
	}
}

func (f *fault) failOver(mode servers.FailoverMode) {
	f.replica.Failover(mode)
	f.AwaitMaster(f.keyspaces[0].slot, f.master)
}

// moveAndBack leaves the three votes on three masters again.
func (f *fault) moveAndBack(move func(slot int, to *servers.Member)) {
	for _, k := range f.keyspaces {
		move(k.slot, f.other)
	}
	f.AwaitWhole()
	f.linger()
	for _, k := range f.keyspaces {
		move(k.slot, f.master)
	}
}

// abandon moves some keys, and leaves the slots where they were. A migration that no client sees is a known limit, so it waits for one.
func (f *fault) abandon(moves func(key string) bool) {
	var migrations []*servers.Migration
	for _, k := range f.keyspaces {
		g := f.BeginMigration(k.slot, f.other)
		g.Move(slices.DeleteFunc(g.Keys(), func(key string) bool { return !moves(key) })...)
		migrations = append(migrations, g)
	}
	for _, k := range f.keyspaces {
		assert.Eventually(timing.Sensitive(f.t), func() bool { return voting(k.taker.pool) < k.votes }, 5*time.Second, tick, "a migrating slot votes")
	}
	f.linger()
	for _, g := range migrations {
		g.Abandon()
	}
}
