package voters

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// This is part of rule 5 (docs/safety.md). When a node's tracker finds that its server's clock has
// jumped against ours (clock_tracker.go), the judge excludes the node at once: this pool does not
// count its vote for a restart delay, by when no lock from before the jump is left. Then it opens a
// cross-check, in which the other nodes say whether their clocks show the same jump
// (clock_crosscheck.go). The node that has jumped is the suspect, and the outcome settles its jump:
//
//   - If the suspect's clock is wrong, its marker is invalidated as well, so that it begins a
//     restart delay for all clients.
//   - If ours is wrong, all exclusions end, our clock is corrected, and new locks pause
//     (clock_own.go).
//   - If the others cannot tell, the suspect stays excluded in this pool alone.

// clockJudge decides whose clock is wrong, in one cross-check at a time. Any goroutine may use it.
// It shares table.mu with the table of nodes, so that a node's vote and its exclusion are read and
// changed together.
type clockJudge struct {
	// Set by newClockJudge, then read-only.
	cfg      *config
	table    *nodeTable
	settings *settingsCheck

	// Written under table.mu, and read without it.
	current atomic.Pointer[crossCheck] // the open cross-check; nil while no clock is in doubt
	closed  atomic.Uint64              // how many cross-checks are over
	// pausedUntil is the time before which no new lock is taken, because our own clock was wrong; 0
	// if it never was.
	pausedUntil clock.AtomicMono

	// Guarded by table.mu.
	exclusions []clockExclusion // by node
	ownFault   *ownClockFault   // the last one; nil if our clock was never wrong
}

// clockExclusion is what is held against one node's clock.
type clockExclusion struct {
	// until is the time before which this pool does not count the node's vote, whatever its marker
	// says.
	until clock.Mono
	fault error // why: a clockFault, or nil
	// quietUntil is a restart delay after the last cross-check that excluded the node. Until then
	// the same finding is not reported again.
	quietUntil clock.Mono

	// settled tells the node's tracker that a cross-check has dealt with what its readings show.
	// The next reading is due at once, and the tracker drops the old ones then.
	settled bool
}

// clockFault says why a node is excluded.
type clockFault struct {
	jump     clockJump
	reported crossCheckOutcome // the most certain outcome that the operator has been told
}

func (f clockFault) Error() string {
	by := f.jump.least.Round(time.Millisecond).String()
	if f.jump.direction == ahead {
		return "its clock went ahead of ours by " + by
	}
	return "its clock fell behind ours by " + by
}

// newClockJudge returns a judge that doubts no clock.
func newClockJudge(cfg *config, t *nodeTable, sc *settingsCheck) *clockJudge {
	return &clockJudge{cfg: cfg, table: t, settings: sc, exclusions: make([]clockExclusion, len(cfg.Nodes))}
}

// isChecking returns whether a cross-check is open.
func (judge *clockJudge) isChecking() bool { return judge.current.Load() != nil }

// exclusionLocked returns until when node i's vote does not count, and why. That time may have
// passed, or be 0.
func (judge *clockJudge) exclusionLocked(i int) (until clock.Mono, why error) {
	return judge.exclusions[i].until, judge.exclusions[i].fault
}

// excludedUntil returns until when node i's vote does not count. That time may have passed, or
// be 0.
func (judge *clockJudge) excludedUntil(i int) clock.Mono {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	return judge.exclusions[i].until
}

// newRunLocked ends node i's exclusion after a restart or a failover. It was about the previous
// run, and the new one has its own restart delay.
func (judge *clockJudge) newRunLocked(i int) {
	judge.exclusions[i].until, judge.exclusions[i].fault = 0, nil
}

// wantsReading returns whether node i's clock must be read: a cross-check has just settled its
// readings, or lacks its final answer.
func (judge *clockJudge) wantsReading(i int) bool {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	check := judge.current.Load()
	return judge.exclusions[i].settled || check != nil && !check.answers[i].final
}

// takeSettled returns true, once, after a cross-check has settled what node i's readings show.
func (judge *clockJudge) takeSettled(i int) (settled bool) {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	settled, judge.exclusions[i].settled = judge.exclusions[i].settled, false
	return settled
}

// isLastClosed returns whether a cross-check is over, and no other has ended since.
func (judge *clockJudge) isLastClosed(check *crossCheck) bool {
	return check.number+1 == judge.closed.Load()
}

// exclude takes node i's vote away in this pool, for a restart delay, because its clock has made
// the jump j. It does nothing if a cross-check has settled the node's readings since the tracker
// compared them.
func (judge *clockJudge) exclude(i int, j clockJump) {
	now := judge.cfg.Clock.Mono()
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	if n := &judge.exclusions[i]; !n.settled {
		earlier, _ := n.fault.(clockFault)
		n.until, n.fault = now.Add(judge.cfg.restartDelay), clockFault{j, earlier.reported}
	}
}

// open begins a cross-check of node i's jump, and wakes the other nodes to answer it. It returns
// nil if the jump is settled already, or has to wait its turn: the tracker then asks again later.
func (judge *clockJudge) open(i int, j clockJump) *crossCheck {
	now := judge.cfg.Clock.Mono()
	judge.table.mu.Lock()
	n := &judge.exclusions[i]
	repeated := now < n.quietUntil && judge.cfg.isSmallJump(j)

	// A wrong rate jumps again and again. Cross-checks without a pause would delay the requests to
	// all other nodes.
	lastClosed := n.quietUntil.Add(-judge.cfg.restartDelay)
	tooSoon := repeated && now.Sub(lastClosed) < 3*judge.cfg.MaxClockAge()
	if n.settled || judge.current.Load() != nil || tooSoon {
		judge.table.mu.Unlock()
		return nil
	}
	check := &crossCheck{number: judge.closed.Load(), suspect: i, jump: j, repeated: repeated,
		deadline: now.Add(crossCheckTimeouts * judge.cfg.BaseTimeout), answers: make([]clockAnswer, len(judge.exclusions))}
	check.answers[i] = clockAnswer{deviates, j, true}
	check.timer = time.AfterFunc(check.deadline.Sub(now), func() { judge.expire(check) })
	judge.current.Store(check)
	judge.table.mu.Unlock()
	judge.table.wake()
	return check
}

// expire is called by a cross-check's timer, and ends it with the answers that it has. The deadline
// is by the pool's clock, which may lag behind a timer; then the timer is set again.
func (judge *clockJudge) expire(check *crossCheck) {
	left := check.deadline.Sub(judge.cfg.Now().Mono)
	judge.tryClose(check)
	if judge.current.Load() == check {
		check.timer.Reset(left)
	}
}

// hear takes node i's answer, and ends the cross-check if that decides it. A final answer is
// replaced only by one that proves something: that the node's clock agrees with ours, or that it
// has jumped.
func (judge *clockJudge) hear(check *crossCheck, i int, said clockAnswer) {
	judge.table.mu.Lock()
	if !check.answers[i].final || said.verdict == agrees || said.jump.proven() {
		check.answers[i] = said
	}
	judge.table.mu.Unlock()
	judge.tryClose(check)
}

// tryClose ends a cross-check if its outcome is certain, or if no more answers will come in time,
// and carries the outcome out. Several goroutines may try at once; only one of them ends it.
func (judge *clockJudge) tryClose(check *crossCheck) {
	now := judge.cfg.Clock.Mono()
	judge.table.mu.Lock()
	result := judge.countAnswersLocked(check, now).outcome(len(judge.exclusions)/2+1, check.repeated)
	if result == outcomePending || !judge.current.CompareAndSwap(check, nil) {
		judge.table.mu.Unlock()
		return
	}
	check.timer.Stop()
	check.outcome = result
	judge.closed.Add(1)
	if result == blameOurClock {
		// If the servers' clocks went ahead, ours has missed that time, and must catch up. If ours
		// went ahead, that has only shortened our locks.
		by := check.ourError()
		how, missed, advice := "stood still for", by, ClockStopsAdvice
		if check.jump.direction == behind {
			how, missed, advice = "went ahead by", 0, ""
		}
		judge.blameOurClockLocked(check, now, missed)
		judge.table.mu.Unlock()
		why := reason.Format("our own clock %s %v, by most of the nodes' clocks%s", how, by.Round(time.Millisecond), advice)
		judge.cfg.Pool.ClockMissed(missed)
		judge.cfg.Pool.Report(Event{Kind: ClockWrong, Why: why})
	} else {
		fault, isNews := judge.settleSuspectLocked(check, now)
		judge.table.mu.Unlock()
		if isNews {
			judge.reportExclusion(check.suspect, fault, result != blameNobody)
		}
	}
	judge.table.wake()
}

// countAnswersLocked counts the answers so far. The count is complete at the deadline, or when
// every node in reach has given a final answer.
func (judge *clockJudge) countAnswersLocked(check *crossCheck, now clock.Mono) clockTally {
	t := clockTally{complete: true}
	for i, said := range check.answers {
		n := &judge.table.nodes[i]
		switch {
		case said.verdict == agrees:
			t.agree++
			t.sound++
		case said.verdict == deviates:
			t.deviate++
		case said.verdict == steady && now >= judge.exclusions[i].until, n.state == unseen:
			// A steady clock counts unless it is excluded itself. So does a node that was never
			// connected, because no lock rests on it.
			t.sound++
		}
		if !said.final && n.state != unseen && n.state != away && now < check.deadline {
			t.complete = false
		}
	}
	return t
}

// settleSuspectLocked applies an outcome that does not blame our clock. The suspect is excluded for
// a restart delay from now, and if its fault is certain, its marker is invalidated. It returns the
// fault, and whether that is more than the operator has been told lately.
func (judge *clockJudge) settleSuspectLocked(check *crossCheck, now clock.Mono) (_ clockFault, isNews bool) {
	n := &judge.exclusions[check.suspect]

	// A jump between two runs only tests our own clock. The new run may be on another machine,
	// whose other time has expired no key.
	if check.jump.acrossRuns {
		n.until, n.fault, n.settled = 0, nil, true
		return clockFault{}, false
	}

	// Report a finding only if it is more certain than the last one. blameSuspect reads like
	// blameSuspectLocally, and so counts as that.
	known := outcomePending
	if earlier, ok := n.fault.(clockFault); ok && now < n.quietUntil {
		known = earlier.reported
	}
	fault := clockFault{check.jump, max(known, min(check.outcome, blameSuspectLocally))}
	n.until, n.quietUntil, n.fault = now.Add(judge.cfg.restartDelay), now.Add(judge.cfg.restartDelay), fault
	n.settled = true
	if check.outcome == blameSuspect {
		judge.table.nodes[check.suspect].invalidateMarker()
	}
	return fault, fault.reported > known
}

// reportExclusion tells the operator how node i's clock has jumped. blamed is false if the other
// nodes could not tell whose clock is wrong.
func (judge *clockJudge) reportExclusion(i int, how error, blamed bool) {
	event := Event{Kind: ClockWrong, Node: judge.cfg.Nodes[i], Why: reason.Text(how.Error())}
	if !blamed {
		event.Kind = Advice
		event.Why = reason.Format("%v, and the other nodes cannot tell which clock is wrong: this pool does without its vote for %v. "+
			"Check the time synchronisation of both machines", how, Readable(judge.cfg.restartDelay))
	}
	judge.cfg.Pool.Report(event)
}
