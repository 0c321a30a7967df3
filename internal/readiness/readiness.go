// Package readiness lets redlock ready ask more of Pool.Ready than the public API can. The request
// travels in the ctx, like an httptrace.
package readiness

import "context"

// Probe makes Pool.Ready wait for certain nodes instead of a quorum. A probe is taken to run on a
// server's machine, and to share its clock.
type Probe struct {
	// Nodes must all vote. They are indexes into the pool's list.
	Nodes []int
	// Retry is told why an attempt has failed, and returns whether to make another. settled says
	// that the pool has done what it can for the nodes, so that a later process can continue from
	// there.
	Retry func(why error, settled bool) bool
}

type key struct{}

// With returns a ctx for Pool.Ready.
func With(ctx context.Context, p *Probe) context.Context { return context.WithValue(ctx, key{}, p) }

// From returns the probe of a ctx; nil if it has none.
func From(ctx context.Context) *Probe {
	p, _ := ctx.Value(key{}).(*Probe)
	return p
}
