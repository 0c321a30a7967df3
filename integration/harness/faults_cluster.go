package harness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// ClusterFaults are the faults of a [Cluster]. Each hits the shard of one vote, unless its scope is
// a majority: then it hits all.
var ClusterFaults = []*Fault{
	lasting("master killed", func(s *shard) func() {
		s.master.Kill()
		s.awaitSuccessor()
		return s.master.Restart
	}),
	lasting("master frozen", func(s *shard) func() {
		s.master.Freeze()
		s.awaitSuccessor()
		return s.master.Thaw
	}),
	lasting("master cut off from the bus", func(s *shard) func() {
		s.master.CutOff()
		s.awaitSuccessor()
		return s.master.Rejoin
	}),
	lasting("master cut off from all", func(s *shard) func() {
		s.master.CutOff()
		s.master.CutOffClients()
		s.awaitSuccessor()
		return s.master.Rejoin
	}),
	lasting("TAKEOVER, replica cut off", (*shard).takeOverUnseen),
	lasting("migration abandoned", func(s *shard) func() {
		return s.migrate(func(key string) bool { return !strings.Contains(key, protocol.Reserved) })
	}),
	lasting("migration abandoned at random", func(s *shard) func() {
		return s.migrate(func(string) bool { return s.random.IntN(2) == 0 })
	}),
	lasting("slot resharded and back", func(s *shard) func() { return s.move(s.cluster.Reshard) }),
	lasting("slot migrated atomically and back", func(s *shard) func() { return s.move(s.cluster.MigrateAtomically) }).
		needing(func(n Node) bool { return n.(*slotNode).cluster.CanMigrateAtomically() }),

	selfHealing("TAKEOVER, master cut off", func(s *shard) {
		defer s.cutOffUnaware(s.master)()
		s.replica.Failover(servers.Takeover)
		time.Sleep(s.Wait() + s.TTL/2) // until both masters would grant locks
	}),
	selfHealing("master restarted empty", func(s *shard) { s.master.Restart() }),
	selfHealing("FAILOVER", func(s *shard) { s.failOver(servers.Orderly) }),
	selfHealing("FAILOVER FORCE", func(s *shard) { s.failOver(servers.Force) }),
	selfHealing("TAKEOVER", func(s *shard) { s.failOver(servers.Takeover) }),
	selfHealing("master flushed", func(s *shard) { s.master.Flush() }),
	selfHealing("master cut off from clients", func(s *shard) {
		s.master.CutOffClients()
		time.Sleep(s.TTL)
		s.master.Rejoin()
	}),
	selfHealing("replica killed", func(s *shard) {
		s.replica.Kill()
		time.Sleep(2 * s.downAfter)
		s.replica.Restart()
	}),

	onAllShards("all masters flushed", (*servers.Member).Flush),
	onAllShards("TAKEOVER of all shards", func(master *servers.Member) { master.Replicas()[0].Failover(servers.Takeover) }),
}

// shard is the target of one fault.
type shard struct {
	*World
	*slotNode
	master, replica *servers.Member
	other           *servers.Member // the master of another shard
	random          *rand.Rand
}

// lasting returns a fault that stays in place for as long as its step says.
func lasting(name string, inject func(*shard) (heal func())) *Fault {
	return &Fault{Name: name, Effect: failsOver, Max: while, Inject: func(w *World, step Step) (func() error, error) {
		s := &shard{World: w, slotNode: w.Nodes[step.Nodes[0]].(*slotNode), random: rand.New(rand.NewPCG(step.Chance, 0))}
		s.master = s.cluster.Master(s.slot.Number)
		others := slices.DeleteFunc(s.cluster.Masters(), func(m *servers.Member) bool { return m == s.master })
		s.replica, s.other = s.master.Replicas()[0], others[s.random.IntN(len(others))]
		heal := inject(s)
		return func() error { heal(); return nil }, nil
	}}
}

// selfHealing returns a fault that is over when play returns.
func selfHealing(name string, play func(*shard)) *Fault {
	f := lasting(name, func(s *shard) func() { play(s); return func() {} })
	f.Max = 0
	return f
}

func onAllShards(name string, hit func(master *servers.Member)) *Fault {
	f := selfHealing(name, func(s *shard) {
		for _, m := range s.cluster.Masters() {
			hit(m)
		}
	})
	f.Scope, f.Effect = OnMajority, takesMajority|failsOver
	return f
}

func (f *Fault) needing(needs func(Node) bool) *Fault {
	f.Needs = needs
	return f
}

func (s *shard) awaitSuccessor() { s.cluster.AwaitMaster(s.slot.Number, s.master) }

func (s *shard) failOver(mode servers.FailoverMode) { s.replica.Promote(s.slot.Number, mode) }

// takeOverUnseen promotes the replica, and no other member learns of it.
func (s *shard) takeOverUnseen() (heal func()) {
	// Other masters may take it for failed until two node timeouts after it was flagged. Full
	// coverage would stop them, too.
	s.configure("cluster-require-full-coverage", "no", s.cluster.All()...)
	rejoin := s.cutOffUnaware(s.replica)
	s.replica.Failover(servers.Takeover)
	return func() {
		rejoin()
		s.cluster.AwaitWhole()
		s.configure("cluster-require-full-coverage", "yes", s.cluster.All()...)
	}
}

// cutOffUnaware cuts a member off from the bus, and keeps it from noticing: it serves clients until
// rejoin.
func (s *shard) cutOffUnaware(m *servers.Member) (rejoin func()) {
	s.configure("cluster-node-timeout", time.Hour.Milliseconds(), m)
	m.CutOff()
	return func() {
		s.configure("cluster-node-timeout", s.downAfter.Milliseconds(), m)
		m.Rejoin()
	}
}

func (s *shard) configure(setting string, value any, members ...*servers.Member) {
	for _, m := range members {
		require.NoError(s.T, do(m.Server, "CONFIG", "SET", setting, value))
	}
}

// move gives the slot to another master. Moving it back leaves three votes on three masters again.
func (s *shard) move(move func(slot int, to *servers.Member)) (back func()) {
	move(s.slot.Number, s.other)
	s.cluster.AwaitWhole()
	return func() { move(s.slot.Number, s.master) }
}

// migrate moves some keys, but not the slot. A migration that no client sees is a known limit, so
// one of its own must see it.
func (s *shard) migrate(moves func(key string) bool) (abandon func()) {
	witness := s.Open(fmt.Sprint("witness-", s.History.Now()), s.URLs)
	defer witness.Close()
	awaitVotes := func(what string, limit time.Duration, all bool) {
		require.NoError(s.T, Poll(limit, func() error {
			if l, err := witness.TryLock(s.T.Context(), witness.Pool, witness.Name()); err == nil {
				unlock(l)
			}
			if (witness.votes() == len(s.Nodes)) != all {
				return fmt.Errorf("%s: %+v", what, witness.Pool.Stats().Nodes)
			}
			return nil
		}))
	}
	awaitVotes("a slot has no vote before the migration", s.Recovery()+time.Minute, true)
	m := s.cluster.BeginMigration(s.slot.Number, s.other)
	m.Move(slices.DeleteFunc(m.Keys(), func(key string) bool { return !moves(key) })...)
	awaitVotes("a migrating slot votes", 5*time.Second, false)
	return m.Abandon
}
