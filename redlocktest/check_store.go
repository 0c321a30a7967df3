package redlocktest

import (
	"cmp"
	"fmt"
	"slices"
)

// store checks each counter by the values that its writers got.
func (c *analysis) store() *Violation {
	wrote, unknown := map[string][]Record{}, map[string][]Record{}
	var names []string
	for _, r := range c.records {
		if r.Kind != Wrote && r.Kind != WriteUnknown {
			continue
		}
		for _, name := range r.Resources {
			if wrote[name] == nil && unknown[name] == nil {
				names = append(names, name)
			}
			if r.Kind == Wrote {
				wrote[name] = append(wrote[name], r)
			} else {
				unknown[name] = append(unknown[name], r)
			}
		}
	}
	slices.Sort(names)
	var first *Violation
	count := 0
	for _, name := range names {
		final, known := c.finals[name]
		if v := storeOf(name, wrote[name], unknown[name], final, known); v != nil {
			if count++; first == nil {
				first = v
			}
		}
	}
	if first != nil {
		first.More = count - 1
	}
	return first
}

// storeOf checks one counter. In the order of the values, fences must not fall, and no write may
// come before one that had ended when it began. Writes with an unknown outcome must explain the
// values that nobody got.
func storeOf(resource string, wrote, unknown []Record, final int64, finalKnown bool) *Violation {
	broken := func(records []Record, format string, args ...any) *Violation {
		return &Violation{Rule: ruleStore, Text: fmt.Sprintf("the store of %q ", resource) + fmt.Sprintf(format, args...), Records: records}
	}
	slices.SortStableFunc(wrote, func(a, b Record) int { return cmp.Compare(a.Value, b.Value) })
	unsure := newUnknownWrites(unknown)
	var latest Record // the write so far whose call began last
	for i, r := range wrote {
		if i == 0 {
			latest = r
			continue
		}
		before := wrote[i-1]
		switch {
		case r.Value == before.Value:
			return broken([]Record{before, r}, "lost an update: two writes returned the same value")
		case r.Fence < before.Fence:
			return broken([]Record{before, r}, "accepted a write with fence %d after one with fence %d", r.Fence, before.Fence)
		case r.At < latest.Began:
			return broken([]Record{r, latest}, "lost an update: a write returned less than one that had ended before it began")
		}
		if missing := r.Value - before.Value - 1; !unsure.take(missing, before.Fence, r.Fence) {
			return broken([]Record{before, r}, "went from %d to %d, and there are too few writes with an unknown outcome to explain it", before.Value, r.Value)
		}
		if r.Began > latest.Began {
			latest = r
		}
	}
	if !finalKnown {
		return nil
	}
	var last Record
	var value int64
	if len(wrote) > 0 {
		last = wrote[len(wrote)-1]
		value = last.Value
	}
	if final < value || !unsure.take(final-value, last.Fence, ^uint64(0)) {
		return broken(recordsOf(last), "has %d at the end, but its last write returned %d", final, value)
	}
	return nil
}

func recordsOf(r Record) []Record {
	if r.Kind == "" {
		return nil
	}
	return []Record{r}
}

// unknownWrites are the fences of writes with an unknown outcome, in rising order.
type unknownWrites []uint64

func newUnknownWrites(unknown []Record) *unknownWrites {
	var u unknownWrites
	for _, r := range unknown {
		u = append(u, r.Fence)
	}
	slices.Sort(u)
	return &u
}

// take uses n of the writes whose fence is between low and high, and returns whether there are so
// many. It uses the lowest first. low never falls from call to call, so the others are left for
// later calls.
func (u *unknownWrites) take(n int64, low, high uint64) bool {
	if n == 0 {
		return true
	}
	from, _ := slices.BinarySearch(*u, low)
	rest := (*u)[from:]
	if int64(len(rest)) < n || rest[n-1] > high {
		return false
	}
	*u = rest[n:]
	return true
}
