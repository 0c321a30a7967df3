package voters

import "time"

// This file keeps figures about a server's clock for the pool's statistics. No vote depends on
// them.

// ClockStats is a server's clock as it was last compared with this machine's.
type ClockStats struct {
	Offset    time.Duration // how far it is ahead of this machine's wall clock
	Bound     time.Duration // by how much Offset may be wrong
	Rate      float64       // how much faster than ours it runs, as a share: 0.01 is 1 %
	RateBound float64       // by how much Rate may be wrong; 0 until Rate is known
}

// rateWindow is the longest time over which ClockStats.Rate is measured.
const rateWindow = 30 * time.Second

// ClockStats returns the last comparison of the server's clock with ours. Any goroutine may call
// it.
func (v *Voter) ClockStats() ClockStats { return v.tracker.lastStats() }

// lastStats returns what updateStats has stored last; the zero value before that. Any goroutine may
// call it.
func (t *clockTracker) lastStats() ClockStats {
	if c := t.stats.Load(); c != nil {
		return *c
	}
	return ClockStats{}
}

// updateStats stores the clock's offset by a new reading, and its rate since an earlier one. If
// that is too recent, the last rate stays.
func (t *clockTracker) updateStats(s ClockSample) {
	c, tick := t.lastStats(), t.judge.cfg.Drift.Tick
	c.Offset, c.Bound = time.Duration(s.Micros-time.Now().UnixMicro())*time.Microsecond+s.roundTrip()/2, s.errorBound(tick)
	if share, bound, ok := measureRate(t.readings.oldest(min(t.judge.cfg.Guard, rateWindow)), s, tick); ok {
		c.Rate, c.RateBound = share, bound
	}
	t.stats.Store(&c)
}
