package voters

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// Package clockcheck notices that a clock has jumped or runs at a wrong rate, and finds out whether it is a server's or ours.
//
// Each node has a Tracker, which compares every reading of its server's clock with earlier ones. If they differ by more than the drift and the
// round trips explain, the pool's Arbiter excludes the node and opens an inquiry, in which the other Trackers say what their clocks did
// meanwhile. If the wrong clock is the server's, the node stays excluded for a wait. If it is ours, it is corrected, and new locks pause.
// One small step back in each wait needs no inquiry, because it ends no key early.
//
// The package sends nothing: its callers read the servers' clocks.

// Arbiter decides whose clock is wrong, in one inquiry at a time. Any goroutine may use it.
type clockJudge struct {
	cfg      *config // set by newClockJudge, then read-only, like the next two
	table    *nodeTable
	settings *settingsCheck

	// Written under the host's mutex.
	current     atomic.Pointer[crossCheck] // nil while no clock is in doubt
	closed      atomic.Uint64              // how many inquiries are over
	pausedUntil clock.AtomicMono           // until then no new locks, because our own clock was wrong

	// Guarded by the host's mutex.
	exclusions []clockExclusion
	ownFault   *ownClockFault // the last one; nil if our clock was never wrong
}

// exclusion is what is held against one node's clock.
type clockExclusion struct {
	until      clock.Mono // this pool does not count its vote before then, whatever its marker says
	fault      error      // why: a clockFault, or nil
	quietUntil clock.Mono // until then another jump is not reported
	settled    bool       // an inquiry has dealt with what its readings show: the next one is due at once, and begins a new series
}

// clockFault says why a node is excluded.
type clockFault struct {
	jump     clockJump
	reported crossCheckOutcome // the most certain one that the operator knows
}

func (f clockFault) Error() string {
	by := f.jump.least.Round(time.Millisecond).String()
	if f.jump.direction == ahead {
		return "its clock went ahead of ours by " + by
	}
	return "its clock fell behind ours by " + by
}

// NewArbiter returns an Arbiter that doubts no clock.
func newClockJudge(cfg *config, t *nodeTable, sc *settingsCheck) *clockJudge {
	return &clockJudge{cfg: cfg, table: t, settings: sc, exclusions: make([]clockExclusion, len(cfg.Nodes))}
}

// IsInquiring returns whether a clock is in doubt.
func (judge *clockJudge) isChecking() bool { return judge.current.Load() != nil }

// ExclusionLocked returns until when node i's vote does not count, and why. That time may have passed, or be 0.
func (judge *clockJudge) exclusionLocked(i int) (until clock.Mono, why error) {
	return judge.exclusions[i].until, judge.exclusions[i].fault
}

// ExcludedUntil returns the time of ExclusionLocked.
func (judge *clockJudge) excludedUntil(i int) clock.Mono {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	return judge.exclusions[i].until
}

// NewRunLocked ends node i's exclusion, which was that of another run.
func (judge *clockJudge) newRunLocked(i int) {
	judge.exclusions[i].until, judge.exclusions[i].fault = 0, nil
}

// wantsReading returns whether node i's clock must be read, for an inquiry or after one.
func (judge *clockJudge) wantsReading(i int) bool {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	check := judge.current.Load()
	return judge.exclusions[i].settled || check != nil && !check.answers[i].final
}

// takeSettled returns, once, that an inquiry has settled what node i's clock showed.
func (judge *clockJudge) takeSettled(i int) (settled bool) {
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	settled, judge.exclusions[i].settled = judge.exclusions[i].settled, false
	return settled
}

// isLastClosed returns whether q is over, and no inquiry has ended since.
func (judge *clockJudge) isLastClosed(check *crossCheck) bool {
	return check.number+1 == judge.closed.Load()
}

// exclude takes a node's vote away in this pool, unless an inquiry has settled the jump since it was read.
func (judge *clockJudge) exclude(i int, j clockJump) {
	now := judge.cfg.Clock.Mono()
	judge.table.mu.Lock()
	defer judge.table.mu.Unlock()
	if n := &judge.exclusions[i]; !n.settled {
		earlier, _ := n.fault.(clockFault)
		n.until, n.fault = now.Add(judge.cfg.restartDelay), clockFault{j, earlier.reported}
	}
}

// open begins an inquiry into a jump of node i. It returns nil if the jump is settled or has to wait.
func (judge *clockJudge) open(i int, j clockJump) *crossCheck {
	now := judge.cfg.Clock.Mono()
	judge.table.mu.Lock()
	n := &judge.exclusions[i]
	repeated := now < n.quietUntil && judge.cfg.isSmallJump(j)
	// A wrong rate jumps again and again. Inquiries without a pause would delay the requests to all other nodes.
	lastClosed := n.quietUntil.Add(-judge.cfg.restartDelay)
	if n.settled || judge.current.Load() != nil || repeated && now.Sub(lastClosed) < 3*judge.cfg.MaxClockAge() {
		judge.table.mu.Unlock()
		return nil
	}
	check := &crossCheck{number: judge.closed.Load(), suspect: i, jump: j, repeated: repeated, deadline: now.Add(crossCheckTimeouts * judge.cfg.BaseTimeout),
		answers: make([]clockAnswer, len(judge.exclusions))}
	check.answers[i] = clockAnswer{deviates, j, true}
	check.timer = time.AfterFunc(check.deadline.Sub(now), func() { judge.expire(check) })
	judge.current.Store(check)
	judge.table.mu.Unlock()
	judge.table.wake()
	return check
}

// expire ends an inquiry at its deadline by the pool's clock, which may lag behind a timer.
func (judge *clockJudge) expire(check *crossCheck) {
	left := check.deadline.Sub(judge.cfg.Now().Mono)
	judge.tryClose(check)
	if judge.current.Load() == check {
		check.timer.Reset(left)
	}
}

// hear takes node i's answer. A final one yields only to proof.
func (judge *clockJudge) hear(check *crossCheck, i int, said clockAnswer) {
	judge.table.mu.Lock()
	if !check.answers[i].final || said.verdict == agrees || said.jump.proven() {
		check.answers[i] = said
	}
	judge.table.mu.Unlock()
	judge.tryClose(check)
}

// tryClose ends an inquiry if its outcome is certain, or if no more answers will come in time.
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
		by := check.ourError()
		how, missed := "stood still for", by
		if check.jump.direction == behind {
			how, missed = "went ahead by", 0
		}
		judge.blameOurClockLocked(check, now, missed)
		judge.table.mu.Unlock()
		why := reason.Format("our own clock %s %v, by most of the nodes' clocks", how, by.Round(time.Millisecond))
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

// countAnswersLocked counts the answers so far. The host must be locked.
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
		case said.verdict == steady && now >= judge.exclusions[i].until, n.state == unseen: // no lock rests on one that was never connected
			t.sound++
		}
		if !said.final && n.state != unseen && n.state != away && now < check.deadline {
			t.complete = false
		}
	}
	return t
}

// settleSuspectLocked excludes the suspect of an inquiry that has ended, and returns what to tell the operator. The host must be locked.
func (judge *clockJudge) settleSuspectLocked(check *crossCheck, now clock.Mono) (_ clockFault, isNews bool) {
	n := &judge.exclusions[check.suspect]
	if check.jump.acrossRuns { // another machine has another clock, which has expired no key
		n.until, n.fault, n.settled = 0, nil, true
		return clockFault{}, false
	}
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

func (judge *clockJudge) reportExclusion(i int, how error, blamed bool) {
	event := Event{Kind: ClockWrong, Node: judge.cfg.Nodes[i], Why: reason.Text(how.Error())}
	if !blamed {
		event.Kind = Advice
		event.Why = reason.Format("%v, and the other nodes cannot tell which clock is wrong: this pool does without its vote for %v. "+
			"Check the time synchronisation of both machines", how, Readable(judge.cfg.restartDelay))
	}
	judge.cfg.Pool.Report(event)
}
