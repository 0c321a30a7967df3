package drill

import (
	"cmp"
	"time"

	"github.com/redlock/redlock"
)

// nodeTimeout is the value of --node-timeout. With 0 the clients keep the library's defaults, which
// no value of WithNodeTimeout reproduces.
type nodeTimeout time.Duration

func (t nodeTimeout) options() []redlock.Option {
	if t == 0 {
		return nil
	}
	return []redlock.Option{redlock.WithNodeTimeout(time.Duration(t))}
}

// spare returns how long a round waits for a node that the quorum can spare.
func (t nodeTimeout) spare(ttl time.Duration) time.Duration {
	return cmp.Or(time.Duration(t), min(250*time.Millisecond, ttl/4))
}

// needed returns how long a round waits for a node that the quorum needs.
func (t nodeTimeout) needed(ttl time.Duration) time.Duration {
	return cmp.Or(time.Duration(t), min(3*time.Second, ttl/4))
}
