package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A master that was replaced may return in the same run, with its vote but without the locks of its successor. So it must wait again. A
// pool learns of such a fail-back in two ways, and then voids the marker for all clients:
//
//  1. It has seen the successor take over, see roster.Succession. For the only node it is enough that another run has counted within
//     a guard: no other node's server can be meant, and no other node covers for it.
//  2. No pool has seen its replicas follow for F, and all were denied a partial resynchronisation since the counts that are stored with
//     the marker. A replica that was promoted, or has followed one that was, asks to continue a stream that the old master does not know.
//     A backup, or a replica that starts without a snapshot, asks for a full copy, and so is not denied. Other restarts of a replica
//     are denied, too, and only their brevity tells them from a fail-back.

// successions applies rule 1; Voter.checkResyncs applies rule 2.
type failbackDetector struct {
	cfg       *config
	table     *nodeTable
	histories []runHistory // guarded by table.mu, because a server may pass from one node to another
}

// sighting is what an inspection has shown of a node's server.
type serverSighting struct {
	run       protocol.Run
	fit       bool
	marked    bool // its marker is of this run
	votes     bool // by that marker
	sharded   bool // it is one of several masters of a cluster
	confirmed bool // so many of the others have named it that no earlier master can count
}

func newFailbackDetector(cfg *config, t *nodeTable) *failbackDetector {
	return &failbackDetector{cfg, t, make([]runHistory, len(cfg.Nodes))}
}

// observe notes which server node i has now, and revokes its vote if it had been replaced.
func (fd *failbackDetector) observe(i int, s serverSighting, now clock.Mono) {
	fd.table.mu.Lock()
	defer fd.table.mu.Unlock()
	own := &fd.histories[i]
	own.noteInspection(now, longInterval+fd.cfg.restartDelay)
	if fd.cfg.Guard == 0 || !s.fit {
		return
	}
	// A successor votes no sooner than a guard after the old master last counted. A server that votes earlier is another node's.
	tookOver, unseenAfter := s.votes, now.Add(-fd.cfg.Guard)
	if s.sharded {
		tookOver, unseenAfter = s.confirmed, now
	}

	inCluster := fd.cfg.Slot(i).InCluster()
	for j := range fd.histories {
		if j != i && !inCluster && !fd.histories[j].release(s.run) { // slots may share a master
			return
		}
	}
	overlaps := len(fd.histories) == 1 && !s.sharded && tookOver && own.followsCountedRun(s.run, unseenAfter)
	if (own.noteServing(s.run, now) || overlaps) && s.marked {
		fd.table.nodes[i].invalidateMarker()
	}
	if tookOver {
		own.markReplaced(s.run, unseenAfter)
	}
}

// counted notes that the grants of node i's server counted at that time.
func (fd *failbackDetector) noteCounted(i int, run protocol.Run, at clock.Mono) {
	fd.table.mu.Lock()
	defer fd.table.mu.Unlock()
	fd.histories[i].noteCounted(run, at)
}
