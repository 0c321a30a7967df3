package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// ownFault is a check's conclusion that our own clock was wrong. The nodes' clocks may have been set instead, which expires keys early, so
// the pool takes no new lock for a whole wait. But if three servers have moved alike and none objects, the fault is ours beyond reasonable
// doubt, as after a pause of our VM. Then new locks pause only until a connected holder would have noticed a step: a new pool does not
// wait either. The correction of our clock has shortened all validities and witness leases.
type ownFault struct {
	check        *clockCheck // set by blameOurClockLocked, then read-only, like the next four
	from         clock.Mono  // when it ended; monotonic, after the correction
	brief, whole clock.Mono  // when new locks may be taken in either case
	streak       int         // small jumps in a row, each within a wait of the last

	alike    map[protocol.Run]bool // the servers that have moved; guarded by Voters.mu, like the field below
	disputed bool                  // the whole wait applies, however many they are
}

const (
	enoughClocks = 3 // so many servers are not set by the same amount at the same time
	rateStreak   = 3 // so many small jumps are a wrong rate, which a correction does not end
)

// blameOurClockLocked bars new locks after a check. Our clock is about to be put forward by missed. vs.mu must be held.
func (vs *Voters) blameOurClockLocked(check *clockCheck, now clock.Mono, missed time.Duration) {
	noticed := min(vs.MaxClockAge()+(checkTimeouts+1)*vs.Timeout, vs.watch)
	from := now.Add(missed)
	f := &ownFault{check: check, from: from, brief: from.Add(max(noticed, vs.Barred())), whole: from.Add(vs.watch), alike: map[protocol.Run]bool{}}
	if vs.isSmall(check.jump) {
		f.streak = 1
		if last := vs.voters[check.suspect].ownFault; last != nil && now < last.whole {
			f.streak += last.streak
		}
	}
	f.disputed = f.streak >= rateStreak || vs.Quarantine() > 0 // the correction shortens a quarantine
	for i := range vs.nodes {
		n := &vs.nodes[i]
		f.disputed = f.disputed || now < n.quietUntil // an earlier check has excluded the node, and that ends here
		f.hear(n.run, check.answers[i].verdict)
		n.excluded, n.clockFault, n.quietUntil, n.compare = 0, nil, 0, true
		vs.voters[i].ownFault = f
	}
	vs.barred.Store(f.barsUntil())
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

// wasInFlight returns whether a reading was asked for before the last check that blamed our clock had ended.
func (v *Voter) wasInFlight(s Sample) bool {
	if v.vs.barred.Load() == 0 {
		return false
	}
	v.vs.mu.Lock()
	defer v.vs.mu.Unlock()
	return s.Asked.Mono < v.ownFault.from
}

// testifyLate takes the node's first reading after a check. A check that blames our clock ends with a majority's answers, because held
// locks cannot wait for the rest.
func (v *Voter) testifyLate(s Sample) {
	vs := v.vs
	vs.mu.Lock()
	defer vs.mu.Unlock()
	f := v.ownFault
	if f == nil || f.check.number+1 != vs.checks.Load() || v.clocks.last.Micros == 0 {
		return
	}
	b, j := v.clocks, f.check.jump
	b.compare(vs.Drift, s)
	switch own := b.unsettled; {
	case own.proven() && own.resembles(j):
		f.hear(v.server.run, deviates)
	case vs.Barred() > 0 && (own.proven() || measure(vs.Drift, j.direction, v.clocks.oldest(2*vs.MaxClockAge()), s).most < j.least/2):
		f.disputed = true
	}
	vs.barred.Store(f.barsUntil())
}

// doubtsOurClock returns whether our clock is being checked, or was wrong within the last wait.
func (v *Voter) doubtsOurClock() bool {
	v.vs.mu.Lock()
	defer v.vs.mu.Unlock()
	return v.vs.check.Load() != nil || v.ownFault != nil && v.vs.Clock.Mono() < v.ownFault.whole
}
