package harness

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// newcomerPause is how long a new client may wait for its first lock while a minority of the nodes
// fails, if MaxPause is less.
const newcomerPause = 3 * time.Second

// dialTimeout is the default of go-redis. A frozen master can hold a client for so long.
const dialTimeout = 5 * time.Second

// Drill is a schedule of one fault after the other, each on the next node. It needs a [Contest],
// and measures what each fault costs it.
type Drill struct {
	Faults   []*Fault      // it leaves out those that the site does not offer
	Longest  time.Duration // for which a fault lasts, if it has a duration
	MaxPause time.Duration // of new locks, while a minority fails

	// SwallowedDial is how long a proxy before the servers may leave a new connection unanswered.
	// That adds to the downtime which held locks have to survive: see docs/setup.md#defaults.
	SwallowedDial time.Duration

	Costs []Cost // set by Play
	w     *World
}

// Cost is what one fault has cost the clients of a contest.
type Cost struct {
	Step
	From, To       time.Duration // from the fault until all was calm, on the history's clock
	Recovered      time.Duration // from healing until then
	Pause          time.Duration // the longest wait for a free lock
	FirstPause     time.Duration // the same for a newcomer
	Held           int           // locks that the holder had
	Lost           []error       // those of them that it has lost
	*FailoverTimes               // nil unless the fault measures them
}

// Play implements [Schedule].
func (d *Drill) Play(ctx context.Context, w *World) {
	d.w = w
	node := w.Rand.IntN(len(w.Nodes))
	for _, f := range d.Faults {
		if !w.offers(f) {
			continue
		}
		s := Step{Fault: f, Chance: w.Rand.Uint64()}
		if node = (node + 1) % len(w.Nodes); f.Scope == OnNode {
			s.Nodes = []int{node}
		}
		if f.Max > 0 {
			s.For = time.Duration(w.Rand.Int64N(int64(d.Longest) + 1))
		}
		w.T.Log(f.Name, s.Nodes)
		d.Costs = append(d.Costs, w.contest.measure(ctx, s))
	}
}

// measure injects a fault, and returns once all is calm again.
func (c *Contest) measure(ctx context.Context, s Step) (cost Cost) {
	var held [heldLocks]*redlocktest.RecordedLock
	c.note(func() { held, c.cost = c.held, Cost{Step: s, From: c.w.History.Now(), Held: heldLocks} })
	require.NoError(c.w.T, c.w.inject(ctx, s))
	healed := c.w.History.Now()
	c.w.AwaitCalm()
	c.note(func() { cost = c.cost })
	cost.To = c.w.History.Now()
	cost.Recovered = cost.To - healed
	for _, l := range held {
		if err := l.Err(); err != nil {
			cost.Lost = append(cost.Lost, err)
		}
	}
	return cost
}

// Checks returns [judge.Complete], and the bounds on what a fault may cost. Time in which this
// process stood still does not count.
func (d *Drill) Checks() []judge.Check {
	isMinority := func(c Cost) bool { return len(d.w.Nodes) > 1 && c.Scope == OnNode }
	return append(judge.Complete(),
		judge.Check{Name: "recovered", Claim: "after each fault all nodes voted again within three times their wait",
			Test: d.each(func(Cost) bool { return true }, d.checkRecovered)},
		judge.Check{Name: "masked", Claim: "a fault of one node in three or more lost no held lock",
			Test: d.each(isMinority, d.checkMasked)},
		judge.Check{Name: "brief", Claim: "a fault of one node in three or more paused new locks only briefly",
			Test: judge.OnlyTiming(d.each(isMinority, d.checkBrief))},
		judge.Check{Name: "deposed", Claim: "an old master took no write later than the failover time after the promotion",
			Test: d.each(func(c Cost) bool { return c.FailoverTimes != nil }, d.checkDeposed)},
		judge.Check{Name: "resumed", Claim: "the only node voted again in the promised time, and held locks outlived a failover within the short downtime",
			Test: d.each(func(c Cost) bool { return len(d.w.Nodes) == 1 && c.FailoverTimes != nil }, d.checkResumed)},
	)
}

// each returns a test that checks the cost of each fault to which it applies.
func (d *Drill) each(applies func(Cost) bool, check func(c Cost, stalled time.Duration) error) func(*judge.Evidence) error {
	return func(e *judge.Evidence) error {
		var errs []error
		for _, c := range d.Costs {
			if !applies(c) {
				continue
			}
			stalled := e.Stalled(c.From, c.To)
			err := check(c, stalled)
			if err != nil {
				err = fmt.Errorf("%s at %v, with stalls of %v: %w", c.Name, c.From, stalled, err)
			}
			errs = append(errs, err)
		}
		if len(errs) == 0 {
			return judge.NotLookedAt("the run had no such fault")
		}
		return errors.Join(errs...)
	}
}

func (d *Drill) checkRecovered(c Cost, stalled time.Duration) error {
	if c.Recovered > 3*d.w.Wait()+stalled {
		return fmt.Errorf("that took %v", c.Recovered)
	}
	return nil
}

func (d *Drill) checkMasked(c Cost, stalled time.Duration) error {
	if len(c.Lost) > 0 && stalled < d.w.TTL/4 {
		return fmt.Errorf("%d of %d held locks were lost: %w", len(c.Lost), c.Held, c.Lost[0])
	}
	return nil
}

// checkBrief also measures the servers: a cluster is down until it has elected a master, which
// takes longer on a busy machine.
func (d *Drill) checkBrief(c Cost, stalled time.Duration) error {
	if c.Pause > d.MaxPause+stalled || c.FirstPause > max(d.MaxPause, newcomerPause)+stalled {
		return fmt.Errorf("a free lock took %v, and %v for a newcomer", c.Pause, c.FirstPause)
	}
	return nil
}

// checkDeposed applies to any number of nodes: an old master that goes on makes its node vote
// twice.
func (d *Drill) checkDeposed(c Cost, stalled time.Duration) error {
	if c.OldWrote > d.w.Failover+stalled {
		return fmt.Errorf("the old master took writes for %v after the promotion; these settings need a longer WithFailover", c.OldWrote)
	}
	return nil
}

func (d *Drill) checkResumed(c Cost, stalled time.Duration) error {
	// Clients look for the new master once the old one refuses them, and find it once the endpoint
	// leads there.
	found := max(c.Found, c.Promoted+c.OldWrote) + stalled
	// Recovery covers the default timeout of a spare node, but the only node is needed. With
	// WithNodeTimeout, a silent server has up to twice that time to answer.
	silence := max(d.w.neededTimeout()-d.w.nodeTimeout(), 2*d.w.NodeTimeout)
	if limit := max(found, c.Followed+stalled) + d.w.Recovery() + silence; c.Voted > limit {
		return fmt.Errorf("the new master granted its first lock after %v; at most %v were promised", c.Voted, limit)
	}
	found = max(found, c.Found+d.w.contest.holderLag()+stalled) + d.SwallowedDial
	if c.Froze {
		found += dialTimeout
	}
	if len(c.Lost) > 0 && found < d.w.shortDowntime() {
		return fmt.Errorf("a lock was lost although the new master could be found after %v: %w", found, c.Lost[0])
	}
	return nil
}
