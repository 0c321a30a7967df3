package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
)

// A master that was replaced may return in the same run, with its vote but without the locks of its successor. So it must wait again. A
// pool learns of such a fail-back in two ways, and then voids the marker for all clients:
//
//  1. It has seen the successor take over, see witness.Succession. For the only node it is enough that another run has counted within
//     a guard: no other node's server can be meant, and no other node covers for it.
//  2. It gets a mandate after having none, and all replicas have resynchronised in full since the count that is stored with the marker. A
//     replica that was promoted, or has followed one that was, cannot continue the old master's stream.

// checkSuccession applies rule 1 to what the last inspection has shown.
func (v *Voter) checkSuccession() {
	vs, run, now := v.vs, v.server.run, v.vs.Clock.Mono()
	vs.mu.Lock()
	defer vs.mu.Unlock()
	v.succession.Watch(now, inspectVoting+vs.watch)
	if vs.Guard == 0 || v.fault != nil {
		return
	}
	// A successor votes no sooner than a guard after the old master last counted. A server that votes earlier is another node's.
	tookOver, unseenAfter := vs.standingOf(v.found.Marker, run) == hasVote, now.Add(-vs.Guard)
	if v.server.sharded {
		tookOver, unseenAfter = v.slot.reign.confirmed, now
	}

	inCluster := vs.Slot(v.index).InCluster()
	for _, other := range vs.voters {
		if other != v && !inCluster && !other.succession.Cede(run) { // slots may share a master
			return
		}
	}
	overlaps := len(vs.nodes) == 1 && !v.server.sharded && tookOver && v.succession.Overlaps(run, unseenAfter)
	if (v.succession.Serve(run, now) || overlaps) && v.found.Marker.Run() == run {
		vs.nodes[v.index].revoked = true
	}
	if tookOver {
		v.succession.Replace(run, unseenAfter)
	}
}

// noteCounted tells the succession that the node votes.
func (v *Voter) noteCounted() {
	if v.NoMandate() == nil {
		v.vs.mu.Lock()
		defer v.vs.mu.Unlock()
		v.succession.Count(v.server.run, v.inspectedAt)
	}
}

// checkResyncs applies rule 2 to the last probe. It returns false if the connection broke.
func (v *Voter) checkResyncs(c Conn) bool {
	m := &v.mandate
	s := v.vs.standingOf(v.found.Marker, v.server.run)
	if m.returned && !s.needsNonce() {
		v.adviseOnce(reasonResynced)
		v.revoke()
		v.chooseMarker()
	}
	m.returned = false

	// Store a harmless count, so that replicas which restart in turn do not add up. A new marker brings the count with it.
	if m.resyncs == "" || v.fault != nil || s != hasVote && s != watched || v.vs.isRevoked(v.index) {
		return true
	}
	if v.found.Marker.Settings() != v.vs.settings { // the node belongs to other clients
		return true
	}
	store := redis.NewCmd(context.Background(), "hset", v.keys.State(), protocol.ResyncsField, string(m.resyncs))
	m.resyncs = ""
	return c.Exchange(store)
}

// withResyncs adds the count of rule 2 to the fields that are written with a marker.
func (v *Voter) withResyncs(fields map[string]string) map[string]string {
	if v.mandate.resyncs == "" {
		return fields
	}
	if fields == nil {
		fields = map[string]string{}
	}
	fields[protocol.ResyncsField] = string(v.mandate.resyncs)
	return fields
}
