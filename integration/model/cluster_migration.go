package main

// The migration model has one hash slot whose keys move to another master one by one. If the
// migration is abandoned, the source serves the slot again in the same run, without the keys that
// have moved. The promise is that of marker.go, and the rules are:
//
//  1. A client that sees the migration voids the marker: it repeats its compare-and-set until one
//     succeeds.
//  2. It counts no grant and no renewal of the slot, bridged or not.
//  3. On the target the marker is one of another run.
//
// A client acts on its last inspection, so it may take the slot for stable for a while. In that
// time it may read the nonce that voided the marker, stamp it and exit. The wait may therefore run
// during the migration, and F must cover the age of an inspection.
//
// It is assumed that some client voids the marker before the migration is abandoned. A source that
// goes on beside the target is an old master of cluster.go.

// migrationModel is a setting, and the rule that is broken.
type migrationModel struct {
	guard    int8
	failover int8 // F
	stale    int8 // how old a client's inspection may be
	flaw     migrationFlaw
}

type migrationFlaw int8

const (
	migrationSound      migrationFlaw = iota
	migrationNoVoid                   // the marker stays
	migrationOneAttempt               // a compare-and-set that fails is not repeated
	migrationVotes                    // the slot votes if its marker says so
	migrationBridges                  // it bridges renewals
	migrationSameRun                  // the marker counts on the target
	migrationUnseen                   // an assumption: no client looks
	migrationShortF                   // an assumption: an inspection is older than F
)

type migrationState struct {
	marker    slotMarker
	watched   bool // the wait of the nonce has begun
	key, lock int8 // ticks left

	migrating bool
	unaware   int8 // ticks for which some client still takes the slot for stable
	hashMoved bool // the marker is on the target, so the source refuses every script
	voiding   bool // a compare-and-set is on its way
	outdated  bool // and will fail
	seen      bool // a client has done what the rules ask of it
}

func (migrationModel) initial() []migrationState {
	return []migrationState{{marker: slotMarker{kind: markerSteady}}}
}

// wrong leaves out the migration itself: the source answers ASK or TRYAGAIN for a key that it
// lacks.
func (migrationModel) wrong(s migrationState) string {
	if s.lock > 0 && !s.migrating && s.marker.kind == markerSteady && s.key == 0 {
		return "two owners: a rival gets the vote of a slot that lacks the lock's key"
	}
	return ""
}

// migrationStep takes a step if it is possible.
type migrationStep func(possible bool, what string, change func(*migrationState))

func (m migrationModel) next(s migrationState, step func(string, migrationState)) {
	when := func(possible bool, what string, change func(*migrationState)) {
		if to := s; possible {
			change(&to)
			step(what, to)
		}
	}
	when(true, "a tick", func(s *migrationState) {
		if countDown(&s.key, &s.lock, &s.unaware); s.watched {
			countDown(&s.marker.wait)
		}
	})
	m.migrate(s, when)
	if !s.hashMoved {
		m.tend(s, when)
		m.hold(s, when)
	}
}

// migrate takes the steps of the operator.
func (m migrationModel) migrate(s migrationState, when migrationStep) {
	if !s.migrating {
		when(true, "a migration begins", func(s *migrationState) { s.migrating, s.unaware = true, m.stale+1 })
		return
	}
	end := func(s *migrationState, keepsMarker bool) {
		if !keepsMarker {
			s.mark(slotMarker{})
		}
		*s = migrationState{marker: s.marker, watched: s.watched, key: s.key, lock: s.lock}
	}
	when(s.key > 0, "the lock's key moves", func(s *migrationState) { s.key = 0 })
	when(!s.hashMoved, "the marker moves", func(s *migrationState) { s.hashMoved = true })
	when(s.seen || s.hashMoved || m.flaw == migrationUnseen, "the migration is abandoned", func(s *migrationState) { end(s, !s.hashMoved) })
	when(true, "the migration is finished without the lock's key", func(s *migrationState) {
		s.key = 0
		end(s, s.hashMoved && m.flaw == migrationSameRun)
	})
	when(true, "the migration is finished with the lock's key", func(s *migrationState) { s.key = s.lock; end(s, false) })
}

// tend takes the steps of the clients that maintain the marker. A write that was due may arrive at
// any later time.
func (m migrationModel) tend(s migrationState, when migrationStep) {
	nonce := slotMarker{markerWaits, m.guard + m.failover}
	when(s.marker.kind == markerMissing, "a nonce is written", func(s *migrationState) { s.mark(nonce) })
	when(s.marker.kind == markerWaits && !s.watched && s.seemsStable(), "the nonce is stamped", func(s *migrationState) { s.watched = true })
	when(s.marker == slotMarker{kind: markerWaits}, "the slot gets its vote", func(s *migrationState) { s.mark(slotMarker{kind: markerSteady}) })

	when(s.migrating && !s.voiding, "a client sees the migration, and reads the marker", func(s *migrationState) {
		s.voiding, s.seen = m.flaw != migrationNoVoid, s.seen || m.flaw == migrationNoVoid
	})
	when(s.voiding && !s.outdated, "it voids the marker", func(s *migrationState) {
		s.voiding, s.seen = false, true
		s.mark(nonce)
	})
	when(s.outdated, "its compare-and-set fails", func(s *migrationState) {
		s.voiding, s.outdated, s.seen = false, false, s.seen || m.flaw == migrationOneAttempt
	})
}

// hold takes the steps of the lock. It can be taken during a migration, as a reader joins a key
// that is still there.
func (m migrationModel) hold(s migrationState, when migrationStep) {
	confirm := func(s *migrationState) { s.lock, s.key = m.guard, m.guard }
	if s.marker.kind == markerSteady {
		when((s.seemsStable() || m.flaw == migrationVotes) && (s.lock == 0 || s.key > 0), "the lock is taken or renewed", confirm)
		return
	}
	served := s.key > 0 || !s.migrating
	when((s.seemsStable() || m.flaw == migrationBridges) && served && s.lock > m.failover, "a renewal is bridged", confirm)
}

func (s migrationState) seemsStable() bool { return !s.migrating || s.unaware > 0 }

func (s *migrationState) mark(to slotMarker) { s.marker, s.watched, s.outdated = to, false, s.voiding }

func (m migrationModel) run(name string, flaw migrationFlaw, says string) run {
	m.flaw = flaw
	return run{"cluster/migration/" + name, says, flaw != migrationSound, func(limit int) result { return explore(m, limit) }}
}

func migrationRuns() []run {
	m := migrationModel{guard: 4, failover: 2, stale: 2}
	return []run{
		m.run("safe", migrationSound, "migrations are finished or abandoned with any keys moved"),
		m.run("no-void", migrationNoVoid, "the marker outlasts an abandoned migration"),
		m.run("one-attempt", migrationOneAttempt, "the wait ends just before the marker is voided"),
		m.run("votes", migrationVotes, "a slot that is seen migrating votes"),
		m.run("bridges", migrationBridges, "it bridges renewals"),
		m.run("same-run", migrationSameRun, "a marker that has moved counts on the target"),
		m.run("limit/unseen", migrationUnseen, "a migration is begun and abandoned while no client looks"),
		migrationModel{guard: 4, stale: 1}.run("limit/short-f", migrationShortF, "F is shorter than the time between two inspections"),
	}
}
