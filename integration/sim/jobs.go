package sim

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock"
)

// A call with WithOnce or WithMinHold asks for one run of a job. It waits for a holder only with
// WithMaxWait, or for a hold that is about to end. Its own hold counts from the call.

const (
	shortestHold  = 100 * time.Millisecond // that the library accepts
	longestEnding = 10 * time.Second       // for which a job waits for the previous run's hold
)

var jobScenarios = []*scenario{
	{"job-in-each-period", calm, func(p *plan, r *rand.Rand) { anySize(p, r); p.Time = time.Hour }, jobInEachPeriod},
}

func (k call) isJob() bool {
	return k.minHold > 0 && !k.reads && k.method != byLead && k.method != byAdopt
}

// waitsForHolder returns whether the call joins the queue of a resource that is held.
func (k call) waitsForHolder() bool {
	return k.method != byTry && k.method != byAdopt && k.maxWait != noWait && (!k.isJob() || k.maxWait > 0)
}

// endingTime returns for how long a job may wait outside the queue; 0 for other calls.
func (k call) endingTime() time.Duration {
	if !k.isJob() {
		return 0
	}
	return min(longestEnding, k.minHold/10)
}

// restOfHold returns how much of the minimum hold is left at a grant that comes so long after the
// call. A job keeps nine tenths at least, and all of it if it has queued for more than a tenth.
// Where a tick leaves that open, least and most differ.
func (h *hold) restOfHold(waited time.Duration) (least, most time.Duration) {
	tenth, tick := h.minHold/10, h.c.machine.ticks.Tick
	switch rest := h.minHold - min(waited, tenth); {
	case !h.isJob() || h.maxWait > 0 && waited > tenth+tick:
		return h.minHold, h.minHold
	case h.maxWait > 0 && waited > tenth-tick:
		return rest, h.minHold
	default:
		return rest, rest
	}
}

// brief checks that a job has waited for no holder, unless it was told to. k.mu must be held.
func (k *checker) brief(what call, w *waiting) {
	p, took := k.w.plan, k.w.now()-w.began
	if what.isJob() && !what.waitsForHolder() && p.Class == calm && w.began > p.warmUp() && took > what.endingTime()+longestTry*p.NodeTimeout {
		k.violate(ruleJob, "%v has waited for %v", w, took)
	}
}

// longestTry is for how many node timeouts a TryLock may go on after split votes.
const longestTry = 5

// jobInEachPeriod starts a job on three hosts, with a hold as long as the period. Their starts are
// spread anew each time. One of them must run it in each period, and the others get ErrHeld.
func jobInEachPeriod(s *stage) {
	k := s.anyKind()
	k.reads, k.minHold, k.once = false, between(s.r, time.Minute, 2*time.Minute), s.r.IntN(2) == 0
	for period := range 20 {
		var runs atomic.Int64
		var hosts sync.WaitGroup
		next := s.now() + k.minHold
		for _, c := range s.clients {
			late := between(s.r, 0, pick(s.r, []time.Duration{0, time.Second}))
			hosts.Go(func() {
				time.Sleep(late)
				if err := c.with(s.ctx, k, func(*hold) { runs.Add(1) }); err != nil && !errors.Is(err, redlock.ErrHeld) {
					c.refused(k.names[0], next-k.minHold, err)
				}
			})
		}
		if hosts.Wait(); runs.Load() != 1 && s.ctx.Err() == nil {
			s.check.report(ruleJob, "%d runs in period %d", runs.Load(), period)
		}
		if !sleep(s.ctx, next-s.now()) {
			return
		}
	}
}
