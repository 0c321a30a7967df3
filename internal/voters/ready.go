package voters

import "time"

// VotesIn returns how much is left of node i's wait for its vote. It is positive for as long as the node waits, and otherwise 0.
func (vs *Voters) VotesIn(i int) time.Duration {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if n := &vs.nodes[i]; n.state == waiting {
		return Readable(n.until.Sub(vs.Clock.Mono()))
	}
	return 0
}

// Settled returns whether this pool has done what it can for now: each node votes, is unfit or out of reach, or only waits for time to pass.
func (vs *Voters) Settled() bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	const exceptNone = -1
	return vs.allHeardLocked(exceptNone) && !vs.healingLocked()
}
