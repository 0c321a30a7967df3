package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock"
)

var simultaneousTries = fault{"simultaneous TryLock", 1, func(x *nemesis) bool {
	if x.w.now() < x.w.warmUp() {
		return false
	}
	x.w.tick(x.rng, fewTimeouts)
	return true
}}

// A split vote may take so many node timeouts, or on distant nodes so many round trips.
const (
	fewTimeouts = 6
	mostTrips   = 60
)

// tick has all clients try the same free resources at one instant, as the hosts of a scheduled job
// do. One must win, within so many node timeouts.
func (w *world) tick(r *rand.Rand, timeouts time.Duration) {
	switch o := w.race(r, w.clients...); {
	case !o.won:
		w.check.report(ruleWinner, "%v: %v", o.names, o.err)
	case o.took > max(timeouts*w.plan.NodeTimeout, mostTrips*2*w.plan.Delay):
		w.check.report(ruleWinner, "%v took %v", o.names, o.took)
	case w.plan.steady() && errors.Is(o.err, redlock.ErrNoQuorum):
		w.check.report(ruleRefused, "%v: %v", o.names, o.err)
	}
}

// raceResult is the outcome of simultaneous calls.
type raceResult struct {
	names []string
	won   bool
	took  time.Duration // until the last answer
	err   error         // of all that have lost
}

// race has clients try the same free resources at one instant. A winner keeps the lock until all
// have their answer, so a second winner is a second owner.
func (w *world) race(r *rand.Rand, clients ...*client) raceResult {
	began := w.now()
	names := []string{fmt.Sprint("tick", began), fmt.Sprint("tock", began)}[:pick(r, []int{1, 1, 1, 2})]
	errs := make([]error, len(clients))
	var won atomic.Bool
	var asking, calls sync.WaitGroup
	asking.Add(len(clients))
	for i, c := range clients {
		k := call{method: byTry, names: names, reads: len(names) == 1 && r.IntN(8) == 0}
		calls.Go(func() {
			errs[i] = c.with(always, k, func(*hold) {
				won.Store(true)
				asking.Done()
				asking.Wait()
			})
			if errs[i] != nil {
				asking.Done()
			}
		})
	}
	asking.Wait()
	took := w.now() - began
	if calls.Wait(); !won.Load() {
		w.check.someoneTold(names, errs)
	}
	return raceResult{names, won.Load(), took, errors.Join(errs...)}
}
