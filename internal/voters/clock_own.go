package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// ownFault is an inquiry's conclusion that our own clock was wrong. The nodes' clocks may have been set instead, which expires keys early, so
// the pool takes no new lock for a whole wait. But if three servers have moved alike and none objects, the fault is ours beyond reasonable
// doubt, as after a pause of our VM. Then new locks pause only until a connected holder would have noticed a step: a new pool does not
// wait either. The correction of our clock has shortened all validities and witness leases.
type ownClockFault struct {
	check                 *crossCheck // set by blameOurClockLocked, then read-only, like the next four
	from                  clock.Mono  // when it ended; monotonic, after the correction
	briefUntil, fullUntil clock.Mono  // when new locks may be taken in either case
	streak                int         // small jumps in a row, each within a wait of the last

	alike    map[protocol.Run]bool // the servers that have moved; guarded by the host's mutex, like the field below
	disputed bool                  // the whole wait applies, however many they are
}

const (
	enoughClocks = 3 // so many servers are not set by the same amount at the same time
	rateStreak   = 3 // so many small jumps are a wrong rate, which a correction does not end
)

// Barred returns for how long no new lock may be taken because our own clock was wrong; 0 if it was not.
func (judge *clockJudge) ownClockPause() time.Duration {
	until := judge.pausedUntil.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(judge.cfg.Clock.Mono()))
}

// DoubtsOurClock returns whether our clock is being checked, or was wrong within the last wait.
func (judge *clockJudge) doubtsOurClock() bool {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	return judge.current.Load() != nil || judge.ownFault != nil && judge.cfg.Clock.Mono() < judge.ownFault.fullUntil
}

// blameOurClockLocked bars new locks after an inquiry. Our clock is about to be put forward by missed. The host must be locked.
func (judge *clockJudge) blameOurClockLocked(check *crossCheck, now clock.Mono, missed time.Duration) {
	noticed := min(judge.cfg.MaxClockAge()+(crossCheckTimeouts+1)*judge.cfg.BaseTimeout, judge.cfg.restartDelay)
	from := now.Add(missed)
	f := &ownClockFault{check: check, from: from, briefUntil: from.Add(max(noticed, judge.ownClockPause())), fullUntil: from.Add(judge.cfg.restartDelay), alike: map[protocol.Run]bool{}}
	if judge.cfg.isSmallJump(check.jump) {
		f.streak = 1
		if last := judge.ownFault; last != nil && now < last.fullUntil {
			f.streak += last.streak
		}
	}
	f.disputed = f.streak >= rateStreak || judge.settings.quarantine() > 0 // the correction shortens a quarantine
	for i := range judge.exclusions {
		n := &judge.exclusions[i]
		f.disputed = f.disputed || now < n.quietUntil // an earlier inquiry has excluded the node, and that ends here
		f.hear(judge.table.nodes[i].run, check.answers[i].verdict)
		*n = clockExclusion{settled: true}
	}
	judge.ownFault = f
	judge.pausedUntil.Store(f.pauseEnd())
}

func (f *ownClockFault) hear(run protocol.Run, said clockVerdict) {
	switch said {
	case deviates:
		f.alike[run] = true
	case agrees:
		f.disputed = true
	}
}

func (f *ownClockFault) pauseEnd() clock.Mono {
	if len(f.alike) >= enoughClocks && !f.disputed {
		return f.briefUntil
	}
	return f.fullUntil
}

// wasInFlight returns whether a reading was asked for before the last inquiry that blamed our clock had ended.
func (judge *clockJudge) wasInFlight(s ClockSample) bool {
	if judge.pausedUntil.Load() == 0 {
		return false
	}
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	return s.Asked.Mono < judge.ownFault.from
}

// hearLate takes a run's first reading after an inquiry, and its earlier ones. An inquiry that blames our clock ends with a majority's
// answers, because held locks cannot wait for the rest.
func (judge *clockJudge) hearLate(run protocol.Run, earlier *clockBaselines, s ClockSample) {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	f := judge.ownFault
	if f == nil || !judge.isLastClosed(f.check) || earlier.last.Micros == 0 {
		return
	}
	b, j := *earlier, f.check.jump
	b.compare(judge.cfg.Drift, s)
	switch own := b.unsettled; {
	case own.proven() && own.resembles(j):
		f.hear(run, deviates)
	case judge.ownClockPause() > 0 && (own.proven() || measureJump(judge.cfg.Drift, j.direction, earlier.oldest(2*judge.cfg.MaxClockAge()), s).most < j.least/2):
		f.disputed = true
	}
	judge.pausedUntil.Store(f.pauseEnd())
}
