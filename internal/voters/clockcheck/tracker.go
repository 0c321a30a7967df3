package clockcheck

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Tracker follows the clock of one node's server. It belongs to the node's goroutine, except for Stats.
type Tracker struct {
	arbiter *Arbiter
	node    int

	run       protocol.Run
	readings  baselines     // of that run's clock
	corrected time.Duration // the corrections of our clock that the readings include
	stats     atomic.Pointer[Stats]

	strictUntil clock.Mono // until then no further step back is forgiven
}

// Finding is what a reading shows of a server's clock.
type Finding uint8

// The findings. The votes that came with a reading count unless it is Doubted or Jumped: then that clock or ours is wrong.
const (
	Sound   Finding = iota
	SetBack         // by a step that is forgiven. But our clock may have gone ahead instead, so a wait that it is measuring has to begin anew
	Doubted         // because of an earlier reading
	Jumped          // this very reading proves a jump
)

// Counts returns whether the votes that came with the reading count.
func (f Finding) Counts() bool { return f < Doubted }

// NewTracker returns the Tracker of one of an Arbiter's nodes.
func NewTracker(a *Arbiter, node int) *Tracker { return &Tracker{arbiter: a, node: node} }

// NewRun says that further readings are of another run, and so perhaps of another machine.
func (t *Tracker) NewRun(run protocol.Run) {
	t.run, t.readings = run, t.readings.forNewRun(t.arbiter.cfg.RunTolerance)
}

// Compare compares a reading with earlier ones.
func (t *Tracker) Compare(s Sample) Finding {
	a, cfg, b := t.arbiter, &t.arbiter.cfg, &t.readings
	if cfg.Guard == 0 || s.Micros == 0 {
		return Sound
	}

	// 1. Catch up with what has happened since the last reading.
	putForward := cfg.Clock.Corrected() - t.corrected
	if putForward != 0 {
		b.shift(putForward)
		t.corrected += putForward
	}
	if a.wasInFlight(s) {
		return Doubted
	}
	if putForward != 0 {
		return Sound // that may have happened during this reading; the next one shows what this one would have
	}
	if a.takeSettled(t.node) {
		a.hearLate(t.run, b, s)
		t.dropSettled()
	}
	if clock.Elapsed(b.last.Heard, s.Asked) > cfg.Retention {
		*b = baselines{}
	}

	// 2. Compare.
	setBack := t.forgiveStepBack(s)
	jumped := b.compare(cfg.Drift, s)
	if b.keep(s, cfg.MaxAge/4) && !jumped {
		t.updateStats(s)
	}
	if jumped {
		a.exclude(t.node, b.unsettled)
	}

	// 3. Ask the other nodes, or answer them.
	t.askWitnesses()
	if q := a.current.Load(); q != nil && q.suspect != t.node {
		said := cfg.answerBy(b, q.jump)
		if said.verdict == deviates {
			b.inquiry = q
		}
		a.hear(q, t.node, said)
	}
	switch {
	case jumped:
		return Jumped
	case b.unsettled.proven():
		return Doubted
	case setBack:
		return SetBack
	}
	return Sound
}

// maxStepBack is the largest step back that is forgiven. It covers a leap second, and the usual corrections of a VM's clock.
const maxStepBack = 2 * time.Second

// forgiveStepBack begins a new series with a reading that shows a small step back, and returns whether it has done so.
//
// Such a step is common, and harmless: keys last a little longer. But a clock that runs slow shows as one small step after another, and so
// does ours if it runs fast. So only one step in each wait is forgiven.
func (t *Tracker) forgiveStepBack(s Sample) bool {
	cfg, b := &t.arbiter.cfg, &t.readings
	if !b.isComparable() || b.unsettled.proven() || s.Heard.Mono < t.strictUntil {
		return false
	}
	if back := measure(cfg.Drift, behind, b.lower, s); !back.proven() || back.excess > maxStepBack {
		return false
	}
	t.strictUntil, b.last = s.Heard.Mono.Add(cfg.Wait), s
	b.restart()
	return true
}

// WantsReading returns whether the clock must be read now, for an inquiry or after one.
func (t *Tracker) WantsReading() bool {
	if q := t.arbiter.current.Load(); q != nil {
		t.arbiter.tryClose(q) // a node that it waits for may have gone away
	}
	t.askWitnesses()
	return t.arbiter.wantsReading(t.node)
}

// dropSettled drops the readings that would show again what an inquiry has settled.
func (t *Tracker) dropSettled() {
	b := &t.readings
	switch q := b.inquiry; {
	case q == nil || !t.arbiter.isLastClosed(q):
		*b = baselines{} // our own clock may have gone wrong after the last reading
	case q.outcome == undecided && t.arbiter.cfg.isSmall(b.unsettled):
		b.unsettled, b.inquiry = jump{}, nil // a wrong rate adds up until the other nodes can tell
	default:
		b.restart()
	}
}

// askWitnesses opens an inquiry if this clock has jumped, and it is its turn.
func (t *Tracker) askWitnesses() {
	if b := &t.readings; b.unsettled.proven() {
		if q := t.arbiter.open(t.node, b.unsettled); q != nil {
			b.inquiry = q
			t.arbiter.tryClose(q) // there may be nobody to wait for
		}
	}
}

// Stats is a server's clock as it was last compared with this machine's.
type Stats struct {
	Offset    time.Duration // how far it is ahead of this machine's wall clock
	Bound     time.Duration // by how much Offset may be wrong: half a round trip
	Rate      float64       // how much faster than ours it runs, as a share: 0.01 is 1 %
	RateBound float64       // by how much Rate may be wrong; 0 until Rate is known
}

// Stats returns the last comparison. Any goroutine may call it.
func (t *Tracker) Stats() Stats {
	if c := t.stats.Load(); c != nil {
		return *c
	}
	return Stats{}
}

// rateWindow is the longest time over which Stats measures a rate.
const rateWindow = 30 * time.Second

// updateStats stores what Stats shows of the clock. Its rate is counted from an earlier reading.
func (t *Tracker) updateStats(s Sample) {
	c := t.Stats()
	c.Offset, c.Bound = time.Duration(s.Micros-time.Now().UnixMicro())*time.Microsecond+s.width()/2, s.width()/2
	if share, bound, ok := rate(t.readings.oldest(min(t.arbiter.cfg.Guard, rateWindow)), s); ok {
		c.Rate, c.RateBound = share, bound
	}
	t.stats.Store(&c)
}
