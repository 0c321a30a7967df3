package voters

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// Miniredis is the fault of a miniredis that a test has not prepared. No wait would end it.
const Miniredis = serverinfo.Miniredis

// rules decides what one node's replies mean for its vote, for a pool and for Check alike. Its methods are pure: they read no clock and
// send nothing.
type config struct {
	Options
	agreement      protocol.Agreement // ours
	settingsText   string             // the same, as markers have them
	restartDelay   time.Duration      // how long a nonce has to stay before it becomes a vote
	majority       int
	clockRetention time.Duration
	runTolerance   time.Duration
}

func newConfig(o Options) *config {
	o.ReplyTimeout = max(o.ReplyTimeout, o.BaseTimeout)
	cfg := &config{Options: o, majority: len(o.Nodes)/2 + 1}
	cfg.agreement = protocol.Agreement{Nodes: len(o.Nodes), Need: o.Need, Guard: o.Guard, Failover: o.Failover}
	cfg.settingsText, cfg.restartDelay = cfg.agreement.String(), cfg.restartDelayOf(cfg.agreement)
	if cfg.clockRetention = cfg.Guard; cfg.Failover != 0 {
		cfg.clockRetention = max(cfg.Guard, 2*cfg.replicaTerm())
	}
	cfg.runTolerance = max(cfg.Failover, maxSkew)
	return cfg
}

// waitOf returns how long clients with these settings watch a nonce: guard + F, by the slowest clock.
func (cfg *config) restartDelayOf(a protocol.Agreement) time.Duration {
	return cfg.Drift.Stretch(min(a.Guard, clock.Forever) + min(a.Failover, clock.Forever))
}

// known is what a pool has learnt about a node, and need not ask again.
type alreadyKnown struct {
	runID   bool // it has shown a run_id
	guardOn bool // its clients have a restart guard
}

// inspection returns the commands that show which run node i's server is in, and whether it may vote.
func (cfg *config) inspectionCommands(i int, k alreadyKnown) []redis.Cmder {
	ctx, state := context.Background(), cfg.KeysOf(i).State()
	cmds := []redis.Cmder{redis.NewStringCmd(ctx, "info")}
	switch {
	case cfg.Guard > 0:
		cmds = append(cmds, protocol.ReadState(state)...) // otherwise the lock script looks at the marker
	case !k.runID: // It may be miniredis, which panics if it is closed under a bare INFO, and merely refuses a section.
		cmds[0] = redis.NewStringCmd(ctx, "info", "all")
	}
	if cfg.GuardAssumed && !k.guardOn {
		cmds = append(cmds, protocol.ReadGuardUse(state)...)
	}
	if cfg.Slot(i).InCluster() { // after the marker: a nonce's wait must not begin during a migration
		cmds = append(cmds, redis.NewStringCmd(ctx, "cluster", "nodes"))
	}
	return cmds
}

// view is what an inspection has shown.
type inspectionResult struct {
	extent readExtent
	server serverinfo.Server
	stored protocol.State
	fault  error // why the server must not vote, whatever its marker says
	redial bool  // the node's name may lead to another server by now

	// Of a slot.
	cluster   clusterInfo
	slotFault error // the fault, if it passes by itself
}

// extent is how much of a view is known.
type readExtent uint8

const (
	readNothing readExtent = iota
	readServer
	readAll
)

// read interprets the replies to Inspection.
func (cfg *config) parseInspection(i int, inspection []redis.Cmder) inspectionResult {
	slot := cfg.Slot(i)
	info, err := inspection[0].(*redis.StringCmd).Result()
	got := inspectionResult{extent: readServer, server: serverinfo.Parse(info, slot, cfg.EvictionAllowed)}
	switch {
	case cfg.Guard == 0 && got.server.Fault != serverinfo.Garnet: // every other kind of server votes, even one without INFO
		got.server.Fault = nil
	case reason.IsForbidden(err):
		return inspectionResult{fault: reason.Text("may not call INFO: grant its user +info, or use WithBestEffort, where a restart can give two owners")}
	case err != nil:
		return inspectionResult{fault: reason.Text("INFO failed: " + err.Error())}
	case got.server.Fault != nil:
		got.fault, got.redial = got.server.Fault, got.server.NotMaster
	}
	if cfg.Guard == 0 {
		if slot.InCluster() {
			got = readSlot(got, slot, inspection[1].(*redis.StringCmd), nil).ignoreMigration()
		}
		return got
	}
	stored, err := protocol.ParseState(inspection[1:])
	if slot.InCluster() {
		got = readSlot(got, slot, inspection[len(inspection)-1].(*redis.StringCmd), err)
	}
	if got.fault == nil {
		got.fault = got.server.SilentReplicas(cfg.Failover)
		got.redial = got.fault != nil
	}
	return got.withState(stored, err)
}

// withState completes a view by the result of protocol.ParseState.
func (got inspectionResult) withState(stored protocol.State, err error) inspectionResult {
	if err != nil {
		got.fault = cmp.Or(got.fault, refusalError("its marker cannot be read", err))
		return got
	}
	got.extent, got.stored, got.server = readAll, stored, got.server.KeepRun(stored.Marker)
	return got
}

// refused returns the fault of a server that has answered a command of the voters with err.
func refusalError(what string, err error) error {
	said := reason.ServerText(err.Error())
	if explained, ok := reason.Explain(said).(reason.Explained); ok {
		return explained
	}
	return reason.Text(what + ": " + said.Error())
}

// adviceFor returns what to change on a server. A pool without a guard promises nothing about failovers.
func (cfg *config) adviceFor(s serverinfo.Server) []error {
	if cfg.Guard == 0 {
		return nil
	}
	return s.Advice(cfg.Failover)
}

// duplicateError returns an error if node i is the same server as another node. process returns a node's run_id; "" if it is unknown.
func duplicateError(nodes []string, i int, process func(i int) string) error {
	var same []string
	for j, name := range nodes {
		if j != i && process(j) != "" && process(j) == process(i) {
			same = append(same, name)
		}
	}
	if len(same) == 0 {
		return nil
	}
	return reason.Text("it is the same server as " + reason.Names(same) + ": one server must not vote twice")
}
