package judge

import (
	"errors"
	"fmt"

	"github.com/redlock/redlock/redlocktest"
)

// counter holds the recorded writes of one counter of the store.
type counter struct {
	first   redlocktest.Record // the write with the lowest value; Kind is "" if there is none
	unknown []redlocktest.Record
}

// writesOf returns the counters that were written, or may have been.
func writesOf(records []redlocktest.Record) map[string]*counter {
	all := map[string]*counter{}
	for _, rec := range records {
		if rec.Kind != redlocktest.Wrote && rec.Kind != redlocktest.WriteUnknown {
			continue
		}
		for _, name := range rec.Resources {
			if all[name] == nil {
				all[name] = &counter{}
			}
			switch c := all[name]; {
			case rec.Kind == redlocktest.WriteUnknown:
				c.unknown = append(c.unknown, rec)
			case c.first.Kind == "" || rec.Value < c.first.Value:
				c.first = rec
			}
		}
	}
	return all
}

// checkStore checks the store's counters, from their first value, which is 1, to their final one.
func (e *Evidence) checkStore() error {
	counters := writesOf(e.Records)
	switch {
	case len(counters) == 0:
		return NotLookedAt("the workload recorded no write")
	case e.Foreign && e.sum.LostUpdates > 0:
		return fmt.Errorf("%d updates were lost", e.sum.LostUpdates)
	case e.Foreign:
		return nil
	}
	var opts []redlocktest.CheckOption
	for name, value := range e.Finals {
		opts = append(opts, redlocktest.WithFinal(name, value))
	}
	errs := []error{e.History.CheckStore(opts...)}
	for name, c := range counters {
		before := int64(0) // writes of unknown outcome that may have come before the first
		for _, u := range c.unknown {
			if u.Fence <= c.first.Fence {
				before++
			}
		}
		if c.first.Kind != "" && (c.first.Value < 1 || c.first.Value > 1+before) {
			errs = append(errs, fmt.Errorf("the first write of %s that is known found %d before it, and %d writes of unknown outcome explain it",
				name, c.first.Value-1, before))
		}
	}
	return errors.Join(errs...)
}
