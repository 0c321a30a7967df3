package clockcheck

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// ownFault is an inquiry's conclusion that our own clock was wrong. The nodes' clocks may have been set instead, which expires keys early, so
// the pool takes no new lock for a whole wait. But if three servers have moved alike and none objects, the fault is ours beyond reasonable
// doubt, as after a pause of our VM. Then new locks pause only until a connected holder would have noticed a step: a new pool does not
// wait either. The correction of our clock has shortened all validities and witness leases.
type ownFault struct {
	inquiry      *inquiry   // set by blameOurClockLocked, then read-only, like the next four
	from         clock.Mono // when it ended; monotonic, after the correction
	brief, whole clock.Mono // when new locks may be taken in either case
	streak       int        // small jumps in a row, each within a wait of the last

	alike    map[protocol.Run]bool // the servers that have moved; guarded by the host's mutex, like the field below
	disputed bool                  // the whole wait applies, however many they are
}

const (
	enoughClocks = 3 // so many servers are not set by the same amount at the same time
	rateStreak   = 3 // so many small jumps are a wrong rate, which a correction does not end
)

// Barred returns for how long no new lock may be taken because our own clock was wrong; 0 if it was not.
func (a *Arbiter) Barred() time.Duration {
	until := a.barred.Load()
	if until == 0 {
		return 0
	}
	return max(0, until.Sub(a.cfg.Clock.Mono()))
}

// DoubtsOurClock returns whether our clock is being checked, or was wrong within the last wait.
func (a *Arbiter) DoubtsOurClock() bool {
	a.host.Lock()
	defer a.host.Unlock()
	return a.current.Load() != nil || a.ownFault != nil && a.cfg.Clock.Mono() < a.ownFault.whole
}

// blameOurClockLocked bars new locks after an inquiry. Our clock is about to be put forward by missed. The host must be locked.
func (a *Arbiter) blameOurClockLocked(q *inquiry, now clock.Mono, missed time.Duration) {
	noticed := min(a.cfg.MaxAge+(inquiryTimeouts+1)*a.cfg.Timeout, a.cfg.Wait)
	from := now.Add(missed)
	f := &ownFault{inquiry: q, from: from, brief: from.Add(max(noticed, a.Barred())), whole: from.Add(a.cfg.Wait), alike: map[protocol.Run]bool{}}
	if a.cfg.isSmall(q.jump) {
		f.streak = 1
		if last := a.ownFault; last != nil && now < last.whole {
			f.streak += last.streak
		}
	}
	f.disputed = f.streak >= rateStreak || a.host.IsQuarantinedLocked() // the correction shortens a quarantine
	for i := range a.nodes {
		n := &a.nodes[i]
		f.disputed = f.disputed || now < n.quietUntil // an earlier inquiry has excluded the node, and that ends here
		f.hear(a.host.NodeLocked(i).Run, q.answers[i].verdict)
		*n = exclusion{settled: true}
	}
	a.ownFault = f
	a.barred.Store(f.barsUntil())
}

func (f *ownFault) hear(run protocol.Run, said verdict) {
	switch said {
	case deviates:
		f.alike[run] = true
	case agrees:
		f.disputed = true
	}
}

func (f *ownFault) barsUntil() clock.Mono {
	if len(f.alike) >= enoughClocks && !f.disputed {
		return f.brief
	}
	return f.whole
}

// wasInFlight returns whether a reading was asked for before the last inquiry that blamed our clock had ended.
func (a *Arbiter) wasInFlight(s Sample) bool {
	if a.barred.Load() == 0 {
		return false
	}
	a.host.Lock()
	defer a.host.Unlock()
	return s.Asked.Mono < a.ownFault.from
}

// hearLate takes a run's first reading after an inquiry, and its earlier ones. An inquiry that blames our clock ends with a majority's
// answers, because held locks cannot wait for the rest.
func (a *Arbiter) hearLate(run protocol.Run, earlier *baselines, s Sample) {
	a.host.Lock()
	defer a.host.Unlock()
	f := a.ownFault
	if f == nil || !a.isLastClosed(f.inquiry) || earlier.last.Micros == 0 {
		return
	}
	b, j := *earlier, f.inquiry.jump
	b.compare(a.cfg.Drift, s)
	switch own := b.unsettled; {
	case own.proven() && own.resembles(j):
		f.hear(run, deviates)
	case a.Barred() > 0 && (own.proven() || measure(a.cfg.Drift, j.direction, earlier.oldest(2*a.cfg.MaxAge), s).most < j.least/2):
		f.disputed = true
	}
	a.barred.Store(f.barsUntil())
}
