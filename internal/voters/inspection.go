package voters

import (
	"cmp"
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// An inspection is one pipeline that reads a server's INFO and its marker, the stored value that
// says whether it votes. It shows which run the server is in (its process since its last
// promotion), and whether it is a kind of server that may vote. This file makes the commands and
// interprets the replies. It keeps no state; inspection_steps.go stores the result.
//
// Rule 2 (docs/safety.md): a replica has only a delayed copy of the locks, and a server that evicts
// keys can drop one while its marker stays. Either could tell a second client that a held lock is
// free, and no restart delay would help. So such a server has a fault, which keeps it from voting
// whatever its marker says. Package serverinfo has the list of faults.

// Miniredis is the fault of a miniredis that a test has not prepared. No restart delay would end
// it.
const Miniredis = serverinfo.Miniredis

// alreadyKnown is what a pool has learnt about a node, and need not ask again.
type alreadyKnown struct {
	runID   bool // its server has shown a run_id, and so is not miniredis
	guardOn bool // its clients have a restart guard
}

// inspectionCommands returns the commands that inspect node i. INFO is always the first, and for a
// slot CLUSTER NODES is the last.
func (cfg *config) inspectionCommands(i int, k alreadyKnown) []redis.Cmder {
	ctx, state := context.Background(), cfg.KeysOf(i).State()
	cmds := []redis.Cmder{redis.NewStringCmd(ctx, "info")}
	switch {
	case cfg.watchesFollowing():
		cmds = append(cmds, protocol.ReadStateAndFollowing(state)...)
	case cfg.Mode() == Guarded:
		// Without a guard, only the lock script looks at the marker.
		cmds = append(cmds, protocol.ReadState(state)...)
	case !k.runID:
		// It may be miniredis, which panics if it is closed under a bare INFO, and merely refuses a
		// section.
		cmds[0] = redis.NewStringCmd(ctx, "info", "all")
	}
	// A pool that names no guard has to know whether best-effort clients use the server, see
	// settings_unguarded.go.
	if cfg.GuardAssumed && !k.guardOn {
		cmds = append(cmds, protocol.ReadGuardUse(state)...)
	}
	// This comes after the marker, so that it shows any migration that was going on when we saw a
	// nonce: its delay must not begin during one.
	if cfg.Slot(i).InCluster() {
		cmds = append(cmds, redis.NewStringCmd(ctx, "cluster", "nodes"))
	}
	return cmds
}

// inspectionResult is what an inspection has shown.
type inspectionResult struct {
	extent readExtent        // which of the next two fields are known
	server serverinfo.Server // from INFO
	stored protocol.State    // the marker, its note and the roster
	fault  error             // why the server must not vote, whatever its marker says
	redial bool              // the node's name may lead to another server by now

	// Only for a slot of a cluster.
	cluster   clusterInfo
	slotFault error // why the server does not serve the slot for now. That passes by itself
}

// Inspected is what a new pool would make of a server. Init in package manage goes by it.
type Inspected struct {
	Server serverinfo.Server
	Stored protocol.State
	Guard  protocol.GuardUse // whether its clients have a restart guard
	Fault  error             // why the server must not vote, whatever its marker says
}

// Inspect has send run the inspection of node i, of which INFO is the first command.
func Inspect(o Options, i int, send func([]redis.Cmder)) Inspected {
	cfg := newConfig(o)
	inspection := cfg.inspectionCommands(i, alreadyKnown{})
	send(inspection)
	got := cfg.parseInspection(i, inspection)
	return Inspected{got.server, got.stored, cfg.authorOf(got.stored, got.server, 0).guard, got.fault}
}

// readExtent is how far an inspection has got. Each value includes those before it.
type readExtent uint8

const (
	readNothing readExtent = iota // INFO has failed
	readServer                    // INFO was read, but not the marker
	readAll                       // the marker was read, too
)

// parseInspection interprets node i's replies to inspectionCommands. If there are several faults,
// the result has the most basic one.
func (cfg *config) parseInspection(i int, inspection []redis.Cmder) inspectionResult {
	// 1. INFO.
	slot := cfg.Slot(i)
	info, err := inspection[0].(*redis.StringCmd).Result()
	got := inspectionResult{extent: readServer, server: serverinfo.Parse(info, slot, cfg.EvictionAllowed)}
	switch {
	case cfg.Mode() == BestEffort && got.server.Misuse == serverinfo.WritableReplica:
		// It gives two owners without any fault. It may also be a master that has just been replaced.
		got.server.Fault = serverinfo.WritableReplica
		got.fault, got.redial = got.server.Fault, true
	case cfg.Mode() == BestEffort && got.server.Fault != serverinfo.Garnet:
		// Without a guard, every other kind of server but Garnet votes, even one without INFO.
		got.server.Fault = nil
	case reason.IsForbidden(err):
		return inspectionResult{fault: reason.Text("may not call INFO: grant its user +info, or use WithBestEffort, where a restart can give two owners")}
	case err != nil:
		return inspectionResult{fault: reason.Text("INFO failed: " + err.Error())}
	case got.server.Fault != nil:
		got.fault, got.redial = got.server.Fault, got.server.NotMaster
	}

	// 2. Without a guard, all that is left to check is that the server has the node's slot.
	if cfg.Mode() == BestEffort {
		if slot.InCluster() {
			got = readSlot(got, slot, inspection[1].(*redis.StringCmd), nil).ignoreMigration()
		}
		return got
	}

	// 3. The marker, the slot, and whether the replicas have been silent for so long that one may
	// have taken over.
	stored, err := protocol.ParseState(inspection[1:])
	if slot.InCluster() {
		got = readSlot(got, slot, inspection[len(inspection)-1].(*redis.StringCmd), err)
	}
	if got.fault == nil {
		got.fault = got.server.SilentReplicas(cfg.Failover)
		got.redial = got.fault != nil // its name may lead to the successor
	}

	// 4. Whether the only node needs its replicas' word. That depends on its run, which the marker may
	// correct.
	got = got.withState(stored, err)
	if cfg.watchesFollowing() && IsFollowed(got.server, protocol.FollowingIn(inspection[1:])) {
		got.server.Followed, got.server.Replicated = true, true
	}
	return got
}

// withState adds the result of protocol.ParseState: the stored marker, or the fault that it cannot
// be read. The marker may also correct the server's run, because INFO forgets an old promotion
// (serverinfo.Server.KeepRun).
func (got inspectionResult) withState(stored protocol.State, err error) inspectionResult {
	if err != nil {
		got.fault = cmp.Or(got.fault, refusalError("the library's state cannot be read", err))
		return got
	}
	got.extent, got.stored, got.server = readAll, stored, got.server.KeepRun(stored.Marker)
	return got
}

// refusalError returns the fault of a server that has answered one of the voters' commands with
// err. A well-known error is replaced by its explanation. Any other is quoted after what, which
// says what could not be done.
func refusalError(what string, err error) error {
	said := reason.ServerText(err.Error())
	if explained, ok := reason.Explain(said).(reason.Explained); ok {
		return explained
	}
	return reason.Text(what + ": " + said.Error())
}

// adviceFor returns what an operator should change about a server that votes. A pool without a
// guard promises nothing about failovers.
func (cfg *config) adviceFor(s serverinfo.Server) []error {
	if cfg.Mode() == BestEffort {
		return nil
	}
	return s.Advice(cfg.Failover, cfg.watchesFollowing())
}
