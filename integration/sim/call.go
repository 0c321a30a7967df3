package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock"
)

// call is one request for a lock. Its parts are drawn independently, so every option meets every
// kind of lock.
type call struct {
	terms
	method  method
	names   []string
	reads   bool
	permits int      // 0: the resource is no semaphore
	works   bool     // the caller works inside Lock.Do; Pool.Do and Pool.Lead imply it
	insists bool     // it calls Unlock again after ErrNotReleased
	outer   *hold    // the lock in the call's ctx, which it shares by WithNested
	handoff *handoff // what it adopts
}

// method is how a call asks.
type method string

const (
	byLock  method = "Lock"
	byTry   method = "TryLock"
	byDo    method = "Do"
	byLead  method = "Lead"
	byAdopt method = "Adopt"
)

// terms are the options of a call. Zero leaves an option out.
type terms struct {
	ttl, lease, maxHold, minHold, retry time.Duration
	grace, maxWait                      time.Duration // a maxWait of noWait means WithMaxWait(0)
	fair, nested, toCompletion          bool
	graceless                           bool // WithGrace(0)
	once                                bool // minHold is given as WithOnce, if that fits the call
}

const noWait = time.Duration(-1)

// drawCall returns any call for these resources that the API can express.
func (p plan) drawCall(r *rand.Rand, names []string) call {
	k := call{terms: p.drawTerms(r), names: names, method: pick(r, []method{byLock, byLock, byLock, byTry})}
	k.works, k.insists = r.IntN(3) == 0, r.IntN(10) == 0
	switch {
	case len(names) > 1:
		if r.IntN(4) == 0 {
			k.method = byDo
		}
	case names[0] == semaphore: // clients disagree about its limit
		k.permits, k.method = pick(r, []int{1, 2, 2, 2, 2, 3}), pick(r, []method{k.method, k.method, byDo, byLead})
	case p.Reads && r.IntN(2) == 0:
		k.reads = true
	case r.IntN(3) == 0:
		k.method = pick(r, []method{byDo, byDo, byLead})
	}
	return k
}

// drawTerms returns any combination of options that the library accepts.
func (p plan) drawTerms(r *rand.Rand) terms {
	t := terms{fair: r.IntN(4) == 0 || p.Fair, nested: r.IntN(8) == 0}
	life := p.TTL
	// In the classes alone, rollout and paced, the TTL must outlast F and a downtime.
	if r.IntN(8) == 0 && p.Class != alone && p.Class != rollout && p.Class != paced {
		life = p.TTL / 2
		t.ttl = life
	}
	longest := 2 * p.TTL
	switch r.IntN(8) {
	case 0:
		t.lease = pick(r, []time.Duration{life, life, between(r, p.TTL, 3*p.TTL)})
		longest = t.lease * 9 / 10
	case 1:
		t.maxHold = between(r, p.TTL/2, 2*p.TTL)
	}
	if r.IntN(12) == 0 && longest > shortestHold {
		t.minHold, t.once = between(r, shortestHold, longest/pick(r, []time.Duration{1, 8, 8})), r.IntN(2) == 0
	}
	switch r.IntN(12) {
	case 0, 1:
		t.grace = between(r, time.Millisecond, min(life/3, cmp.Or(t.maxHold, t.lease, life)/2, longestGrace))
	case 2:
		t.graceless = true
	}
	switch {
	case r.IntN(6) == 0:
		t.maxWait = pick(r, []time.Duration{noWait, between(r, 1, 4*p.Delay), between(r, 1, p.TTL)})
	case t.minHold > 0 && r.IntN(2) == 0: // or few jobs would get a lock that others want
		t.maxWait = between(r, 1, 2*p.TTL)
	}
	t.toCompletion = r.IntN(3) == 0
	if r.IntN(8) == 0 {
		t.retry = between(r, p.Retry, 2*p.Retry)
	}
	return t
}

// runsOnce returns whether the call has WithOnce.
func (k call) runsOnce() bool {
	return k.once && k.minHold > 0 && k.lease == 0 && !k.reads && k.method != byAdopt
}

func (k call) options() (all []redlock.LockOption) {
	t := k.terms
	add := func(given bool, o redlock.LockOption) {
		if given {
			all = append(all, o)
		}
	}
	add(t.ttl > 0, redlock.WithTTL(t.ttl))
	add(t.lease > 0, redlock.WithLease(t.lease))
	add(t.maxHold > 0, redlock.WithMaxHold(t.maxHold))
	add(t.minHold > 0, redlock.WithMinHold(t.minHold))
	add(k.runsOnce(), redlock.WithOnce(t.minHold))
	add(t.grace > 0 || t.graceless, redlock.WithGrace(t.grace))
	add(t.maxWait != 0, redlock.WithMaxWait(max(0, t.maxWait)))
	add(t.toCompletion, redlock.WithRunToCompletion())
	add(t.retry > 0, redlock.WithRetry(t.retry, 5*t.retry))
	add(k.permits > 0, redlock.WithPermits(k.permits))
	add(t.fair, redlock.WithFair())
	add(t.nested, redlock.WithNested())
	return all
}

func (t terms) String() string {
	return fmt.Sprintf("ttl %v lease %v max %v min %v once %v grace %v graceless %v wait %v fair %v",
		t.ttl, t.lease, t.maxHold, t.minHold, t.once, t.grace, t.graceless, t.maxWait, t.fair)
}

// limited returns whether the lock ends by itself.
func (t terms) limited() bool { return t.lease > 0 || t.maxHold > 0 }

// with makes a call, runs body under its lock, and unlocks. The checker sees every step. It returns
// an error only if body did not run.
func (c *client) with(ctx context.Context, k call, body func(*hold)) error {
	check, pool, began := c.w.check, c.pool.Load(), c.w.now()
	called := c.machine.now()
	k.fair = k.fair && !c.polls()
	var outerLost bool
	if k.outer != nil {
		pool, outerLost = k.outer.pool, k.outer.isLost()
	}
	asks := check.asks
	if k.permits > 0 {
		asks = check.asksForPermit
	}
	answered := asks(ctx, c, k)
	claim, over := check.claims(pool, k)
	defer over()

	// 1. What happens under the lock. Lead may do it several times.
	var h *hold
	k.works = k.works || k.method == byDo || k.method == byLead
	under := func(work context.Context, l *redlock.Lock) {
		h = &hold{Lock: l, call: k, c: c, pool: pool, began: began, called: called, caller: ctx, work: work, hadCaller: ctx.Err() == nil}
		answered(h)
		if outerLost {
			check.report(ruleNested, "%s got %v within %v", c.name, k.names, k.outer)
		}
		if check.took(h) {
			c.perform(h, body)
		}
		check.gave(h)
		began = c.w.now()
	}
	fn := func(ctx context.Context) error {
		pool.running.Add(1)
		defer pool.running.Add(-1)
		under(ctx, redlock.FromContext(ctx))
		return h.failure
	}

	// 2. The call.
	var err, ofWork error
	switch k.method {
	case byDo:
		if len(k.names) == 1 {
			err = pool.Do(ctx, k.names[0], fn, k.options()...)
		} else {
			err = pool.MultiDo(ctx, k.names, fn, k.options()...)
		}
		ofWork = err
	case byLead:
		defer check.campaigns(k.names[0])()
		err = pool.Lead(ctx, k.names[0], fn, k.options()...)
		ofWork = err
	default:
		var l *redlock.Lock
		if l, err = k.acquire(ctx, pool.Pool); err != nil {
			break
		}
		if k.works {
			ofWork = l.Do(fn)
		}
		if h == nil { // also if the lock had ended before Do could begin
			k.works = false
			under(nil, l)
		}
		err = errors.Join(ofWork, l.Unlock(ctx))
		if errors.Is(err, redlock.ErrNotReleased) && k.insists {
			_ = l.Unlock(ctx)
		}
	}

	// 3. Its result.
	if h != nil {
		check.result(h, err)
		check.workResult(h, ofWork)
		check.freed(claim, h, err)
		return nil
	}
	answered(nil)
	c.w.stats.failed()
	check.gaveUp(ctx, c, k, began, err)
	c.w.logf("%s did not get %v by %s, asked at %v: %v", c.name, k.names, k.method, began, err)
	check.truthful(claim, err)
	if outerLost && !errors.Is(err, redlock.ErrLost) && !errors.Is(err, redlock.ErrClosed) {
		check.report(ruleNested, "%s asked for %v within %v: %v", c.name, k.names, k.outer, err)
	}
	return err
}

// perform runs body under a lock.
func (c *client) perform(h *hold, body func(*hold)) {
	if h.works {
		defer c.w.check.relays(h)()
		defer c.w.check.stopped(h)
	}
	c.machine.thaw()
	body(h)
	c.machine.thaw()
}

// acquire makes a call that returns a handle.
func (k call) acquire(ctx context.Context, p *redlock.Pool) (*redlock.Lock, error) {
	switch opts := k.options(); {
	case k.method == byAdopt:
		return p.Adopt(ctx, k.handoff.text, opts...)
	case k.reads && k.method == byTry:
		return p.TryRLock(ctx, k.names[0], opts...)
	case k.reads:
		return p.RLock(ctx, k.names[0], opts...)
	case k.permits > 0 && k.method == byTry:
		return p.TryLock(ctx, k.names[0], opts...)
	case k.permits > 0:
		return p.Lock(ctx, k.names[0], opts...)
	case k.method == byTry:
		return p.TryMultiLock(ctx, k.names, opts...)
	default:
		return p.MultiLock(ctx, k.names, opts...)
	}
}
