package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
)

// A call with WithOnce or WithMinHold asks for one run of a job that several hosts start in each
// period. The job must run neither twice nor never, so what the call waits for depends on why it
// has no lock:
//
//	this period's run has the lock      return ErrHeld: after a wait, we would repeat that run
//	the previous run's hold is ending   wait, or every host would skip this period
//	there is no quorum                  retry, but not until another host's hold could be over
//
// The new hold counts from the call (see lease.MostCredit). If it counted from the grant, each run
// would start a little later than the previous one, until the wait became too long.

const (
	longestEnding = 10 * time.Second       // how long a call waits for the previous run's hold
	maxSilence    = 10 * time.Second       // how long nodes that do not answer are asked again
	jobRetryPause = 250 * time.Millisecond // between two attempts without a quorum
	lookTimeout   = 2 * time.Second        // for findHold
	ageSlack      = time.Second            // by which the nodes' clocks may overstate a lock's age
)

// isJob reports whether the call asks for one run of a job. A leader has to go on campaigning, and
// readers do not keep each other from running.
func (c *lockCall) isJob() bool { return c.MinHold > 0 && !c.Leads && c.Mode == lease.Exclusive }

// lockJob is the path of lock for a job. It ends as the call's mode and WithMaxWait say, except
// that every call waits for an ending hold.
func (p *Pool) lockJob(ctx context.Context, c *lockCall, mode callMode) (l *Lock, err error) {
	c.Limit = lease.Span{From: p.clock.Now(), Length: c.MinHold}
	// A call with a shorter wait tries first. If all hosts left the nodes' queues just as the hold
	// ended, the key would be reserved for one that has left, and none would get it.
	queues := mode == blocking && c.AwaitsHolder
	if queues && c.wait.maxWait.d > endingTime(c.MinHold) {
		return p.waitLock(ctx, c)
	}
	for {
		if queues && c.Fair {
			p.offerToWaiters(c.Keys())
		}
		if mode == nonBlocking || queues || c.wait.isOver(0) {
			l, err = p.tryLock(ctx, ctx, c)
		} else {
			l, err = p.tryThroughOutage(ctx, c)
		}
		failed, ok := err.(*QuorumError)
		if !ok || ctx.Err() != nil {
			return l, err
		}
		c.attempt++
		switch waited := p.clock.Mono().Sub(c.since); {
		case failed.verdict == ErrHeld && isEnding(failed.Holder, c.MinHold, waited):
			// The nodes count whole milliseconds, rounded down.
			if err := pauseAfter(ctx, failed, failed.Holder.Left+time.Millisecond, c.stop); err != nil {
				return nil, err
			}
		case queues && !c.wait.isOver(waited):
			return p.waitLock(ctx, c)
		default:
			return nil, err
		}
	}
}

// endingTime returns how long after its start a call still waits for the previous run's hold.
func endingTime(hold time.Duration) time.Duration { return min(longestEnding, lease.MostCredit(hold)) }

// isEnding reports whether h has the previous run's minimum hold, and loses it within endingTime of
// a call that has waited so long. The keys of a running job may expire as soon, if its TTL is
// short. But only those of a hold expire at an age of about the hold's length.
func isEnding(h *Holder, hold, waited time.Duration) bool {
	if h == nil || h.Left < 0 {
		return false
	}
	return waited+h.Left <= endingTime(hold) && (h.Held+h.Left-hold).Abs() <= 2*lease.MostCredit(hold)
}

// tryThroughOutage waits for the nodes, but never for a holder. A default WithMaxWait of the pool
// also limits the wait.
func (p *Pool) tryThroughOutage(ctx context.Context, c *lockCall) (*Lock, error) {
	p.report.counters.waiting.Add(1)
	defer p.report.counters.waiting.Add(-1)
	c.waits = true
	left, looked := newPatience(c.MinHold, p.opts.guard+p.opts.failover), false
	for ; ; c.attempt++ {
		// 1. Try. An attempt that hangs must not outlast another host's hold either.
		began := p.clock.Mono()
		limited, cancel := context.WithTimeout(ctx, max(left.exposed, time.Second))
		l, err := p.tryLock(ctx, limited, c)
		cancel()
		failed, ok := err.(*QuorumError)
		if !ok {
			return l, err
		}
		failed = failed.withContext(ctx.Err()) // the end of limited is not the caller's
		if failed.verdict == ErrHeld || failed.isOnMiniredis() {
			return nil, failed
		}

		// 2. If nodes have restarted, look for a hold on them.
		voting, restarted := p.countVoters()
		if restarted > 0 && !looked {
			holder, err := p.findHold(ctx, c)
			if holder != nil {
				held := p.explain.noQuorum(c.Resources(), "")
				held.verdict, held.Holder, held.at = ErrHeld, holder, time.Now()
				return nil, held
			}
			looked = err == nil
		}

		// 3. Pause, and give up if the time is over.
		if err := pauseAfter(ctx, failed, min(jobRetryPause, c.MinHold/10), c.stop); err != nil {
			return nil, err
		}
		now := p.clock.Mono()
		if !left.spend(now.Sub(began), len(p.nodes.All), p.need, voting, restarted) || c.wait.isOver(now.Sub(c.since)) {
			return nil, failed
		}
	}
}

// countVoters returns how many nodes vote, and how many are in their restart delay.
func (p *Pool) countVoters() (voting, restarted int) {
	for i := range p.nodes.All {
		if n := p.nodeStats(i); n.Votes {
			voting++
		} else if n.VotesIn > 0 {
			restarted++
		}
	}
	return voting, restarted
}

// findHold returns a holder if a majority of the nodes has each permit of the call's first
// resource. Restarted nodes deny no acquire, but they may have the hold of a host that came before
// their restart, and the wait for their votes could outlast that hold.
//
// Only keys from before the call count. Later ones may be our own, if the nodes have stalled and
// applied an attempt late. So we miss a hold if the nodes restart between the starts of two hosts
// that are less than ageSlack apart.
func (p *Pool) findHold(ctx context.Context, c *lockCall) (*Holder, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	permits := max(1, c.Permits)
	h, err := p.inspect(ctx, c.Resources()[0], permits)
	if err != nil {
		return nil, err
	}
	holds := slices.DeleteFunc(h.Holders, func(who *Holder) bool {
		return who.Nodes < protocol.Majority(len(p.nodes.All)) || !who.Since.IsZero() && who.Held <= p.clock.Mono().Sub(c.since)+ageSlack
	})
	for i := range permits {
		if !slices.ContainsFunc(holds, func(who *Holder) bool { return who.Permit == i }) {
			return nil, nil
		}
	}
	return holds[0], nil
}

// patience is how much longer a host may ask for its lock while there is no quorum. Another host
// may have a quorum and run the job, and this host must not outwait that hold. But while the
// restart guard rules out every quorum, all hosts wait alike.
type patience struct {
	silent  time.Duration // while too few nodes answer
	exposed time.Duration // while another host may have a quorum
	total   time.Duration // nodes may restart again and again
}

// newPatience leaves a margin of the shortest possible hold for hosts that started earlier.
func newPatience(hold, restartDelay time.Duration) patience {
	margin := min(maxSilence, hold/3)
	return patience{silent: margin, exposed: hold - lease.MostCredit(hold) - margin, total: 2*restartDelay + maxSilence}
}

// spend counts a time d for which so many of the nodes were voting, or in their restart delay. It
// returns whether to ask again.
func (p *patience) spend(d time.Duration, nodes, need, voting, restarted int) bool {
	if voting >= need || voting+restarted < need { // the guard is not what is in the way
		p.silent -= d
	}
	if nodes-restarted >= need {
		p.exposed -= d
	}
	p.total -= d
	return min(p.silent, p.exposed, p.total) > 0
}
