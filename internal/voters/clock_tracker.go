package voters

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Rule 5 (docs/safety.md): a server whose clock jumps ahead or runs fast expires a key while its
// holder still trusts it, and can then grant the lock again. A client whose own clock stands still,
// as in a paused VM, trusts its locks for too long. Both show as a jump of the server's clock
// against ours: a deviation between two readings that neither the allowed drift nor the round trips
// explain.
//
// So each node has a tracker that compares every reading of its server's clock with earlier ones.
// The grant of an acquire carries the server's time, so a jump shows before that grant counts.
// Between acquires, the periodic readings show it. The tracker then has the pool's clockJudge
// exclude the node, and open a cross-check, in which the other nodes' trackers say what their
// clocks did meanwhile. That settles the jump: it decides whose clock is wrong (clock_judge.go).

// clockTracker follows the clock of one node's server. It belongs to the node's goroutine, except
// for lastStats.
type clockTracker struct {
	judge *clockJudge
	node  int

	run      protocol.Run   // that the server is in
	readings clockBaselines // of that run's clock
	// corrected is the sum of the corrections of our clock by which the readings have been shifted.
	corrected time.Duration
	stats     atomic.Pointer[ClockStats]

	strictUntil clock.Mono // no further step back is forgiven before this time
}

// clockResult is what a reading shows of a server's clock.
type clockResult uint8

const (
	clockSound   clockResult = iota // nothing is wrong
	clockSetBack                    // it has made a small step back, which is forgiven
	// clockDoubted means that an earlier jump is not settled, or the reading overlaps a fault of
	// our own clock.
	clockDoubted
	clockJumped // this very reading proves a jump
)

// counts returns whether the votes that came with the reading count. They do not if that clock or
// ours may be wrong.
func (f clockResult) counts() bool { return f < clockDoubted }

func newClockTracker(judge *clockJudge, node int) *clockTracker {
	return &clockTracker{judge: judge, node: node}
}

// newRun says that further readings are of another run (after a restart or a failover), and so
// perhaps of another machine.
func (t *clockTracker) newRun(run protocol.Run) {
	t.run, t.readings = run, t.readings.forNewRun(t.judge.cfg.runTolerance)
}

// compare compares a reading with earlier ones. It reports a jump to the judge, and answers the
// cross-check of another node if one is open. Without a guard, no clock is compared.
func (t *clockTracker) compare(s ClockSample) clockResult {
	judge, cfg, b := t.judge, t.judge.cfg, &t.readings
	if cfg.Mode() == BestEffort || s.Micros == 0 {
		return clockSound
	}

	// 1. Catch up with what has happened since the last reading: our clock may have been corrected,
	// and a cross-check may have ended.
	putForward := cfg.Clock.Corrected() - t.corrected
	if putForward != 0 {
		b.shift(putForward)
		t.corrected += putForward
	}
	if judge.wasInFlight(s) {
		return clockDoubted
	}
	if putForward != 0 {
		// The correction may have fallen within this reading, which is then useless. The next one
		// shows what this one would have.
		return clockSound
	}
	if judge.takeSettled(t.node) {
		judge.hearLate(t.run, b, s)
		t.dropSettled()
	}
	// After a long gap, as in an idle pool, nothing rests on the old readings any more, and a jump
	// since then has done no harm.
	if clock.Elapsed(b.last.Heard, s.Asked) > cfg.clockRetention {
		*b = clockBaselines{}
	}

	// 2. Compare.
	setBack := t.forgiveStepBack(s)
	jumped := b.compare(cfg.Drift, s)
	if b.keep(s, cfg.MaxClockAge()/4) && !jumped {
		t.updateStats(s)
	}
	if jumped {
		judge.exclude(t.node, b.unsettled)
	}

	// 3. Ask the other nodes about this clock's jump, or answer them about another's.
	t.requestCrossCheck()
	if check := judge.current.Load(); check != nil && check.suspect != t.node {
		said := cfg.answerCrossCheck(b, check.jump)
		if said.verdict == deviates {
			// This clock has jumped alike, so that cross-check settles its jump, too.
			b.check = check
		}
		judge.hear(check, t.node, said)
	}
	switch {
	case jumped:
		return clockJumped
	case b.unsettled.proven():
		return clockDoubted
	case setBack:
		return clockSetBack
	}
	return clockSound
}

// maxStepBack is the largest step back that is forgiven. It covers a leap second, and the usual
// corrections of a VM's clock.
const maxStepBack = 2 * time.Second

// forgiveStepBack begins a new series with a reading that shows a small step back, and returns
// whether it has done so.
//
// Such a step is common, and harmless: keys last a little longer. But a clock that runs slow shows
// as one small step after another, and so does ours if it runs fast. So only one step in each
// restart delay is forgiven, and none while an earlier jump is unsettled.
func (t *clockTracker) forgiveStepBack(s ClockSample) bool {
	cfg, b := t.judge.cfg, &t.readings
	if !b.isComparable() || b.unsettled.proven() || s.Heard.Mono < t.strictUntil {
		return false
	}
	if back := measureJump(cfg.Drift, behind, b.lower, s); !back.proven() || back.excess > maxStepBack {
		return false
	}
	t.strictUntil, b.last = s.Heard.Mono.Add(cfg.restartDelay), s
	b.restart()
	return true
}

// wantsReading returns whether the server's clock must be read now: to answer a cross-check, or to
// begin a new series after one. Each step of the node calls it, so it also moves cross-checks on
// that no reading would: it closes one that is complete, and opens one that had to wait.
func (t *clockTracker) wantsReading() bool {
	if check := t.judge.current.Load(); check != nil {
		t.judge.tryClose(check) // a node that it waits for may have gone away
	}
	t.requestCrossCheck()
	return t.judge.wantsReading(t.node)
}

// dropSettled drops the readings that would show again what a cross-check has just settled. Usually
// the last reading stays, as the beginning of a new series.
func (t *clockTracker) dropSettled() {
	b := &t.readings
	switch check := b.check; {
	case check == nil || !t.judge.isLastClosed(check):
		// This node's readings had no part in the last cross-check, and our own clock may have gone
		// wrong after the newest of them.
		*b = clockBaselines{}
	case check.outcome == blameNobody && t.judge.cfg.isSmallJump(b.unsettled):
		// The jump was too small for the other nodes to judge. Keep the readings, so that a wrong
		// rate adds up until they can.
		b.unsettled, b.check = clockJump{}, nil
	default:
		b.restart()
	}
}

// requestCrossCheck opens a cross-check if this clock has an unsettled jump, and the judge is ready
// for one.
func (t *clockTracker) requestCrossCheck() {
	if b := &t.readings; b.unsettled.proven() {
		if check := t.judge.open(t.node, b.unsettled); check != nil {
			b.check = check
			t.judge.tryClose(check) // there may be nobody to wait for
		}
	}
}
