package locktest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// The table in this file checks that a busy resource keeps serving under default settings. Each
// cell sends requests at random times to random pools. It compares how many are served in time with
// how many fit: those that an ideal lock would serve, which knows the work's length and needs no
// time to change hands.

const (
	busyWork      = 25 * time.Millisecond
	busyDeadline  = 500 * time.Millisecond
	busyRoundTrip = 500 * time.Microsecond
)

// busyCall is a way to run a request's work on the busy resource.
type busyCall struct {
	owners int  // at the same time
	delays bool // interrupted work causes a lock delay
	run    func(request context.Context, p *Pool, id int, work workFunc) error
}

var busyCalls = map[string]busyCall{
	"Do": {owners: 1, delays: true, run: func(ctx context.Context, p *Pool, _ int, work workFunc) error {
		return p.Do(ctx, "item", work)
	}},
	"MultiDo": {owners: 1, delays: true, run: func(ctx context.Context, p *Pool, id int, work workFunc) error {
		return p.MultiDo(ctx, []string{"item", fmt.Sprint("buyer", id)}, work)
	}},
	"Lock": {owners: 1, run: func(ctx context.Context, p *Pool, _ int, work workFunc) error {
		l, err := p.Lock(ctx, "item")
		if err != nil {
			return err
		}
		return errors.Join(work(ctx), l.Unlock(ctx))
	}},
	"permit": {owners: 2, run: func(ctx context.Context, p *Pool, _ int, work workFunc) error {
		return p.Do(ctx, "item", work, WithPermits(2))
	}},
}

// busyEvent is what happens to the requests of a cell, besides their deadlines.
type busyEvent struct {
	lasts    time.Duration      // of the cell
	hangUps  float64            // the share of callers that hang up before their deadline
	timesOut func(run int) bool // by the number of the work's run, from 1; nil: never
	timeout  time.Duration
}

var busyEvents = map[string]busyEvent{
	"deadlines":        {lasts: 4 * time.Second},
	"hang-ups":         {lasts: 4 * time.Second, hangUps: 0.1},
	"1% of timeouts":   {lasts: 8 * time.Second, timesOut: func(run int) bool { return run%100 == 30 }, timeout: 150 * time.Millisecond},
	"one long timeout": {lasts: 10 * time.Second, timesOut: func(run int) bool { return run == 10 }, timeout: time.Second},
}

func (e busyEvent) failsRun(run int) bool { return e.timesOut != nil && e.timesOut(run) }

// request has times from the start of its cell.
type request struct{ arrives, leaves time.Duration }

func TestABusyResourceServesTheCallsThatFit(t *testing.T) {
	for callName, call := range busyCalls {
		for _, pools := range []int{1, 3, 20} {
			for _, load := range []float64{0.5, 1, 4} {
				for eventName, event := range busyEvents {
					runOnPeers(t, fmt.Sprintf("%s/pools=%d/load=%v/%s", callName, pools, load, eventName), 3, func(t *testing.T, ps Peers) {
						if callName != "Do" || pools != 1 || eventName != "deadlines" {
							skipIfShort(t)
						}
						requests := event.requests(load * float64(call.owners) / busyWork.Seconds())
						served, fit := call.serve(busyPools(t, ps, pools), event, requests), call.fit(event, requests)
						t.Logf("%d of %d requests fit, and %d are in time", fit, len(requests), served)
						least := 0.9
						if load == 1 { // the queue is often down to late calls, which then get their turn
							least = 0.85
						}
						require.GreaterOrEqual(t, float64(served), least*float64(fit), "too few calls are in time")
					})
				}
			}
		}
	}
}

func busyPools(t *testing.T, ps Peers, n int) (pools []*Pool) {
	for range n {
		pools = append(pools, warmPool(t, ps, WithLogger(nil)))
	}
	ps.delay(busyRoundTrip)
	return pools
}

// requests returns a Poisson process with this rate per second.
func (e busyEvent) requests(rate float64) (all []request) {
	r := rand.New(rand.NewPCG(1, 2))
	for at := time.Duration(0); at < e.lasts; at += time.Duration(r.ExpFloat64() / rate * float64(time.Second)) {
		patience := busyDeadline
		if r.Float64() < e.hangUps {
			patience = time.Duration(r.Int64N(int64(busyDeadline)))
		}
		all = append(all, request{at, at + patience})
	}
	return all
}

// serve plays the requests, and returns how many have succeeded before their callers left.
func (c busyCall) serve(pools []*Pool, e busyEvent, requests []request) int {
	var runs, served atomic.Int64
	work := func(ctx context.Context) error {
		if e.failsRun(int(runs.Add(1))) {
			time.Sleep(e.timeout)
			return context.DeadlineExceeded
		}
		return lasts(busyWork)(ctx)
	}
	var calls sync.WaitGroup
	began, r := time.Now(), rand.New(rand.NewPCG(3, 4))
	for id, req := range requests {
		time.Sleep(req.arrives - time.Since(began))
		p := pools[r.IntN(len(pools))]
		calls.Go(func() {
			ctx, hangUp := context.WithTimeout(bg, busyDeadline)
			defer hangUp()
			defer time.AfterFunc(req.leaves-req.arrives, hangUp).Stop()
			if c.run(ctx, p, id, work) == nil && ctx.Err() == nil {
				served.Add(1)
			}
		})
	}
	calls.Wait()
	return int(served.Load())
}

// fit returns how many of the requests an ideal lock serves in time. That lock takes them in order,
// but skips those whose callers will have left by the end of their work.
func (c busyCall) fit(e busyEvent, requests []request) (served int) {
	freeAt, runs := make([]time.Duration, c.owners), 0
	for _, req := range requests {
		slices.Sort(freeAt)
		begins := max(freeAt[0], req.arrives)
		if begins+busyWork > req.leaves {
			continue
		}
		if runs++; !e.failsRun(runs) {
			freeAt[0] = begins + busyWork
			served++
		} else if freeAt[0] = begins + e.timeout; c.delays {
			freeAt[0] += min(10*e.timeout, defaultGrace)
		}
	}
	return served
}
