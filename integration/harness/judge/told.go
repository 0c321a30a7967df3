package judge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// A holder that is never told of its loss has three ways to end: it finds out by itself, it gives the lock back too
// late, or it dies. None of these is recorded as a loss, so this file checks them separately.

// toldSlack returns how long after the end of its lock a holder may still give it back without having been told. The
// measured delay has a limited resolution. The report of a loss may be late by that much, and so may a holder that
// finds out by itself. So toldSlack is twice the slack. For the same reason the measured delay counts twice.
func (e *Evidence) toldSlack() time.Duration { return 2 * e.Slack }

// checkTold returns an error for each holder that outlived its lock and was never told. It also returns one if a
// majority was away from a holder for longer than the TTL and no loss at all was reported.
func (e *Evidence) checkTold() error {
	still := e.stalls()
	holds := holdsOf(e.Records)
	var errs []error
	for _, h := range holds {
		if h.told || h.last <= h.bound+e.toldSlack() {
			continue
		}
		late := h.last - h.bound - still[h.client].between(h.bound, h.last)
		if late <= e.toldSlack() {
			continue
		}
		if e.sum.NeverTold++; e.sum.NeverTold <= 5 {
			errs = append(errs, fmt.Errorf("%s was told nothing of the end of its lock on %v at %v (%s, fence %d), and had it still %v later, stalls not counted",
				h.client, h.resources, h.bound, h.hold, h.fence, late))
		}
	}
	if e.sum.NeverTold > len(errs) {
		errs = append(errs, fmt.Errorf("and %d more", e.sum.NeverTold-len(errs)))
	}
	if h, f := e.mustHaveLost(holds); h != nil && e.sum.Losses == 0 {
		errs = append(errs, fmt.Errorf("no loss was told at all, although %s had %v from %v to %v, and %s took a majority from it from %v to %v",
			h.client, h.resources, h.from, h.last, f.text, f.from, f.healed))
	}
	return errors.Join(errs...)
}

// mustHaveLost returns a hold that must have been lost, and the fault that explains it: the fault took a majority away
// for longer than the TTL, and the holder was there all that time.
func (e *Evidence) mustHaveLost(holds []*held) (*held, trouble) {
	for _, f := range e.troubles() {
		over := f.inPlace + e.TTL + e.toldSlack()
		if !f.effect.Has(Silences) || f.healing < over {
			continue
		}
		for _, h := range holds {
			if h.from < f.from && h.last > over && (f.client == "" || f.client == h.client) {
				return h, f
			}
		}
	}
	return nil, trouble{}
}

// stalls records when a process did not run, and how late its timers were otherwise.
type stalls struct {
	still []redlocktest.Record // from Began to At, in the order of Began
	late  []redlocktest.Record
}

func (e *Evidence) stalls() map[string]*stalls {
	all := map[string]*stalls{}
	of := func(client string) *stalls {
		if all[client] == nil {
			all[client] = &stalls{}
		}
		return all[client]
	}
	frozen := map[int64]time.Duration{}
	for _, rec := range e.Records {
		switch {
		case rec.Kind == redlocktest.Frozen:
			of(rec.Client).still = append(of(rec.Client).still, rec)
		case rec.Kind == redlocktest.Delayed:
			of(rec.Client).late = append(of(rec.Client).late, rec)
		case rec.Kind == redlocktest.Fault && e.Effects[rec.Text].Has(Pauses):
			frozen[rec.Value] = rec.At
		case rec.Kind == redlocktest.Healed && e.Effects[rec.Text].Has(Pauses): // it may not live long enough to record that itself
			of(rec.Client).still = append(of(rec.Client).still, redlocktest.Record{Began: frozen[rec.Value], At: rec.At})
		}
	}
	for _, s := range all {
		slices.SortFunc(s.still, func(a, b redlocktest.Record) int { return cmp.Compare(a.Began, b.Began) })
	}
	return all
}

// between returns for how long a process did not run between from and to, plus twice the largest delay of its timers
// around then.
func (s *stalls) between(from, to time.Duration) time.Duration {
	if s == nil {
		return 0
	}
	var sum, worst time.Duration
	counted := from
	for _, rec := range s.still {
		if a, b := max(rec.Began, counted), min(rec.At, to); b > a {
			sum += b - a
			counted = b
		}
	}
	for _, rec := range s.late {
		if rec.Began < to && rec.At > from {
			worst = max(worst, rec.Late)
		}
	}
	return sum + 2*worst
}
