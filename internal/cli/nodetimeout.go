package cli

import (
	"time"

	"github.com/redlock/redlock"
	"github.com/spf13/pflag"
)

// NodeTimeout is the value of --node-timeout. With 0 a pool keeps the library's defaults, which no
// value of WithNodeTimeout reproduces.
type NodeTimeout time.Duration

// Register adds the flag to f.
func (t *NodeTimeout) Register(f *pflag.FlagSet) {
	f.DurationVar((*time.Duration)(t), "node-timeout", 0, "time for a node to answer; at most a quarter of the TTL "+
		"(default: 250ms, or 3s if the quorum needs the node)")
}

// Options returns the pool's option, if one is needed. The pool refuses an impossible value.
func (t NodeTimeout) Options() []redlock.Option {
	if t == 0 {
		return nil
	}
	return []redlock.Option{redlock.WithNodeTimeout(time.Duration(t))}
}
