package voters

import (
	"maps"

	"github.com/redlock/redlock/internal/protocol"
)

// These steps of a Voter drive its replicaProber (failover_replicas.go). A probe is a write to a
// master that its replicas have to acknowledge. That shows that the master has not been replaced,
// and lets its answers count for a term, F (rule 6 of docs/safety.md).

// probeReplicas sends a probe if one is due. If the term is over and the replicas have had their
// time, it gives the server a fault, and has the node look for its successor. It returns false if
// the connection broke.
func (v *Voter) probeReplicas(c Conn) bool {
	prober := &v.prober
	if !v.cfg.needsReplicaProbes(v.server) {
		return true
	}
	// A probe is also due at once if the term has run out while our machine was suspended.
	due := v.fault == nil && prober.expiredUnnoticed() || v.cfg.Clock.Mono() >= prober.nextAt
	if due && (!prober.probe(c) || !v.applyResyncs(c)) {
		return false
	}
	v.reporter.advise(prober.noWait)
	if fault := prober.fault(); fault != nil && v.fault == nil && !prober.awaitsAcks() {
		v.fault, v.redial = fault, true
		if prober.countRedial() {
			v.schedule.inspectSoon()
		}
	}
	return true
}

// applyResyncs acts on what the last probe has shown of the replicas' resynchronisations. If they
// suggest a fail-back (failback.go), the server may lack a successor's locks, and its marker is
// invalidated. It returns false if the connection broke.
func (v *Voter) applyResyncs(c Conn) bool {
	stage := v.marker.stage()
	// A server that needs a nonce begins a restart delay anyway.
	if v.prober.takeFailback() && !stage.needsNonce() {
		v.reporter.advise(reasonResynced)
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
		v.chooseMarker()
	}

	// Store harmless counts, so that replicas which restart in turn do not add up to a fail-back.
	// That is only for a server that keeps our marker: a new marker brings the counts with it, and
	// a server of other clients must not be changed.
	keepsMarker := v.fault == nil && (stage == hasVote || stage == hasNonce)
	if v.prober.resyncs == nil || !keepsMarker || v.table.isMarkerInvalid(v.node) || !v.marker.hasOurSettings() {
		return true
	}
	store := v.prober.storeResyncs()
	return c.Exchange(store)
}

// withResyncs returns the hash fields to write with a marker: the given ones, and the counts of
// resynchronisations if there are any.
func withResyncs(fields map[string]string, counts protocol.StoredResyncs) map[string]string {
	all := map[string]string{}
	maps.Copy(all, fields)
	maps.Copy(all, counts)
	return all
}
