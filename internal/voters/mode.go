package voters

import "time"

// Mode says whether a pool has a restart guard. Code that differs between the modes branches on it.
type Mode uint8

const (
	// Guarded follows all ten rules of docs/safety.md.
	Guarded Mode = iota + 1

	// BestEffort lets every server vote that answers. It skips:
	//
	//   - markers, stamps and the restart delay: it writes none, and only its lock script reads the
	//     marker, to keep out of a guarded keyspace (marker.go, settings_author.go);
	//   - the copying of fence counters to a server that has lost its data (counters.go);
	//   - regular inspections, except in a cluster, and their verdicts, as on eviction. It refuses
	//     only Garnet, a writable replica and a slot that is not served (inspection.go);
	//   - the comparison of its list of nodes and its quorum with other clients' (settings.go);
	//   - all comparison of clocks (clock_tracker.go);
	//   - the evidence that a master has not been replaced: its replicas, a cluster's other masters
	//     and the signs of a fail-back (failover_*.go, slot.go, failback.go);
	//   - the roster (seat.go), and the check of persistence for WithOnce (persistence.go);
	//   - the limit that the guard sets to a TTL.
	//
	// Instead it retries quickly in an outage, and watches for a promotion (besteffort.go).
	BestEffort
)

// ModeOf returns the mode of a pool with this restart guard.
func ModeOf(guard time.Duration) Mode {
	if guard > 0 {
		return Guarded
	}
	return BestEffort
}

// Mode returns the pool's mode.
func (o *Options) Mode() Mode { return ModeOf(o.Guard) }
