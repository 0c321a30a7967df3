package harness

import (
	"cmp"
	"os"
	"time"

	"github.com/redlock/redlock"
)

// Timing is the settings that all clients of a run share.
type Timing struct {
	TTL, Guard, Failover time.Duration
	NodeTimeout          time.Duration // 0: the library's default
}

// Defaults is the timing of a pool without options.
var Defaults = Timing{TTL: 30 * time.Second, Guard: 30 * time.Second, Failover: 15 * time.Second}

// OrDefaults returns t, or Defaults if REDLOCK_TEST_DEFAULTS is set.
func (t Timing) OrDefaults() Timing {
	if os.Getenv("REDLOCK_TEST_DEFAULTS") != "" {
		return Defaults
	}
	return t
}

// Wait returns for how long a node that may have forgotten locks has no vote.
func (t Timing) Wait() time.Duration { return t.Guard + t.Failover }

// Recovery is Wait, plus the time to notice that it is over.
func (t Timing) Recovery() time.Duration { return t.Wait() + 2*time.Second }

// shortDowntime returns for how long the only node may be away without the loss of a held lock:
// nine tenths of the TTL, less the failover time, the drift, and 1.5 s to find the node and renew.
func (t Timing) shortDowntime() time.Duration {
	return t.TTL*9/10 - t.Failover - (t.TTL+t.Failover)/100 - 1500*time.Millisecond
}

// Options returns the options of a pool with this timing. Defaults needs none.
func (t Timing) Options() []redlock.Option {
	if t == Defaults {
		return nil
	}
	opts := []redlock.Option{
		redlock.WithTTL(t.TTL), redlock.WithRestartGuard(t.Guard), redlock.WithFailover(t.Failover),
	}
	if t.NodeTimeout != 0 {
		opts = append(opts, redlock.WithNodeTimeout(t.NodeTimeout))
	}
	return opts
}

// nodeTimeout returns how long a round waits for a node that the quorum can spare.
func (t Timing) nodeTimeout() time.Duration {
	return cmp.Or(t.NodeTimeout, min(250*time.Millisecond, t.TTL/4))
}

// neededTimeout returns how long a round waits for a node that the quorum needs.
func (t Timing) neededTimeout() time.Duration {
	return cmp.Or(t.NodeTimeout, min(3*time.Second, t.TTL/4))
}
