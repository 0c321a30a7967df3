package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"github.com/redlock/redlock/integration/nemesis"
	"github.com/redlock/redlock/redlocktest"
)

// soak runs everything and returns whether all promises were kept. Its error lists the things that could not be done.
func soak(ctx context.Context, o options, out io.Writer) (kept bool, err error) {
	if err := o.prepare(); err != nil {
		return false, err
	}
	history, err := redlocktest.OpenHistory(filepath.Join(o.out, "nemesis.jsonl"))
	if err != nil {
		return false, err
	}
	h := &host{}
	defer func() { err = errors.Join(err, h.end(), history.Close()) }()
	fmt.Fprintf(out, "soak: seed %d, %v on %s, %s, %d clients with %d workers, %d resources, TTL %v, output in %s\n",
		o.seed, o.duration, o.provider, o.lock, o.clients, o.workers, o.resources, o.ttl, o.out)

	// 1. Servers and clients. Fresh servers have no vote for a guard.
	w, err := build(h, o, history)
	if err != nil {
		return false, err
	}
	r := &run{o: o, w: w, history: history, out: out}
	if err := r.makePlan(); err != nil {
		return false, err
	}
	if err := w.startMembers(); err != nil {
		return false, err
	}

	// 2. Faults, or calm.
	began := time.Now()
	failed := r.disturb(ctx) // judge the histories even then

	// 3. Everything is mended: locks must be available again. Then every client gives back its locks.
	if r.o.faults != "none" {
		pause(ctx, r.recovery()+3*time.Second)
	}
	r.ended = history.Now()
	fmt.Fprintf(out, "soak: %v of faults over, ending the clients\n", time.Since(began).Round(time.Second))
	failed = errors.Join(failed, r.endMembers())
	// Do not use ctx: an interrupted run is checked all the same. The keys of killed clients expire by their TTL. The
	// servers' clocks, by which keys expire, were wrong by some seconds at most.
	time.Sleep(max(o.nodeTimeout+3*time.Second, o.ttl+time.Second))
	failed = errors.Join(failed, w.left(history), r.readFinals(), r.writeNotes())
	kept, err = r.judge()
	return kept && failed == nil, errors.Join(failed, err)
}

// run is the state of one soak.
type run struct {
	o       options
	w       *world
	history *redlocktest.History
	out     io.Writer

	plan  nemesis.Plan
	kinds []string      // the kinds of faults that were possible
	ended time.Duration // when the clients were told to end

	crashed []string         // processes that ended by themselves, and how they ended
	finals  map[string]int64 // the store's counters at the end; nil: not read

	mu        sync.Mutex            // guards the fields below
	begun     map[int]time.Duration // steps under way: when each began
	done      int                   // steps whose fault was caused
	active    int                   // how many of these are not over yet
	notDone   []string              // steps whose fault could not be caused
	notMended []string              // steps that could not be mended
	leftOut   []string              // steps for which no time remained
	repeated  int64                 // requests that were sent again
	lossy     int64                 // promoted replicas that lacked writes
}

// ourselves is the name of this process in the history.
const ourselves = "nemesis"

// recovery returns the longest time for which a mended node may have no vote: guard + F, plus the time to notice that
// it is over.
func (r *run) recovery() time.Duration { return r.o.ttl + r.o.failover() + 2*time.Second }

// makePlan plans the faults before the clients start, so that none of them has to wait for the plan.
func (r *run) makePlan() (err error) {
	if r.o.faults == "none" {
		return nil
	}
	r.begun = map[int]time.Duration{}
	r.kinds = nemesis.Possible(r.w.nemesis, r.o.only())
	r.plan, err = nemesis.NewPlan(r.w.nemesis, nemesis.Config{
		Seed: r.o.seed, Duration: r.o.duration, Pace: r.o.pace, Recovery: r.recovery(), Only: r.o.only(),
	})
	return err
}

// disturb runs the nemesis. Without faults it only waits. It prints a line every ten seconds.
func (r *run) disturb(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var talking sync.WaitGroup // ends with ctx
	defer talking.Wait()
	defer cancel()
	talking.Go(func() { r.talk(ctx) })
	// The network between clients and nodes is in this process: a delay here delays every client.
	talking.Go(func() { r.history.Client(ourselves).MeasureDelay(ctx) })

	if r.o.ttl > r.o.nodeTimeout+undoAfter {
		talking.Go(func() {
			if err := r.watchKeys(ctx); err != nil {
				fmt.Fprintln(r.out, "soak:", err)
			}
		})
	}

	pause(ctx, r.recovery()) // fresh servers
	if r.o.faults == "none" {
		r.awaitHolds(ctx)
		return nil
	}
	return nemesis.New(r.w.nemesis, r.report).Run(ctx, r.plan)
}

// awaitHolds waits until the clients have taken as many locks as -holds asks for, and at most for the duration.
func (r *run) awaitHolds(ctx context.Context) {
	deadline := time.After(r.o.duration)
	for r.o.holds == 0 || r.w.tally().Acquired < r.o.holds {
		select {
		case <-ctx.Done():
			return
		case <-deadline:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// report records the beginning and the end of each fault, once for each affected node, link or client. The record of
// the beginning bears the time before the fault began, so that none of its effects seems to come first. A fault that
// could not be caused excuses nothing, so it is not recorded.
func (r *run) report(s nemesis.Step, what nemesis.Phase, err error) {
	now := r.history.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch what {
	case nemesis.Begins:
		r.begun[s.ID] = now
	case nemesis.Failed:
		r.notDone = append(r.notDone, fmt.Sprintf("%v: %v", s, err))
	case nemesis.LeftOut:
		r.leftOut = append(r.leftOut, s.String())
	case nemesis.Done:
		r.done++
		r.active++
		r.repeated += s.Repeated
		r.lossy += s.Lossy
		r.record(s, redlocktest.Record{At: r.begun[s.ID], Kind: redlocktest.Fault})
	case nemesis.Healed:
		r.active--
		if err != nil {
			r.notMended = append(r.notMended, fmt.Sprintf("%v: %v", s, err))
		}
		r.record(s, redlocktest.Record{At: now, Kind: redlocktest.Healed})
	}
}

func (r *run) record(s nemesis.Step, rec redlocktest.Record) {
	rec.Text, rec.Value = s.Kind, int64(s.ID)
	for _, n := range s.Nodes {
		rec.Node = nodeName(n)
		r.history.Add(rec)
	}
	rec.Node = ""
	for _, c := range s.Clients {
		rec.Client = clientName(c)
		r.history.Add(rec)
	}
	for _, p := range s.Pairs {
		rec.Client, rec.Node = clientName(p.Client), nodeName(p.Node)
		r.history.Add(rec)
	}
}

// talk prints the progress.
func (r *run) talk(ctx context.Context) {
	began, before := time.Now(), tally{}
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		t := r.w.tally()
		r.mu.Lock()
		done, active := r.done, r.active
		r.mu.Unlock()
		gone := time.Since(began).Round(time.Second)
		left := max(0, r.o.duration+r.recovery()-gone).Round(time.Second)
		fmt.Fprintf(r.out, "%8v, %v to go: %d acquired (%d/s), %d failed, %d lost, %d writes, %d refused; %d faults, %d now\n",
			gone, left, t.Acquired, (t.Acquired-before.Acquired)/10, t.Failed, t.Lost, t.Writes, t.Refused, done, active)
		before = t
	}
}

// endMembers ends all clients at once.
func (r *run) endMembers() error {
	errs := make(chan error)
	for _, m := range r.w.members {
		go func() { errs <- m.end() }()
	}
	var all error
	for range r.w.members {
		all = errors.Join(all, <-errs)
	}
	for _, m := range r.w.members {
		r.crashed = append(r.crashed, m.crashes()...)
	}
	return all
}
