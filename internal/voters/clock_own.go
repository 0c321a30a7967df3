package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// This is part of rule 5 (docs/safety.md). If most servers' clocks jump alike against ours, a
// cross-check (clock_crosscheck.go) concludes that ours was wrong, as after a pause of our VM. If
// it stood still, it is put forward, which shortens the validity of all locks and the terms of all
// witnesses. But the servers' clocks may have been set instead, which expires keys early. So the
// pool takes no new lock for a whole restart delay: the full pause.
//
// If three servers have moved alike and none objects, the fault is ours beyond reasonable doubt,
// and a brief pause is enough. It lasts until a connected holder would have noticed a step. A new
// pool, which has no earlier readings, would not wait either.

// ClockStopsAdvice ends the messages about a pause. A host that stops the clock between requests
// begins a new pause with each request. A new pool has no earlier readings to compare, and a pool
// with best effort compares none, but is refused under the key prefix of pools with a guard.
const ClockStopsAdvice = " (in Go, if this host stops the clock between requests, use a pool for each request, " +
	"or WithBestEffort and another WithKeyPrefix)"

// ownClockFault is a cross-check's conclusion that our own clock was wrong.
type ownClockFault struct {
	// Set by blameOurClockLocked, then read-only.
	check                 *crossCheck
	from                  clock.Mono // when the cross-check ended, by the corrected clock
	briefUntil, fullUntil clock.Mono // the ends of the brief and of the full pause
	// streak is how many small jumps of our clock there were in a row, each within a restart delay
	// of the last.
	streak int

	// Guarded by table.mu.
	alike    map[protocol.Run]bool // the servers whose clocks have shown the jump
	disputed bool                  // the full pause applies, however many they are
}

const (
	enoughClocks = 3 // so many servers are not set by the same amount at the same time
	rateStreak   = 3 // so many small jumps are a wrong rate, which a correction does not end
)

// ownClockPause returns for how long no new lock may be taken because our own clock was wrong; 0 if
// there is no such pause. Every acquire asks, so it takes no mutex, and reads no clock unless there
// has been a pause.
func (judge *clockJudge) ownClockPause() time.Duration {
	until := judge.pausedUntil.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(judge.cfg.Clock.Mono()))
}

// doubtsOurClock returns whether our clock cannot be trusted to end a restart delay: a cross-check
// is open, or one has blamed our clock within the last restart delay. That applies even after a
// brief pause, because the correction has shortened the delays that were running.
func (judge *clockJudge) doubtsOurClock() bool {
	// In this order: a cross-check ends, and lays its blame, under the mutex that blamedUntil
	// takes.
	return judge.current.Load() != nil || judge.cfg.Clock.Mono() < judge.blamedUntil()
}

// blamedUntil returns until when the last fault of our clock lets no restart delay end; 0 without
// one.
func (judge *clockJudge) blamedUntil() clock.Mono {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	if judge.ownFault == nil {
		return 0
	}
	return judge.ownFault.fullUntil
}

// blameOurClockLocked pauses new locks after a cross-check that has blamed our clock, which is
// about to be put forward by missed. It ends the exclusions of all nodes, and has their trackers
// begin anew.
func (judge *clockJudge) blameOurClockLocked(check *crossCheck, now clock.Mono, missed time.Duration) {
	// A connected holder notices a step with its next reading of a clock, and the cross-check that
	// follows.
	noticed := min(judge.cfg.MaxClockAge()+(crossCheckTimeouts+1)*judge.cfg.BaseTimeout, judge.cfg.restartDelay)
	from := now.Add(missed)
	f := &ownClockFault{check: check, from: from, briefUntil: from.Add(max(noticed, judge.ownClockPause())),
		fullUntil: from.Add(judge.cfg.restartDelay), alike: map[protocol.Run]bool{}}

	// A clock that runs at a wrong rate is blamed for one small jump after another.
	if judge.cfg.isSmallJump(check.jump) {
		f.streak = 1
		if last := judge.ownFault; last != nil && now < last.fullUntil {
			f.streak += last.streak
		}
	}

	// The brief pause will not do for a wrong rate. Nor will it if the correction cuts something
	// else short: a quarantine for other clients' locks, or the exclusion of a node by an earlier
	// cross-check.
	f.disputed = f.streak >= rateStreak || judge.settings.quarantine() > 0
	for i := range judge.exclusions {
		n := &judge.exclusions[i]
		f.disputed = f.disputed || now < n.quietUntil
		f.hear(judge.table.nodes[i].run, check.answers[i].verdict)
		*n = clockExclusion{settled: true}
	}
	judge.ownFault = f
	judge.pausedUntil.Store(f.pauseEnd())
}

// hear counts one server's verdict: a clock that has shown the jump supports the brief pause, and
// one that has not rules it out.
func (f *ownClockFault) hear(run protocol.Run, said clockVerdict) {
	switch said {
	case deviates:
		f.alike[run] = true
	case agrees:
		f.disputed = true
	}
}

// pauseEnd returns until when new locks pause, by the verdicts so far.
func (f *ownClockFault) pauseEnd() clock.Mono {
	if len(f.alike) >= enoughClocks && !f.disputed {
		return f.briefUntil
	}
	return f.fullUntil
}

// wasInFlight returns whether a reading was asked for before the last cross-check that blamed our
// clock had ended. Such a reading may have been timed by the wrong clock, and proves nothing.
func (judge *clockJudge) wasInFlight(s ClockSample) bool {
	if judge.pausedUntil.Load() == 0 {
		return false
	}
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	return s.Asked.Mono < judge.ownFault.from
}

// hearLate takes a server's first reading after a cross-check that has blamed our clock, with its
// earlier readings, and adjusts the pause. Such a cross-check ends as soon as a majority has
// answered, because held locks cannot wait for the rest. So the third server that allows the brief
// pause, or one that objects, is often heard only here.
func (judge *clockJudge) hearLate(run protocol.Run, earlier *clockBaselines, s ClockSample) {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	f := judge.ownFault
	if f == nil || !judge.isLastClosed(f.check) || earlier.last.Micros == 0 {
		return
	}
	b, j := *earlier, f.check.jump // a copy, which leaves the tracker's readings as they are
	b.compare(judge.cfg.Drift, s)
	isMuchSmaller := func() bool {
		return measureJump(judge.cfg.Drift, j.direction, earlier.oldest(2*judge.cfg.MaxClockAge()), s).most < j.least/2
	}
	switch own := b.unsettled; {
	case own.proven() && own.resembles(j):
		f.hear(run, deviates)
	case judge.ownClockPause() > 0 && (own.proven() || isMuchSmaller()):
		// This clock has jumped in another way, or by less than half as much. That counts only
		// while the pause lasts.
		f.disputed = true
	}
	judge.pausedUntil.Store(f.pauseEnd())
}
