package judge

import (
	"errors"
	"fmt"
	"time"
)

// checkServes returns an error for each client whose probes kept failing for more than two waits,
// during which a majority was healthy and no fault began or ended. Unlike "back" it needs no
// repair: a minority may stay dead. Processes that follow each other under one name count as one
// client, so a command that fails each time is found, too.
func (e *Evidence) checkServes() error {
	troubles := e.troubles()
	failingSince, told := map[string]time.Duration{}, map[string]bool{} // by client
	var errs []error
	looked := false
	for _, c := range callsOf(e.Records) {
		if !c.isProbe() || c.began > e.Ended {
			continue
		}
		client := c.pool.client
		settled, healthy := e.settled(troubles, client, c.returned)
		looked = looked || healthy && settled > 0
		if c.outcome == granted || !healthy {
			delete(failingSince, client)
			continue
		}
		if _, ok := failingSince[client]; !ok {
			failingSince[client] = c.began
		}
		since := max(failingSince[client], settled)
		if c.returned-since <= 2*e.Recovery || told[client] {
			continue
		}
		if without := c.returned - since; without-stoodStill(concern(troubles, client, since, c.returned), since, c.returned) > 2*e.Recovery {
			told[client] = true
			errs = append(errs, fmt.Errorf("after %v without a lock, %v", without.Round(time.Millisecond), c))
		}
	}
	if !looked {
		return NotLookedAt("no probe met a healthy majority after a fault")
	}
	return errors.Join(errs...)
}

// settled returns when a fault last began or ended for a client, and whether those that are in
// place leave it a majority and let it run.
func (e *Evidence) settled(troubles []trouble, client string, now time.Duration) (since time.Duration, healthy bool) {
	away := map[string]bool{}
	for _, t := range troubles {
		if t.from > now {
			break
		}
		switch {
		case t.measured, t.client != "" && t.client != client:
		case t.healed <= now:
			since = max(since, t.healed)
		case t.effect.Has(Pauses | TakesMajority):
			return 0, false
		default:
			since = max(since, min(now, t.inPlace))
			if t.effect.Has(TakesNode) {
				away[t.node] = true
			}
		}
	}
	return since, e.Nodes-len(away) > e.Nodes/2
}
