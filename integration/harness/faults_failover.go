package harness

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

// downAfter is how long a master that may be alive is out of its replicas' reach before one is
// promoted.
const downAfter = 2 * time.Second

// fate is what happens to the old master in a failover.
type fate struct {
	strike func(old *servers.Server) // before the promotion
	// wake is called when the step is over. The old master then still believes that it is the
	// master.
	wake func(old *servers.Server)
}

var (
	// A replica is promoted at once, while the locks that it lacks are still held.
	masterKilled = fate{(*servers.Server).Kill, (*servers.Server).Restart}
	// It executes what has waited in its sockets.
	masterFrozen = fate{func(old *servers.Server) { old.Freeze(); time.Sleep(downAfter - moment) }, (*servers.Server).Thaw}
	// It serves its clients until min-replicas-to-write stops it.
	masterCutOff = fate{func(*servers.Server) { time.Sleep(downAfter - moment) }, func(*servers.Server) {}}
)

// failover returns a fault that replaces masters by replicas which lack their last writes.
func failover(f fate) Injector {
	return func(w *World, s Step) (func() error, error) {
		heal := func() error {
			return s.onServers(done(func(old *servers.Server) {
				f.wake(old)
				old.Rejoin()
			}))
		}
		return heal, concurrently(len(s.Nodes), func(i int) error { return replaceMaster(w, s, s.Nodes[i], f) })
	}
}

func replaceMaster(w *World, s Step, node int, f fate) error {
	g := w.Nodes[node].(*Group)
	old := g.Server()

	// 1. The master takes writes that reach no replica.
	old.CutOff()
	time.Sleep(moment)
	written, err := offset(old)
	replicated, replicaErr := offset(g.Replicas()[0])
	if err := errors.Join(err, replicaErr); err != nil {
		return err
	}

	// 2. It is replaced.
	f.strike(old)
	if err := g.Replace(old); err != nil {
		return err
	}
	if replicated < written {
		w.lossy.Add(1)
	}

	// 3. Every other client reconnects. So for a while both masters have clients.
	for pair := range slices.Chunk(w.links, 2) {
		pair[s.Chance%uint64(len(pair))].to[node].Cut()
	}
	return nil
}

// offset returns how much of the replication stream a server has.
func offset(s *servers.Server) (int64, error) {
	info, err := s.Replication()
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(info["master_repl_offset"], 10, 64)
}
