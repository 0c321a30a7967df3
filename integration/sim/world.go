package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// world is one schedule: nodes, machines with clients, the network between them, and what goes
// wrong.
type world struct {
	plan       plan
	epoch      time.Time
	nodes      []*node
	hosts      []*host
	cluster    *cluster // nil if each node has a host of its own
	clients    []*client
	pools      []*pool // all that ever were; guarded by the checker's mutex
	check      *checker
	succession *succession
	stats      *Stats
	trace      *trace

	ctx     context.Context // ends with the schedule's time
	stop    context.CancelFunc
	quiet   atomic.Bool    // the network does no harm any more
	wrong   atomic.Bool    // a node's clock was set, or ran at a wrong rate
	stalled atomic.Int64   // when the last stall of all nodes ends
	guests  atomic.Int64   // processes that were started beside the clients
	callers sync.WaitGroup // whoever uses a pool
	behind  sync.WaitGroup // what happens later: ends of faults, replays
	wires   sync.WaitGroup // connections
}

// now returns the virtual time since the schedule began.
func (w *world) now() time.Duration { return time.Since(w.epoch) }

// rng returns a source of randomness for one actor, so that its draws do not depend on the other
// actors.
func (w *world) rng(actor, index int) *rand.Rand {
	return rand.New(rand.NewPCG(w.plan.Seed, uint64(actor)<<32|uint64(index)))
}

// The actors.
const (
	actorPlan = iota + 1
	actorLink
	actorWorker
	actorNemesis
	actorNode
	actorChecker
	actorCaller
	actorSpelling
	actorEnding
	actorTicks
	actorHot
	actorThrong
)

// run plays a schedule. It has to be called in a bubble of testing/synctest.
func run(p plan, stats *Stats, tr *trace) []Violation {
	w := &world{plan: p, epoch: time.Now(), succession: newSuccession(), stats: stats, trace: tr}
	w.ctx, w.stop = context.WithTimeout(context.Background(), p.Time)
	defer w.stop()
	w.check = newChecker(w)
	if p.Cluster.Shards > 0 {
		w.cluster = newCluster(w)
		defer w.cluster.Stop()
	} else {
		for i := range p.Nodes + p.Unused {
			w.nodes = append(w.nodes, newNode(w, i))
		}
	}
	for i := range p.Clients {
		var s spelling
		if p.Spellings {
			s = drawSpelling(w.rng(actorSpelling, i), p.Nodes)
		}
		w.clients = append(w.clients, newClientWho(w, i, p.config(), s))
	}
	w.logf("plan %+v", p)

	// 1. Clients work while things break.
	w.callers.Go(w.check.watch)
	if p.Scenario != nil {
		p.Scenario.play(newStage(w))
		w.stop()
	} else {
		w.improvise()
	}
	w.callers.Wait()

	// 2. Repair everything but a minority of the nodes. Then all leftover keys must go, and the
	// others must serve.
	w.quiet.Store(true)
	w.mend()
	w.behind.Wait()
	r := w.rng(actorEnding, 0)
	w.loseMinority(r)
	time.Sleep(p.Cluster.settling() + p.NodeTimeout + 3*time.Second)
	w.check.leftovers()
	if w.cluster != nil {
		w.cluster.mustServe()
	} else if !w.check.hasFound() {
		w.mustServe(r)
	}

	// 3. The end.
	for _, p := range w.pools {
		_ = p.Close()
	}
	for _, h := range w.hosts {
		h.crash()
	}
	for _, p := range w.pools {
		p.c.bury()
	}
	w.wires.Wait()
	w.behind.Wait()
	stats.Simulated += w.now()
	stats.Schedules++
	return w.check.found
}

// improvise starts random callers, and lets the nemesis draw faults until the time is up.
func (w *world) improvise() {
	w.clients[0].machine.wall.Store(int64(w.plan.Wall))
	for _, c := range w.clients {
		for i := range w.plan.Workers {
			w.callers.Go(func() { c.work(c.index*w.plan.Workers + i) })
		}
		if w.plan.Hot {
			w.callers.Go(c.throng)
		}
		switch w.plan.Class {
		case busy:
			w.callers.Go(c.rush)
		case rollout, paced:
			c.settle()
		}
	}
	newNemesis(w).run()
}

// mend repairs everything that the nemesis left broken, except the nodes that are dead for good.
func (w *world) mend() {
	for _, c := range w.clients {
		c.machine.wake()
		for _, l := range c.links {
			l.mend()
		}
	}
	for i, h := range w.hosts {
		if w.cluster != nil { // its other faults end with the schedule
			h.frozen.open()
		} else if !w.nodes[i].isDead() {
			w.nodes[i].mend()
		}
	}
}

// during calls undo after d, or when the schedule is over.
func (w *world) during(d time.Duration, undo func()) {
	w.behind.Go(func() {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-w.ctx.Done():
		}
		undo()
	})
}

func (w *world) logf(format string, args ...any) {
	if w.trace != nil {
		w.trace.add(w.now(), fmt.Sprintf(format, args...))
	}
}

// trace keeps the events of a schedule, for somebody who examines it.
type trace struct {
	scripts bool // also every script call, and its reply

	mu    sync.Mutex
	lines []string
}

func (t *trace) add(at time.Duration, text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, fmt.Sprintf("%12.6f  %s", at.Seconds(), text))
}

// clocksAgree returns whether the nodes' clocks differ by less than a guard, and always did. Then
// they keep fences in order even if the counters are lost.
func (w *world) clocksAgree() bool {
	return w.plan.Clocks < w.plan.TTL && !w.plan.Ahead && !w.wrong.Load()
}
