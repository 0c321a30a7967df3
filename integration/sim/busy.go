package sim

import (
	"context"
	"fmt"
	"sync"
)

// rush makes a client's callers come all at once, again and again until the schedule ends. Each
// locks a resource that nobody else wants, once or a few times without a pause. The client also
// holds ten locks, which must outlive all of this.
func (c *client) rush() {
	var holding sync.WaitGroup
	defer holding.Wait()
	for i := range 10 {
		if !c.keep(&holding, call{method: byLock, names: []string{fmt.Sprintf("held%d.%d", c.index, i)}}) {
			return
		}
	}
	p, r := c.w.plan, c.w.rng(actorCaller, c.index)
	for sleep(c.w.ctx, between(r, 0, p.TTL)) {
		times := pick(r, []int{1, 1, 4})
		c.w.logf("%d callers of %s come, %d times each", p.Callers, c.name, times)
		var calls sync.WaitGroup
		for i := range p.Callers {
			calls.Go(func() { c.hurry(fmt.Sprintf("free%d.%d", c.index, i), times) })
		}
		calls.Wait()
	}
}

// keep holds a lock until the schedule ends. It returns false if the client could not get the lock.
func (c *client) keep(holding *sync.WaitGroup, k call) bool {
	ctx, cancel := context.WithTimeout(c.w.ctx, 4*c.w.plan.TTL) // a first use takes its time
	defer cancel()
	got, began := make(chan bool), c.w.now()
	holding.Go(func() {
		err := c.with(ctx, k, func(h *hold) {
			got <- true
			c.stay(h, c.w.plan.Time)
		})
		if err != nil {
			c.refused(k.names[0], began, err)
			got <- false
		}
	})
	return <-got
}

// hurry locks and unlocks a resource.
func (c *client) hurry(resource string, times int) {
	for range times {
		if c.w.ctx.Err() != nil {
			return
		}
		began := c.w.now()
		l, err := c.pool.Load().TryLock(context.Background(), resource)
		if err != nil {
			c.refused(resource, began, err)
			return
		}
		_ = l.Unlock(context.Background())
	}
}
