package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// This is part of rule 4 (docs/safety.md). In a fail-back, a master that was replaced becomes the
// master again without a restart. It is in the same run and still has its vote marker, but it lacks
// the locks that its successor has granted, and would grant them a second time. So it needs a new
// restart delay. A pool learns of a fail-back in two ways, and then invalidates the marker, which
// gets it replaced for all clients:
//
//   - The pool has seen the successor take over; that is this file. For the only node it is enough
//     that another run has counted within a guard: no other node's server can be meant, and no
//     other node covers for it.
//   - No pool has seen the master's replicas follow for F, and all were denied a partial
//     resynchronisation since the counts that are stored with the marker; that is
//     replicaProber.judgeResyncs. A replica that was promoted, or has followed one that was, asks
//     to continue a stream that the old master does not know. A backup, or a replica that starts
//     without a snapshot, asks for a full copy, and so is not denied. Other restarts of a replica
//     are denied, too, and only their brevity tells them from a fail-back.

// failbackDetector notices a run that returns to a node after this pool has seen another one take
// its place.
type failbackDetector struct {
	cfg   *config
	table *nodeTable
	// histories is indexed by node. It is guarded by table.mu, because a server may pass from one
	// node to another.
	histories []runHistory
}

// serverSighting is what an inspection has shown of a node's server.
type serverSighting struct {
	run       protocol.Run
	fit       bool // it has no fault
	marked    bool // its marker is of this run
	votes     bool // by that marker
	sharded   bool // it is one of several masters of a cluster
	confirmed bool // so many of the others have named it that no earlier master can count
}

func newFailbackDetector(cfg *config, t *nodeTable) *failbackDetector {
	return &failbackDetector{cfg, t, make([]runHistory, len(cfg.Nodes))}
}

// observe notes which server node i has now. If that server had been replaced, its marker is
// invalidated. If it has taken over from earlier ones, they are remembered as replaced. A name that
// merely strays to a wrong server for a while must not cost the right one a restart delay.
func (fd *failbackDetector) observe(i int, s serverSighting, now clock.Mono) {
	fd.table.mu.Lock()
	defer fd.table.mu.Unlock()
	own := &fd.histories[i]
	own.noteInspection(now, longInterval+fd.cfg.restartDelay)
	if fd.cfg.Mode() == BestEffort || !s.fit {
		return
	}

	// 1. Decide whether this server is a successor, and of which runs. A successor votes no sooner
	// than a guard after the old master last counted, so one that votes earlier is another node's
	// server. In a cluster, the other masters say so at once.
	tookOver, unseenAfter := s.votes, now.Add(-fd.cfg.Guard)
	if s.sharded {
		tookOver, unseenAfter = s.confirmed, now
	}

	// 2. Ignore a server that is still another node's. Slots are exempt, because they may share a
	// master.
	inCluster := fd.cfg.Slot(i).InCluster()
	for j := range fd.histories {
		if j != i && !inCluster && !fd.histories[j].release(s.run) {
			return
		}
	}

	// 3. Look for a return: of a run that we know as replaced, or of an unknown one that votes on
	// the only node although another has just counted there. A marker of another run needs no
	// invalidation, for it is replaced anyway.
	overlaps := len(fd.histories) == 1 && !s.sharded && tookOver && own.followsCountedRun(s.run, unseenAfter)
	if (own.noteServing(s.run, now) || overlaps) && s.marked {
		fd.table.nodes[i].invalidateMarker()
	}
	if tookOver {
		own.markReplaced(s.run, unseenAfter)
	}
}

// noteCounted notes that the grants of node i's server, in this run, counted at the given time.
func (fd *failbackDetector) noteCounted(i int, run protocol.Run, at clock.Mono) {
	fd.table.mu.Lock()
	defer fd.table.mu.Unlock()
	fd.histories[i].noteCounted(run, at)
}
