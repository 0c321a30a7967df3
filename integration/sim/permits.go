package sim

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/permit"
)

// To the checker each permit is a resource, so all rules for locks apply to it. This file has what
// concerns a semaphore as a whole.

// semaphore is the resource that calls with permits ask for.
const semaphore = "sem"

// lockedBy returns the resources of a handle as the nodes name them.
func lockedBy(h *hold) []string {
	resources := h.Resources()
	resources[0] = permit.Name(resources[0], h.Permit())
	return resources
}

// counted checks that the shared semaphore has no more owners than the largest limit that any of
// them has asked for. It does not go by the numbers of their permits. k.mu must be held.
func (k *checker) counted() {
	owners, limit := map[*hold]bool{}, 0
	for _, h := range k.held {
		if h.permits > 0 && h.names[0] == semaphore && k.owns(h) > 0 {
			owners[h.root], limit = true, max(limit, h.permits)
		}
	}
	if len(owners) > limit {
		k.violate(rulePermits, "%d owners of %d permits: %v", len(owners), limit, owners)
	}
}

// searchTrips is for how many round trips a call may ask for other permits, while one is free: see
// internal/permit/search.go.
const searchTrips = 1 + 2*time.Duration(permit.Brief)

// asksForPermit is asks for each permit of a semaphore: none of them may stay free while the call
// waits.
func (k *checker) asksForPermit(ctx context.Context, c *client, what call) (answered func(got *hold)) {
	var each []func(*hold)
	for i := range what.permits {
		one := what
		one.names, one.fair = []string{permit.Name(what.names[0], i)}, false
		each = append(each, k.asks(ctx, c, one))
	}
	return func(got *hold) {
		for _, answered := range each {
			answered(got)
		}
	}
}

// searchTime returns how long a call may be busy with another permit. A split vote for that one
// waits for the last node.
func (k *checker) searchTime() time.Duration {
	d := searchTrips * 2 * k.w.plan.Delay
	if k.w.plan.Class != calm {
		d += 2 * k.w.plan.NodeTimeout
	}
	return d
}
