package judge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// A caller that is told ErrHeld leaves the work to the holder, and reports nothing. So a refusal
// needs a rival:
//
//   - a call for one of its resources that got the lock or reported a failure, and whose keys may
//     have been on the nodes;
//   - or a refused call that had such a rival. Calls that have only refused each other excuse
//     nobody.
//
// What the caller's own pool has given up is no rival. The history does not say which refused calls
// were for a read lock or a permit, so one rival of any kind is enough. A workload tests those
// calls on resources that nobody else wants.

// checkRefusals returns an error for each refusal without a rival.
func (e *Evidence) checkRefusals() error {
	calls := callsOf(e.Records)
	if len(calls) == 0 {
		return NotLookedAt("the workload recorded no call")
	}
	var errs []error
	for _, c := range e.falseRefusals(calls) {
		errs = append(errs, fmt.Errorf("%s and without a rival, %v", e.lastFault(c.returned), c))
	}
	return errors.Join(errs...)
}

// falseRefusals returns the refused calls that had no rival.
func (e *Evidence) falseRefusals(calls []*call) []*call {
	troubles := e.troubles()
	rivals := map[string][]*call{} // by resource
	admit := func(c *call) {
		for _, resource := range c.resources {
			rivals[resource] = append(rivals[resource], c)
		}
	}
	hasRival := func(c *call) bool {
		for _, resource := range c.resources {
			// From the back: the rival is most often the last call that began in time.
			for _, o := range slices.Backward(rivals[resource]) {
				if o.began <= c.returned && c.began <= e.inTheWayUntil(o, c.pool, troubles) {
					return true
				}
			}
		}
		return false
	}

	// 1. Rivals that got the lock, or reported a failure.
	var refusals, excused, suspects []*call
	for _, c := range calls {
		if c.outcome == refused {
			refusals = append(refusals, c)
		} else {
			admit(c)
		}
	}
	for _, c := range refusals {
		if hasRival(c) {
			excused = append(excused, c)
		} else {
			suspects = append(suspects, c)
		}
	}

	// 2. Rivals that were rightly refused, and those of which the history cannot know.
	for _, c := range excused {
		admit(c)
	}
	return slices.DeleteFunc(suspects, func(c *call) bool { return hasRival(c) || e.mayMeetKilled(c) || e.mayMeetRevived(c, troubles) })
}

// inTheWayUntil returns until when the keys of a call may refuse those of a pool.
func (e *Evidence) inTheWayUntil(o *call, of pool, troubles []trouble) time.Duration {
	if o.pool == of && !o.abandoned {
		return o.over
	}
	undo := e.NodeTimeout + UndoAfter
	gone := o.over
	if o.abandoned {
		gone += e.TTL
	}
	for _, t := range troubles {
		if t.from > o.over+undo {
			break
		}
		if t.healed >= o.began {
			// The call's release may be lost, and its request may be executed as late as the
			// healing.
			gone = max(gone, o.over+e.TTL, t.lastChange()+e.TTL)
		}
	}
	return gone + undo
}

// mayMeetKilled returns whether c may have met a call that was never recorded, because its process
// was killed.
func (e *Evidence) mayMeetKilled(c *call) bool {
	const longestCall = 4 // TTLs
	return slices.ContainsFunc(e.Records, func(rec redlocktest.Record) bool {
		return rec.Kind == redlocktest.ClientEnded && rec.Text != "" && (rec.Client == c.pool.client || !c.isProbe()) &&
			c.returned >= rec.At-longestCall*e.TTL && c.began <= rec.At+e.TTL+e.Recovery
	})
}

// mayMeetRevived returns whether faults may have brought deleted keys back on a majority.
func (e *Evidence) mayMeetRevived(c *call, troubles []trouble) bool {
	nodes := map[string]bool{}
	for _, t := range troubles {
		if t.effect.Has(Revives) && t.from <= c.returned && c.began <= t.to+e.TTL {
			nodes[t.node] = true
		}
	}
	return len(nodes) > e.Nodes/2
}
