package nemesis

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

const (
	// downAfter is how long a master that may be alive is out of its replicas' reach before one is promoted.
	downAfter = 2 * time.Second

	// FailoverWindow is the clients' WithFailover, the least that the library supports with replicas. It is enough: Redis
	// counts the lag in whole seconds and checks it once a second, so an old master stops within maxLag + 2 s of the cut.
	FailoverWindow = 3 * time.Second
)

// fate is what happens to the old master in a failover.
type fate struct {
	strike func(old *servers.Server) // before the promotion
	wake   func(old *servers.Server) // when the step is over; it then still believes that it is the master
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
func failover(f fate) inflictor {
	return func(w *World, s Step) (func() error, error) {
		old := map[int]*servers.Server{}
		for _, i := range s.Nodes {
			old[i] = w.Server(i)
		}
		heal := func() error {
			return eachNode(s, func(i int) error {
				f.wake(old[i])
				old[i].Rejoin()
				return nil
			})
		}
		return heal, eachNode(s, func(i int) error { return replaceMaster(w, s, i, f) })
	}
}

func replaceMaster(w *World, s Step, node int, f fate) error {
	g := w.Groups[node]
	old := g.Master()

	// 1. The master takes writes that reach no replica.
	old.CutOff()
	time.Sleep(moment)
	written, err := offset(old)
	replicated, replicaErr := offset(g.replicas()[0])
	if err := errors.Join(err, replicaErr); err != nil {
		return err
	}

	// 2. It is replaced.
	f.strike(old)
	if err := g.promote(); err != nil {
		return err
	}
	if replicated < written {
		s.effects.lossy.Add(1)
	}

	// 3. Every other client reconnects. So for a while both masters have clients.
	for pair := range slices.Chunk(w.Links, 2) {
		pair[s.Chance%uint64(len(pair))][node].Proxy.Cut()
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
