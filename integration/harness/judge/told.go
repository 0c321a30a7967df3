package judge

import "fmt"

// checkTold returns an error if no loss at all was reported, although a fault must have cost a
// lock: a majority was silent for longer than the TTL, and the holder was there all that time. The
// other checks believe the deadlines that a lock shows; this one does not.
func (e *Evidence) checkTold() error {
	var verdict error = NotLookedAt("no majority was silent for that long")
	holds := holdsOf(e.Records)
	for _, f := range e.troubles() {
		over := f.inPlace + e.TTL + 2*e.Slack
		if !f.effect.Has(Silences) || f.healing < over {
			continue
		}
		if verdict = nil; e.sum.Losses > 0 {
			break
		}
		for _, h := range holds {
			if h.from < f.from && h.last > over && (f.client == "" || f.client == h.client) {
				return fmt.Errorf("no loss was told at all, although %s had %v from %v to %v, and %s took a majority from it from %v to %v",
					h.client, h.resources, h.from, h.last, f.text, f.from, f.healed)
			}
		}
	}
	return verdict
}
