// Package nemesis breaks servers, networks and client processes on purpose, and mends them again. A seed decides the
// schedule.
//
// It plans first. [NewPlan] is a pure function of a seed and of the [World] to break. It never takes more nodes away
// from a client at once than docs/safety.md allows, except by faults that are marked as costing availability. Then
// [Nemesis.Run] carries the plan out by the clock and reports when each fault really began and ended.
package nemesis

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

// World is what a nemesis may break.
type World struct {
	Servers []*servers.Server // the nodes; of a replicated one, its first master
	Groups  map[int]*Group    // the replicated nodes, by index
	Keeps   []Keeps           // what each of them keeps on disk
	Clocks  bool              // the servers' clocks can be set
	Links   [][]Link          // the network between client i and node j; may be nil
	Clients []Client          // the client processes; may be nil
}

// Server returns the server of node i; of a replicated node, its current master.
func (w *World) Server(i int) *servers.Server {
	if g := w.Groups[i]; g != nil {
		return g.Master()
	}
	return w.Servers[i]
}

// Addr returns the host:port at which clients reach node i.
func (w *World) Addr(i int) string {
	if g := w.Groups[i]; g != nil {
		return g.Addr()
	}
	return w.Servers[i].Addr()
}

// suits returns whether node i has what a fault needs.
func (w *World) suits(i int, n need) bool {
	switch n {
	case needAOF:
		return w.Keeps[i] == AOF
	case needSnapshot:
		return w.Keeps[i] == Snapshot
	case needReplicas:
		return w.Groups[i] != nil
	}
	return true
}

// Keeps names the data that a server has on disk when it is started again.
type Keeps string

// What a server can keep.
const (
	Nothing  Keeps = ""
	AOF      Keeps = "aof" // all that it answered
	Snapshot Keeps = "rdb" // its last SAVE
)

// Client is a process that uses the nodes.
type Client interface {
	Freeze() error // SIGSTOP; returns at once
	Thaw() error   // SIGCONT
	Kill() error   // SIGKILL; returns once the process is gone
	Start() error  // a new process in its place
}

// Report is called for each phase of a step, from several goroutines. A step that is not left out begins. Then it
// either fails, and is over, or it is done and, later, healed.
type Report func(s Step, what Phase, err error)

// Phase is a stage of a step.
type Phase string

// The phases of a step.
const (
	Begins  Phase = "begins"   // all its effects come after this
	Done    Phase = "done"     // the fault is in place
	Failed  Phase = "failed"   // the fault could not be caused: err says why. Its traces have been undone
	Healed  Phase = "healed"   // the fault is over; err says why it could not be mended
	LeftOut Phase = "left out" // the plan's duration was over too soon
)

// Nemesis carries out a plan.
type Nemesis struct {
	world  World
	report Report
}

// New makes a nemesis. report must not block.
func New(w World, report Report) *Nemesis { return &Nemesis{world: w, report: report} }

// Run carries out the plan and returns when everything is mended again. If a step takes longer than planned, a later
// step may have to wait for it, because the promise does not allow both at once. All steps after that one wait, too.
// Steps that no longer fit into the plan's duration are left out and reported. If ctx ends early, Run mends everything
// that is broken and returns. Its error lists the faults that could not be mended.
func (n *Nemesis) Run(ctx context.Context, plan Plan) error {
	r := &run{began: time.Now(), promise: promise{world: n.world, recovery: plan.Recovery}}
	var running sync.WaitGroup // a goroutine for each step under way; each ends with its step or with ctx
	late := time.Duration(0)
	for i, s := range plan.Steps {
		planned := s.At
		if !pause(ctx, time.Until(r.began.Add(s.At+late))) {
			break
		}
		for s.At = r.now(); !r.begin(s); s.At = r.now() {
			if !pause(ctx, 10*time.Millisecond) {
				break
			}
		}
		late = s.At - planned
		if ctx.Err() != nil {
			break
		}
		if s.At+s.For > plan.Duration {
			for _, s := range plan.Steps[i:] {
				n.report(s, LeftOut, nil)
			}
			break
		}
		running.Go(func() { r.end(s, n.step(ctx, s)) })
	}
	running.Wait()
	return errors.Join(r.errs...)
}

// run is the state of a plan while it is carried out.
type run struct {
	began time.Time // set by Run, then read-only

	mu      sync.Mutex // guards the fields below
	promise promise    // the steps as they really happen
	errs    []error
}

func (r *run) now() time.Duration { return time.Since(r.began) }

// endless is the assumed duration of a step until it is over.
const endless = 1000 * time.Hour

// begin adds a step to those under way. It returns false if the promise does not allow that now.
func (r *run) begin(s Step) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.promise.forget(s.At)
	if !r.promise.allowed(s) {
		return false
	}
	s.For = endless
	r.promise.add(s)
	return true
}

// end notes that a step is over. Its nodes still have to recover.
func (r *run) end(s Step, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.errs = append(r.errs, fmt.Errorf("step %d, %s: %w", s.ID, s.Kind, err))
	}
	for i := range r.promise.live {
		if o := &r.promise.live[i]; o.ID == s.ID {
			o.For = r.now() - o.At
		}
	}
}

// step breaks something, waits and mends it. It returns an error only if the mending fails. A fault that could not be
// caused is undone at once, and only reported.
func (n *Nemesis) step(ctx context.Context, s Step) error {
	n.report(s, Begins, nil)
	s.effects = &effects{}
	heal, err := inflict(&n.world, s)
	s.Repeated, s.Lossy = s.effects.repeated.Load(), s.effects.lossy.Load()
	if err != nil {
		taken := heal()
		n.report(s, Failed, errors.Join(err, taken))
		return taken
	}
	n.report(s, Done, nil)
	pause(ctx, s.For)
	err = heal()
	n.report(s, Healed, err)
	return err
}

// pause waits for d. It returns false if ctx ended first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
