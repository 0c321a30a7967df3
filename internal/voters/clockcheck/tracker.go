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
}

// NewTracker returns the Tracker of one of an Arbiter's nodes.
func NewTracker(a *Arbiter, node int) *Tracker { return &Tracker{arbiter: a, node: node} }

// NewRun says that further readings are of another run, and so perhaps of another machine.
func (t *Tracker) NewRun(run protocol.Run) {
	t.run, t.readings = run, t.readings.forNewRun(t.arbiter.cfg.RunTolerance)
}

// Compare compares a reading with earlier ones. Unless it is sound, the votes that came with it do not count: that clock or ours is wrong.
// jumped says that this very reading has shown a jump.
func (t *Tracker) Compare(s Sample) (sound, jumped bool) {
	a, cfg, b := t.arbiter, &t.arbiter.cfg, &t.readings
	if cfg.Guard == 0 || s.Micros == 0 {
		return true, false
	}

	// 1. Catch up with what has happened since the last reading.
	if corrected := cfg.Clock.Corrected(); corrected != t.corrected {
		b.shift(corrected - t.corrected)
		t.corrected = corrected
		return !a.wasInFlight(s), false // our clock was put forward, perhaps during this reading; the next one shows what this one would have
	}
	if a.wasInFlight(s) {
		return false, false
	}
	if a.takeSettled(t.node) {
		a.hearLate(t.run, b, s)
		t.dropSettled()
	}
	if clock.Elapsed(b.last.Heard, s.Asked) > cfg.Retention {
		*b = baselines{}
	}

	// 2. Compare.
	jumped = b.compare(cfg.Drift, s)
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
	return !b.unsettled.proven(), jumped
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
