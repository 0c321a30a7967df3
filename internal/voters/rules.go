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
type rules struct {
	Options
	terms          protocol.Agreement // ours
	settings       string             // the same, as markers have them
	restartDelay   time.Duration      // how long a nonce has to stay before it becomes a vote
	majority       int
	clockRetention time.Duration
	runTolerance   time.Duration
}

func newRules(o Options) *rules {
	o.Patience = max(o.Patience, o.Timeout)
	r := &rules{Options: o, majority: len(o.Nodes)/2 + 1}
	r.terms = protocol.Agreement{Nodes: len(o.Nodes), Need: o.Need, Guard: o.Guard, Failover: o.Failover}
	r.settings, r.restartDelay = r.terms.String(), r.waitOf(r.terms)
	if r.clockRetention = r.Guard; r.Failover != 0 {
		r.clockRetention = max(r.Guard, 2*r.replicaTerm())
	}
	r.runTolerance = max(r.Failover, maxSkew)
	return r
}

// waitOf returns how long clients with these settings watch a nonce: guard + F, by the slowest clock.
func (r *rules) waitOf(a protocol.Agreement) time.Duration {
	return r.Drift.Stretch(min(a.Guard, clock.Forever) + min(a.Failover, clock.Forever))
}

// known is what a pool has learnt about a node, and need not ask again.
type known struct {
	server bool // it has shown a run_id
	guard  bool // its clients have a restart guard
}

// inspection returns the commands that show which run node i's server is in, and whether it may vote.
func (r *rules) inspection(i int, k known) []redis.Cmder {
	ctx, state := context.Background(), r.KeysOf(i).State()
	cmds := []redis.Cmder{redis.NewStringCmd(ctx, "info")}
	switch {
	case r.Guard > 0:
		cmds = append(cmds, protocol.ReadState(state)...) // otherwise the lock script looks at the marker
	case !k.server: // It may be miniredis, which panics if it is closed under a bare INFO, and merely refuses a section.
		cmds[0] = redis.NewStringCmd(ctx, "info", "all")
	}
	if r.GuardAssumed && !k.guard {
		cmds = append(cmds, protocol.ReadGuardUse(state)...)
	}
	if r.Slot(i).InCluster() { // after the marker: a nonce's wait must not begin during a migration
		cmds = append(cmds, redis.NewStringCmd(ctx, "cluster", "nodes"))
	}
	return cmds
}

// view is what an inspection has shown.
type view struct {
	extent extent
	server serverinfo.Server
	stored protocol.State
	fault  error // why the server must not vote, whatever its marker says
	redial bool  // the node's name may lead to another server by now

	// Of a slot.
	shard shard
	pause error // the fault, if it passes by itself
}

// extent is how much of a view is known.
type extent uint8

const (
	readNothing extent = iota
	readServer
	readAll
)

// read interprets the replies to Inspection.
func (r *rules) read(i int, inspection []redis.Cmder) view {
	slot := r.Slot(i)
	info, err := inspection[0].(*redis.StringCmd).Result()
	got := view{extent: readServer, server: serverinfo.Parse(info, slot, r.EvictionAllowed)}
	switch {
	case r.Guard == 0 && got.server.Fault != serverinfo.Garnet: // every other kind of server votes, even one without INFO
		got.server.Fault = nil
	case reason.IsForbidden(err):
		return view{fault: reason.Text("may not call INFO: grant its user +info, or use WithBestEffort, where a restart can give two owners")}
	case err != nil:
		return view{fault: reason.Text("INFO failed: " + err.Error())}
	case got.server.Fault != nil:
		got.fault, got.redial = got.server.Fault, got.server.NotMaster
	}
	if r.Guard == 0 {
		if slot.InCluster() {
			got = readSlot(got, slot, inspection[1].(*redis.StringCmd), nil).despiteMigration()
		}
		return got
	}
	stored, err := protocol.ParseState(inspection[1:])
	if slot.InCluster() {
		got = readSlot(got, slot, inspection[len(inspection)-1].(*redis.StringCmd), err)
	}
	if got.fault == nil {
		got.fault = got.server.SilentReplicas(r.Failover)
		got.redial = got.fault != nil
	}
	return got.withState(stored, err)
}

// withState completes a view by the result of protocol.ParseState.
func (got view) withState(stored protocol.State, err error) view {
	if err != nil {
		got.fault = cmp.Or(got.fault, refused("its marker cannot be read", err))
		return got
	}
	got.extent, got.stored, got.server = readAll, stored, got.server.KeepRun(stored.Marker)
	return got
}

// refused returns the fault of a server that has answered a command of the voters with err.
func refused(what string, err error) error {
	said := reason.ServerText(err.Error())
	if explained, ok := reason.Explain(said).(reason.Explained); ok {
		return explained
	}
	return reason.Text(what + ": " + said.Error())
}

// adviceFor returns what to change on a server. A pool without a guard promises nothing about failovers.
func (r *rules) adviceFor(s serverinfo.Server) []error {
	if r.Guard == 0 {
		return nil
	}
	return s.Advice(r.Failover)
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
