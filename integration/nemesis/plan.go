package nemesis

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// Config sets the limits of a plan.
type Config struct {
	Seed     uint64
	Duration time.Duration // the plan has mended everything by then
	Pace     time.Duration // average time between two faults; they come slower if the promise requires it
	// Recovery is the longest time for which a mended node may have no vote: the guard, plus the time to notice that it
	// is over.
	Recovery time.Duration
	Only     []string // the kinds of faults to use; nil: all that are possible in the world
}

// Step is one fault of a plan.
type Step struct {
	ID      int
	At      time.Duration // since the plan began
	For     time.Duration // how long it lasts
	Kind    string
	Costly  bool   // it may cost availability
	Nodes   []int  // the affected servers
	Pairs   []Pair // or the affected links
	Clients []int  // or the affected client processes
	Chance  uint64 // seeds the fault's own random choices

	Repeated int64    // once it is done: how many requests were sent again
	Lossy    int64    // and how many promoted replicas lacked writes
	effects  *effects // counts both
}

type effects struct{ repeated, lossy atomic.Int64 }

// Pair is a client and a node.
type Pair struct{ Client, Node int }

// Takes returns whether this step makes node unreachable for client, or takes its vote.
func (s Step) Takes(client, node int) bool {
	return find(s.Kind).takes && (slices.Contains(s.Nodes, node) || slices.Contains(s.Pairs, Pair{client, node}))
}

// String describes the fault and its targets.
func (s Step) String() string {
	return fmt.Sprintf("%v %s nodes %v links %v clients %v for %v", s.At.Round(time.Millisecond), s.Kind, s.Nodes, s.Pairs, s.Clients,
		s.For.Round(time.Millisecond))
}

// Plan is the list of faults that a nemesis will cause.
type Plan struct {
	Config
	Steps []Step // in order
}

// planner holds the plan made so far.
type planner struct {
	promise
	cfg  Config
	rng  *rand.Rand
	plan []Step
	bag  []string
}

// NewPlan makes a plan from a seed: the same seed, world and configuration give the same plan. It returns an error if a
// kind in Only is unknown or impossible in this world.
func NewPlan(w World, cfg Config) (Plan, error) {
	p := &planner{cfg: cfg, promise: promise{world: w, recovery: cfg.Recovery}, rng: rand.New(rand.NewPCG(cfg.Seed, 0))}
	for _, name := range cfg.Only {
		k := find(name)
		if k == nil {
			return Plan{}, fmt.Errorf("nemesis: there is no fault %q", name)
		}
		if !p.has(*k) {
			return Plan{}, fmt.Errorf("nemesis: the fault %q cannot be had here: the servers or clients lack what it takes", name)
		}
	}
	for now := time.Duration(0); ; now += p.between(cfg.Pace/2, cfg.Pace*3/2) {
		s, ok := p.next(now)
		if !ok {
			return Plan{cfg, p.plan}, nil
		}
		s.ID = len(p.plan) + 1
		p.plan = append(p.plan, s)
		p.add(s)
		now = s.At
	}
}

// next plans the next fault. It takes the first moment from now on at which the promise allows one.
func (p *planner) next(now time.Duration) (Step, bool) {
	for tries := 0; ; tries++ {
		if now+time.Second > p.cfg.Duration {
			return Step{}, false
		}
		p.forget(now)
		if len(p.bag) == 0 {
			p.fill()
			if len(p.bag) == 0 {
				return Step{}, false
			}
		}
		// Try the whole bag: a fault that has to wait must not delay the others.
		for i, name := range p.bag {
			s := p.draw(find(name), now)
			if s.At+s.For < p.cfg.Duration && p.allowed(s) {
				p.bag = slices.Delete(p.bag, i, i+1)
				return s, true
			}
			// A fault that needs all nodes well would wait forever behind faults that need only one. So once the first
			// fault in the bag has waited for long, the others wait for it.
			if i == 0 && tries > 20 {
				break
			}
		}
		now += 50 * time.Millisecond
	}
}

// fill puts every kind that is possible in the world into the bag, so that none is forgotten.
func (p *planner) fill() {
	p.bag = Possible(p.world, p.cfg.Only)
	p.rng.Shuffle(len(p.bag), func(i, j int) { p.bag[i], p.bag[j] = p.bag[j], p.bag[i] })
}

// Possible returns the names of the kinds of faults that a plan for this world can use; only is as in [Config].
func Possible(w World, only []string) (names []string) {
	p := promise{world: w}
	for _, k := range Kinds {
		if (only == nil || slices.Contains(only, k.Name)) && p.has(k) {
			names = append(names, k.Name)
		}
	}
	return names
}

// draw chooses the targets and the duration of a fault.
func (p *planner) draw(k *Kind, now time.Duration) Step {
	s := Step{At: now, For: p.between(k.min, k.max), Kind: k.Name, Costly: k.Costly, Chance: p.rng.Uint64()}
	n := len(p.world.Keeps)
	few := 1
	if !k.alone && p.rng.IntN(3) == 0 {
		few = (n - 1) / 2
	}
	many := n/2 + 1 + p.rng.IntN(n-n/2)
	if k.Name == "flush-majority" {
		many = n/2 + 1 // the promise does not cover FLUSHALL on all servers together with SCRIPT FLUSH
	}
	suits := func(i int) bool { return p.world.suits(i, k.needs) }
	switch k.scope {
	case onNode:
		s.Nodes = p.some(few, n, suits)
	case onNodes:
		s.Nodes = p.some(many, n, suits)
	case onLinks, onClientCut:
		if k.scope == onClientCut {
			few = many
		}
		c := p.rng.IntN(len(p.world.Links))
		for _, i := range p.some(few, n, nil) {
			s.Pairs = append(s.Pairs, Pair{c, i})
		}
	case onAllLinks:
		first := p.rng.IntN(n)
		for c := range p.world.Links {
			for i := range (n - 1) / 2 {
				s.Pairs = append(s.Pairs, Pair{c, (first + c + i) % n})
			}
		}
	case onClient:
		s.Clients = []int{p.rng.IntN(len(p.world.Clients))}
	}
	return s
}

// some returns k random numbers below n for which will returns true, or all of them if there are fewer.
func (p *planner) some(k, n int, will func(int) bool) []int {
	var all []int
	for i := range n {
		if will == nil || will(i) {
			all = append(all, i)
		}
	}
	p.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	chosen := all[:min(k, len(all))]
	slices.Sort(chosen)
	return chosen
}

func (p *planner) between(low, high time.Duration) time.Duration {
	if high <= low {
		return low
	}
	return low + time.Duration(p.rng.Int64N(int64(high-low)))
}
