package worker

import (
	"context"
	"math"
	"math/rand/v2"
	"time"
)

// beat is the time between the calls of a service's worker.
const beat = 250 * time.Millisecond

// serve waits for a resource on every beat of the wall clock, until ctx ends. All processes share
// that clock, so their calls are simultaneous.
func (c *worker) serve(ctx context.Context, rng *rand.Rand) {
	for ctx.Err() == nil {
		c.do(ctx, rng, plan{resources: []string{c.resource(rng)}, patience: 3 * c.a.TTL, hold: beat / 10})
		pause(ctx, time.Until(time.Now().Truncate(beat).Add(beat)))
	}
}

// keep holds a resource until ctx ends, or the lock is lost.
func (c *worker) keep(ctx context.Context, resource string) {
	c.do(ctx, nil, plan{resources: []string{resource}, patience: 3 * c.a.TTL, hold: math.MaxInt64, trusts: true})
}
