package harness

import (
	"context"
	"sync"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
)

// Random is a nemesis: faults of the [World.Catalogue] that overlap, drawn from the world's seed.
// It never takes more nodes from a client at once than docs/safety.md allows, except by faults that
// are meant to take a majority.
type Random struct {
	Duration time.Duration // all is healed by then
	// Pace is the average time between two faults; they come slower if the promise requires it.
	Pace time.Duration
	Only []string // the names of the faults; nil: all
}

// Play makes a plan and carries it out. Then it gives the nodes time to recover.
func (r Random) Play(ctx context.Context, w *World) {
	plan, err := r.Plan(w)
	if err != nil {
		w.T.Fatal(err)
	}
	faults, _ := r.choose(w) // Plan has checked them
	w.note(func(n *judge.Notes) {
		for _, f := range faults {
			n.Kinds = append(n.Kinds, f.Name)
		}
	})
	if w.Fresh {
		Sleep(ctx, w.Recovery()) // some nodes may have no vote yet
	}
	r.carryOut(ctx, w, plan)
	Sleep(ctx, w.Recovery())
}

// carryOut returns when everything is healed again. If a step takes longer than planned, a later
// one may have to wait for it, because the promise does not allow both at once. All steps after
// that one wait, too, and those that no longer fit are left out.
func (r Random) carryOut(ctx context.Context, w *World, plan []Step) {
	n := &nemesis{began: time.Now(), promise: promise{world: w}}
	// There is a goroutine for each step under way; each ends with its step or with ctx.
	var running sync.WaitGroup
	defer running.Wait()
	late := time.Duration(0)
	for i, s := range plan {
		planned := s.At
		if !Sleep(ctx, time.Until(n.began.Add(s.At+late))) {
			return
		}
		for s.At = n.now(); !n.begin(s); s.At = n.now() {
			if !Sleep(ctx, 10*time.Millisecond) {
				return
			}
		}
		late = s.At - planned
		if s.At+s.For > r.Duration {
			for _, s := range plan[i:] {
				w.note(func(n *judge.Notes) { n.LeftOut = append(n.LeftOut, s.String()) })
			}
			return
		}
		running.Go(func() {
			defer n.end(s)
			_ = w.inject(ctx, s) // it is in the notes
		})
	}
}

// nemesis is the state of a plan while it is carried out.
type nemesis struct {
	began time.Time // read-only

	mu      sync.Mutex // guards the field below
	promise promise    // the steps as they really happen
}

func (n *nemesis) now() time.Duration { return time.Since(n.began) }

// endless is the assumed duration of a step until it is over.
const endless = 1000 * time.Hour

// begin adds a step to those under way. It returns false if the promise does not allow that now.
func (n *nemesis) begin(s Step) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.promise.forget(s.At)
	if !n.promise.allowed(s) {
		return false
	}
	s.For = endless
	n.promise.add(s)
	return true
}

// end notes that a step is over. Its nodes still have to recover.
func (n *nemesis) end(s Step) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range n.promise.live {
		if o := &n.promise.live[i]; o.ID == s.ID {
			o.For = n.now() - o.At
		}
	}
}
