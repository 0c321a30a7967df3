package harness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
)

// planner holds the plan made so far.
type planner struct {
	promise
	Random
	faults []*Fault // each round of the plan uses each of them once
	bag    []*Fault // those that are left in this round
	rng    *rand.Rand
}

// Plan returns the steps that Play takes in this world. The same seed and the same kind of world
// give the same plan. It returns an error if a fault in Only is unknown, or impossible there.
func (r Random) Plan(w *World) (plan []Step, err error) {
	p := &planner{promise: promise{world: w}, Random: r, rng: rand.New(rand.NewPCG(w.Seed, 0))}
	if p.faults, err = r.choose(w); err != nil {
		return nil, err
	}
	for now := time.Duration(0); ; now += p.between(r.Pace/2, r.Pace*3/2) {
		s, ok := p.next(now)
		if !ok {
			return plan, nil
		}
		s.ID = len(plan) + 1
		plan = append(plan, s)
		p.add(s)
		now = s.At
	}
}

// choose returns the faults that a plan draws from.
func (r Random) choose(w *World) (chosen []*Fault, err error) {
	possible := w.Catalogue()
	if r.Only == nil {
		return possible, nil
	}
	for _, name := range r.Only {
		f := find(possible, name)
		if f == nil {
			return nil, fmt.Errorf("there is no fault %q for these servers and clients", name)
		}
		chosen = append(chosen, f)
	}
	return chosen, nil
}

// next plans the next fault. It takes the first moment from now on at which the promise allows one.
func (p *planner) next(now time.Duration) (Step, bool) {
	for tries := 0; ; tries++ {
		if now+time.Second > p.Duration {
			return Step{}, false
		}
		p.forget(now)
		if len(p.bag) == 0 {
			p.bag = slices.Clone(p.faults)
			p.rng.Shuffle(len(p.bag), func(i, j int) { p.bag[i], p.bag[j] = p.bag[j], p.bag[i] })
		}
		// Try the whole bag: a fault that has to wait must not delay the others.
		for i, f := range p.bag {
			s := p.draw(f, now)
			if s.At+s.For < p.Duration && p.allowed(s) {
				p.bag = slices.Delete(p.bag, i, i+1)
				return s, true
			}
			// A fault that needs all nodes well would wait forever behind faults that need only
			// one. So once the first fault in the bag has waited for long, the others wait for it.
			if i == 0 && tries > 20 {
				break
			}
		}
		now += 50 * time.Millisecond
	}
}

// draw chooses the targets and the duration of a fault.
func (p *planner) draw(k *Fault, now time.Duration) Step {
	s := Step{Fault: k, At: now, For: p.between(k.Min, k.Max), Chance: p.rng.Uint64()}
	n := len(p.world.Nodes)
	few := 1
	if !k.Effect.Has(judge.ForgetsUnseen) && p.rng.IntN(3) == 0 {
		few = p.minority()
	}
	many := n/2 + 1 + p.rng.IntN(n-n/2)
	if k.Name == "flush-majority" {
		// The promise does not cover FLUSHALL on all servers together with SCRIPT FLUSH.
		many = n/2 + 1
	}
	suits := func(i int) bool { return k.suits(p.world.Nodes[i]) }
	switch k.Scope {
	case OnNode:
		s.Nodes = p.some(few, n, suits)
	case OnMajority:
		s.Nodes = p.some(many, n, suits)
	case OnLinks, OnMajorityOfLinks:
		if k.Scope == OnMajorityOfLinks {
			few = many
		}
		c := p.rng.IntN(len(p.world.links))
		for _, i := range p.some(few, n, nil) {
			s.Pairs = append(s.Pairs, Pair{c, i})
		}
	case OnAllLinks:
		first := p.rng.IntN(n)
		for c := range p.world.links {
			for i := range p.minority() {
				s.Pairs = append(s.Pairs, Pair{c, (first + c + i) % n})
			}
		}
	case OnProcess:
		s.Processes = []int{p.rng.IntN(len(p.world.Processes))}
	}
	return s
}

// some returns k random numbers below n for which will returns true, or all of them if there are
// fewer.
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
