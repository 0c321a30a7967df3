package voters

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/clockcheck"
	"github.com/redlock/redlock/internal/voters/stamp"
)

type (
	// Sample is one reading of a server's clock.
	Sample = clockcheck.Sample
	// ClockStats is a server's clock as it was last compared with this machine's.
	ClockStats = clockcheck.Stats
)

// clockTries is how often a node's clock is read in a row while an inquiry has no final answer from it.
const clockTries = 3

func (r *rules) clockConfig() clockcheck.Config {
	cfg := clockcheck.Config{Nodes: len(r.Nodes), Guard: r.Guard, Wait: r.wait, Timeout: r.Timeout, MaxAge: r.MaxClockAge(), Drift: r.Drift, Clock: r.Clock}

	// A reading is kept until nothing from its time is believed any more, for a pause of our clocks would prolong that unnoticed. A lock lasts
	// for a guard. What witnesses say lasts for a term, and may be newer than the reading; without failovers no server needs any.
	if cfg.Retention = r.Guard; r.Failover != 0 {
		cfg.Retention = max(r.Guard, 2*r.replicaTerm())
	}
	// A node bridges a lock only while more than F is left of it, so a pause of F has not expired its key.
	cfg.RunTolerance = max(r.Failover, stamp.MaxSkew)
	return cfg
}

// readClock reads a server's time. The Sample is empty if the server refuses. ok is false if the connection broke.
func readClock(c Conn, r *rules) (_ Sample, ok bool) {
	now, asked := redis.NewTimeCmd(context.Background(), "time"), r.Now()
	if ok = c.Exchange(now); !ok || now.Err() != nil {
		return Sample{}, ok
	}
	return Sample{Micros: now.Val().UnixMicro(), Asked: asked, Heard: r.Now()}, true
}

// clockHost implements clockcheck.Host.
type clockHost struct {
	rules    *rules
	table    *table
	founding *founding
}

func (h *clockHost) Lock()                     { h.table.mu.Lock() }
func (h *clockHost) Unlock()                   { h.table.mu.Unlock() }
func (h *clockHost) RevokeLocked(i int)        { h.table.nodes[i].revoke() }
func (h *clockHost) IsQuarantinedLocked() bool { return h.founding.quarantine() > 0 }
func (h *clockHost) Now() clock.Instant        { return h.rules.Now() }
func (h *clockHost) Wake()                     { h.table.wake() }

func (h *clockHost) NodeLocked(i int) clockcheck.Node {
	n := &h.table.nodes[i]
	return clockcheck.Node{Run: n.run, Unseen: n.state == unseen, Away: n.state == away}
}

func (h *clockHost) OurClockWasWrong(missed time.Duration, how error) {
	h.rules.Pool.ClockMissed(missed)
	h.rules.Pool.Report(Event{Kind: ClockWrong, Why: how})
}

func (h *clockHost) NodeExcluded(i int, how error, blamed bool) {
	event := Event{Kind: ClockWrong, Node: h.rules.Nodes[i], Why: reason.Text(how.Error())}
	if !blamed {
		event.Kind = Advice
		event.Why = reason.Format("%v, and the other nodes cannot tell which clock is wrong: this pool does without its vote for %v. "+
			"Check the time synchronisation of both machines", how, Readable(h.rules.wait))
	}
	h.rules.Pool.Report(event)
}
