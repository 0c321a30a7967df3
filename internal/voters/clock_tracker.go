package voters

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Tracker follows the clock of one node's server. It belongs to the node's goroutine, except for Stats.
type clockTracker struct {
	judge *clockJudge
	node  int

	run       protocol.Run
	readings  clockBaselines // of that run's clock
	corrected time.Duration  // the corrections of our clock that the readings include
	stats     atomic.Pointer[ClockStats]

	strictUntil clock.Mono // until then no further step back is forgiven
}

// Finding is what a reading shows of a server's clock.
type clockResult uint8

// The findings. The votes that came with a reading count unless it is Doubted or Jumped: then that clock or ours is wrong.
const (
	clockSound   clockResult = iota
	clockSetBack             // by a step that is forgiven. But our clock may have gone ahead instead, so a wait that it is measuring has to begin anew
	clockDoubted             // because of an earlier reading
	clockJumped              // this very reading proves a jump
)

// Counts returns whether the votes that came with the reading count.
func (f clockResult) counts() bool { return f < clockDoubted }

// NewTracker returns the Tracker of one of an Arbiter's nodes.
func newClockTracker(judge *clockJudge, node int) *clockTracker {
	return &clockTracker{judge: judge, node: node}
}

// NewRun says that further readings are of another run, and so perhaps of another machine.
func (t *clockTracker) newRun(run protocol.Run) {
	t.run, t.readings = run, t.readings.forNewRun(t.judge.cfg.runTolerance)
}

// Compare compares a reading with earlier ones.
func (t *clockTracker) compare(s ClockSample) clockResult {
	judge, cfg, b := t.judge, t.judge.cfg, &t.readings
	if cfg.Guard == 0 || s.Micros == 0 {
		return clockSound
	}

	// 1. Catch up with what has happened since the last reading.
	putForward := cfg.Clock.Corrected() - t.corrected
	if putForward != 0 {
		b.shift(putForward)
		t.corrected += putForward
	}
	if judge.wasInFlight(s) {
		return clockDoubted
	}
	if putForward != 0 {
		return clockSound // that may have happened during this reading; the next one shows what this one would have
	}
	if judge.takeSettled(t.node) {
		judge.hearLate(t.run, b, s)
		t.dropSettled()
	}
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

	// 3. Ask the other nodes, or answer them.
	t.requestCrossCheck()
	if check := judge.current.Load(); check != nil && check.suspect != t.node {
		said := cfg.answerCrossCheck(b, check.jump)
		if said.verdict == deviates {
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

// maxStepBack is the largest step back that is forgiven. It covers a leap second, and the usual corrections of a VM's clock.
const maxStepBack = 2 * time.Second

// forgiveStepBack begins a new series with a reading that shows a small step back, and returns whether it has done so.
//
// Such a step is common, and harmless: keys last a little longer. But a clock that runs slow shows as one small step after another, and so
// does ours if it runs fast. So only one step in each wait is forgiven.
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

// WantsReading returns whether the clock must be read now, for an inquiry or after one.
func (t *clockTracker) wantsReading() bool {
	if check := t.judge.current.Load(); check != nil {
		t.judge.tryClose(check) // a node that it waits for may have gone away
	}
	t.requestCrossCheck()
	return t.judge.wantsReading(t.node)
}

// dropSettled drops the readings that would show again what an inquiry has settled.
func (t *clockTracker) dropSettled() {
	b := &t.readings
	switch check := b.check; {
	case check == nil || !t.judge.isLastClosed(check):
		*b = clockBaselines{} // our own clock may have gone wrong after the last reading
	case check.outcome == blameNobody && t.judge.cfg.isSmallJump(b.unsettled):
		b.unsettled, b.check = clockJump{}, nil // a wrong rate adds up until the other nodes can tell
	default:
		b.restart()
	}
}

// askWitnesses opens an inquiry if this clock has jumped, and it is its turn.
func (t *clockTracker) requestCrossCheck() {
	if b := &t.readings; b.unsettled.proven() {
		if check := t.judge.open(t.node, b.unsettled); check != nil {
			b.check = check
			t.judge.tryClose(check) // there may be nobody to wait for
		}
	}
}

// Stats is a server's clock as it was last compared with this machine's.
type ClockStats struct {
	Offset    time.Duration // how far it is ahead of this machine's wall clock
	Bound     time.Duration // by how much Offset may be wrong: half a round trip
	Rate      float64       // how much faster than ours it runs, as a share: 0.01 is 1 %
	RateBound float64       // by how much Rate may be wrong; 0 until Rate is known
}

// Stats returns the last comparison. Any goroutine may call it.
func (t *clockTracker) lastStats() ClockStats {
	if c := t.stats.Load(); c != nil {
		return *c
	}
	return ClockStats{}
}

// rateWindow is the longest time over which Stats measures a rate.
const rateWindow = 30 * time.Second

// updateStats stores what Stats shows of the clock. Its rate is counted from an earlier reading.
func (t *clockTracker) updateStats(s ClockSample) {
	c := t.lastStats()
	c.Offset, c.Bound = time.Duration(s.Micros-time.Now().UnixMicro())*time.Microsecond+s.roundTrip()/2, s.roundTrip()/2
	if share, bound, ok := measureRate(t.readings.oldest(min(t.judge.cfg.Guard, rateWindow)), s); ok {
		c.Rate, c.RateBound = share, bound
	}
	t.stats.Store(&c)
}
