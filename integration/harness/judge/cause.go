package judge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// CheckHonest accepts any fault before a loss as its cause, and a run nearly always has some fault.
// The library promises more: a minority of nodes never costs a held lock. So a loss must have a
// sufficient cause in the TTL before it. Either a majority of nodes was, at some moment, away from
// that client or without a vote. Or the process itself did not run.

// stillFor returns the shortest stall that may cost a process its lock: a quarter of the TTL,
// counting all its stalls since then together. Renewals come within a third of the TTL, and again
// soon after one that failed.
func (e *Evidence) stillFor() time.Duration { return e.TTL / 4 }

// trouble is a fault as it happened, including the time to recover from it.
type trouble struct {
	from, to         time.Duration
	healed           time.Duration // like to, but without the time to recover
	inPlace, healing time.Duration // from when until when it surely had its effect
	client, node     string        // "" is any
	// late is, for a process, how long it did not run within this time; 0: all the time.
	late     time.Duration
	measured bool // it is a delay that a process has measured, and no fault
	effect   Effect
	text     string
}

// lastChange returns when the fault was healed or, if it never was, when it was in place.
func (t trouble) lastChange() time.Duration {
	if t.healed-t.from >= never {
		return t.inPlace
	}
	return t.healed
}

// checkSteady returns an error for each loss without a sufficient cause. It counts the losses that
// only a stall explains.
func (e *Evidence) checkSteady() error {
	troubles := e.troubles()
	var errs []error
	for _, rec := range lossesOf(e.Records) {
		if rec.Kind == redlocktest.Released {
			e.sum.AtUnlock++
		}
		since := cmp.Or(rec.Began, rec.At) - e.TTL - 100*time.Millisecond
		switch about := concern(troubles, rec.Client, since, rec.At); {
		case majorityAway(about, since, e.Nodes), expiredEarly(about, rec), some(about, DeletesKeys):
		case stoodStill(about, since, rec.At) >= e.stillFor():
			e.sum.ByStalls++
		default:
			errs = append(errs, fmt.Errorf("%s lost %v at %v (%s, fence %d, %s), with these troubles: %v",
				rec.Client, rec.Resources, rec.At, rec.Hold, rec.Fence, rec.Text, describe(about, rec)))
		}
	}
	return errors.Join(errs...)
}

// never is the end of a fault that was not healed.
const never = 1000 * time.Hour

// concern returns the troubles that affected a client between since and until, in their order.
func concern(troubles []trouble, client string, since, until time.Duration) (about []trouble) {
	for _, t := range troubles {
		if t.from > until {
			break
		}
		if t.to >= since && (t.client == "" || t.client == client) {
			about = append(about, t)
		}
	}
	return about
}

// majorityAway returns whether a majority of nodes was away at some moment since then.
func majorityAway(about []trouble, since time.Duration, nodes int) bool {
	// The number of nodes that are away grows only where a trouble begins.
	for _, t := range about {
		at, away := max(t.from, since), map[string]bool{}
		for _, o := range about {
			if o.effect.Has(TakesNode) && o.from <= at && o.to >= at {
				away[o.node] = true
			}
		}
		if len(away) > nodes/2 {
			return true
		}
	}
	return false
}

// expiredEarly returns whether a wrong clock explains that Unlock found the keys gone. A contended
// lock may have only three keys. If one expires early on a node that still votes, a majority lacks
// it, and Unlock is right to say so.
func expiredEarly(about []trouble, loss redlocktest.Record) bool {
	return loss.Kind == redlocktest.Released && reports(loss, redlock.LossTaken) && some(about, ForgetsUnseen)
}

func some(troubles []trouble, effect Effect) bool {
	return slices.ContainsFunc(troubles, func(t trouble) bool { return t.effect.Has(effect) })
}

// stoodStill returns for how long, in total, the process did not run between since and to.
func stoodStill(about []trouble, since, to time.Duration) (sum time.Duration) {
	counted := since
	for _, t := range about {
		if !t.effect.Has(Pauses) {
			continue
		}
		from, until := max(t.from, counted), min(t.to, to)
		if t.late > 0 { // it stood still for that long, at an unknown moment in between
			until = min(until, from+t.late)
		}
		if until > from {
			sum += until - from
			counted = until
		}
	}
	return sum
}

func describe(about []trouble, loss redlocktest.Record) string {
	var all []string
	for _, t := range about {
		all = append(all, fmt.Sprintf("%s %s%s from %v to %v", t.text, t.client, t.node, t.from-loss.At, t.to-loss.At))
	}
	return strings.Join(all, "; ")
}

// lateAtAll is the shortest delay of timers that counts as a stall. No shorter one is recorded as a
// stall.
const lateAtAll = 100 * time.Millisecond

// troubles returns all faults and all times at which a client's process stood still.
func (e *Evidence) troubles() (all []trouble) {
	type key struct {
		client, node, text string
		step               int64
	}
	open := map[key]int{}
	for _, rec := range e.Records {
		k := key{rec.Client, rec.Node, rec.Text, rec.Value}
		switch rec.Kind {
		case redlocktest.Fault:
			open[k] = len(all)
			all = append(all, trouble{
				from: rec.At, healed: rec.At + never, to: rec.At + never, client: rec.Client, node: rec.Node, text: rec.Text,
				effect: e.Effects[rec.Text], inPlace: rec.Deadline,
			})
		case redlocktest.Healed:
			if i, ok := open[k]; ok {
				all[i].healing, all[i].healed, all[i].to = rec.Began, rec.At, rec.At
				if all[i].effect.Has(TakesNode) {
					all[i].to += e.Recovery
				}
			}
		case redlocktest.Frozen:
			all = append(all, trouble{from: rec.Began, healed: rec.At, to: rec.At, client: everybody(rec.Client), measured: true,
				effect: Pauses, text: "stood still"})
		case redlocktest.Delayed:
			if rec.Late >= lateAtAll {
				all = append(all, trouble{from: rec.Began, healed: rec.At, to: rec.At, late: rec.Late, client: everybody(rec.Client), measured: true,
					effect: Pauses, text: "was late"})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b trouble) int { return cmp.Compare(a.from, b.from) })
	return all
}

// everybody returns the client that a delay of this process affects; "" means all. A delay of the
// harness's process affects all, because the network between clients and nodes runs in it.
func everybody(client string) string {
	if client == Harness {
		return ""
	}
	return client
}
