package main

// The only node of a pool, whose master lacks min-replicas-to-write. marker.go shows that a successor
// is safe if the old master counts for at most F after the promotion. That is the promise here.
//
// The old master never stops. It gets its first replicas at any time, is cut off from them, and lists
// them for a while longer. One pool at a time stays with it. A pool may end at any moment, and the
// next one knows only what the master shows and stores.

// followingRules say what the world may do, and which rules of the protocol are broken.
type followingRules struct {
	oneStays bool // a replica stays with the old master
	unseen   bool // the master may drop its replicas before any pool has probed them
	forgets  bool // the old master may lose its data

	noProbes        bool // a master without min-replicas-to-write goes on alone
	noRecord        bool // only a listed replica makes a pool probe
	recordsOnlyAcks bool // nothing is stored before a replica has acknowledged
	inheritsAnew    bool // a record gives a whole term, whatever its age
	firstTermAnew   bool // the first replica gives a term from when a pool sees it
}

// In ticks.
const (
	followingTerm    = 3 // F
	followingInspect = 2 // the longest time between a pool's inspections
	followingHorizon = 9
	longAgo          = -followingTerm - 1
)

type replicasAre int8

const (
	absent    replicasAre = iota // the master has had none
	attached                     // they acknowledge its writes
	partedNow                    // they are cut off, but still listed
	dropped                      // and no longer listed
)

type followingState struct {
	now        int8
	replicas   replicasAre
	promoted   bool
	promotedAt int8
	everProbed bool // by a pool, while they were listed

	recorded bool // on the old master
	recordAt int8

	pool followingPool
}

type followingPool struct {
	running     bool
	inspectedAt int8
	probes      bool // it counts the master only within a term
	termFrom    int8
}

func (r followingRules) initial() []followingState { return []followingState{{}} }

func (r followingRules) wrong(s followingState) string {
	counts := s.pool.running && (!s.pool.probes || s.now-s.pool.termFrom < followingTerm)
	if counts && s.promoted && s.now-s.promotedAt >= followingTerm {
		return "the old master counts for longer than F"
	}
	return ""
}

func (r followingRules) next(s followingState, step func(string, followingState)) {
	when := func(possible bool, what string, change func(*followingState)) {
		if to := s; possible {
			change(&to)
			step(what, to)
		}
	}
	isDue := s.pool.running && s.now-s.pool.inspectedAt == followingInspect
	when(s.now < followingHorizon && !isDue, "a tick", func(s *followingState) { s.now++ })
	when(s.replicas == absent, "replicas attach", func(s *followingState) { s.replicas = attached })
	when(s.replicas == attached && !s.promoted, "a partition, and a promotion", func(s *followingState) {
		if s.promoted, s.promotedAt = true, s.now; !r.oneStays {
			s.replicas = partedNow
		}
	})
	when(s.replicas == partedNow && (s.everProbed || r.unseen), "the master drops its replicas", func(s *followingState) { s.replicas = dropped })
	when(r.forgets, "the master loses its data", func(s *followingState) { s.recorded, s.recordAt = false, 0 })

	when(true, "a pool inspects the master", r.inspect)
	when(s.pool.probes, "it probes", r.probe)
	when(s.pool.running, "it ends", func(s *followingState) { s.pool = followingPool{} })
}

func (s followingState) listsReplicas() bool {
	return s.replicas == attached || s.replicas == partedNow
}

func (r followingRules) inspect(s *followingState) {
	p := &s.pool
	if !p.running {
		p.running, p.termFrom = true, longAgo
	}
	probed := p.probes
	p.inspectedAt, p.probes = s.now, !r.noProbes && (s.listsReplicas() || s.recorded && !r.noRecord)
	if !p.probes || r.firstTermAnew && !probed {
		p.termFrom = s.now
	}
	s.everProbed = s.everProbed || r.noProbes && s.listsReplicas()
}

func (r followingRules) probe(s *followingState) {
	p := &s.pool
	switch {
	case s.replicas == attached, s.recorded && r.inheritsAnew:
		p.termFrom = s.now
	case s.recorded:
		p.termFrom = max(p.termFrom, s.recordAt)
	}
	if s.listsReplicas() {
		s.everProbed = true
		if s.replicas == attached || !r.recordsOnlyAcks {
			s.recorded, s.recordAt = true, p.termFrom
		}
	}
}

func followingRuns() []run {
	followingRun := func(name string, convicted bool, says string, r followingRules) run {
		return run{"following/" + name, says, convicted, func(limit int) result { return explore(r, limit) }}
	}
	return []run{
		followingRun("safe", false, "a stock master is cut off, and pools come and go", followingRules{}),
		followingRun("no-probes", true, "a master without min-replicas-to-write is not probed", followingRules{noProbes: true}),
		followingRun("no-record", true, "a pool goes by the replicas that INFO lists", followingRules{noRecord: true}),
		followingRun("records-only-acks", true, "silent replicas are not recorded", followingRules{recordsOnlyAcks: true}),
		followingRun("inherits-anew", true, "a record gives a whole term", followingRules{inheritsAnew: true}),
		followingRun("first-term-anew", true, "a listed replica gives a term", followingRules{firstTermAnew: true}),
		followingRun("limit/one-stays", true, "a replica stays with the old master", followingRules{oneStays: true}),
		followingRun("limit/unseen", true, "no client has seen the replicas", followingRules{unseen: true}),
		followingRun("limit/forgets", true, "the old master loses its data in the partition", followingRules{forgets: true}),
	}
}
