package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// config is a pool's Options, and what follows from them. It never changes. Its methods, which
// stand in the files of their subjects, keep no state, so a pool, Pool.Check and Init all judge a
// server by the same code.
type config struct {
	Options
	majority int // of the nodes; the quorum, Need, may be larger

	agreement    protocol.Agreement // the settings that all clients of the keyspace must share
	settingsText string             // the same, as markers have them
	restartDelay time.Duration      // how long a nonce has to stay before it becomes a vote

	// clockRetention is the time without a reading of a server's clock after which the earlier ones
	// are dropped.
	clockRetention time.Duration
	// runTolerance is how far a new run's clock may be ahead of the last run's before we suspect a
	// pause of our own.
	runTolerance time.Duration
}

// newConfig derives the config from the options.
func newConfig(o Options) *config {
	o.ReplyTimeout = max(o.ReplyTimeout, o.BaseTimeout)
	cfg := &config{Options: o, majority: len(o.Nodes)/2 + 1}
	cfg.agreement = protocol.Agreement{Nodes: len(o.Nodes), Need: o.Need, Guard: o.Guard, Failover: o.Failover}
	cfg.settingsText, cfg.restartDelay = cfg.agreement.String(), cfg.restartDelayOf(cfg.agreement)

	// A pause of our machine and its clocks would prolong, unnoticed, whatever the pool believes at
	// the time. Only a reading from before the pause can show it, so readings are kept until
	// nothing from their time is believed any more. A lock lasts for a guard. What witnesses say
	// lasts for a term, and may be newer than the reading; without failovers no server needs any.
	if cfg.clockRetention = cfg.Guard; cfg.Failover != 0 {
		cfg.clockRetention = max(cfg.Guard, 2*cfg.replicaTerm())
	}

	// A new run may be on another machine, whose clock differs by the usual skew. A pause of up to
	// F may go unnoticed, too: a restarted node renews a lock only while more than F is left of it
	// (rule 10), so such a pause has not expired its key.
	cfg.runTolerance = max(cfg.Failover, maxSkew)
	return cfg
}

// restartDelayOf returns the restart delay of clients with these settings: guard + F, stretched so
// that it is over by the slowest sound clock. This is part of rule 4. A replaced master may grant
// locks for another F, and the last of them lasts for up to a guard.
func (cfg *config) restartDelayOf(a protocol.Agreement) time.Duration {
	return cfg.Drift.Stretch(min(a.Guard, clock.Forever) + min(a.Failover, clock.Forever))
}
