package voters

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// rules decides what one node's replies mean for its vote, for a pool and for Check alike. Its methods are pure: they read no clock and
// send nothing. server.go has the kinds of server that never vote, claim.go whose node it is, and founding.go what concerns several nodes.
type rules struct {
	Options
	terms    protocol.Agreement // ours
	settings string             // the same, as markers have them
	watch    time.Duration      // how long a nonce is watched
	majority int
}

func newRules(o Options) rules {
	r := rules{Options: o, majority: len(o.Nodes)/2 + 1}
	r.terms = protocol.Agreement{Nodes: len(o.Nodes), Need: o.Need, Guard: o.Guard, Failover: o.Failover}
	r.settings, r.watch = r.terms.String(), r.waitOf(r.terms)
	return r
}

// waitOf returns how long clients with these settings watch a nonce: guard + F, by the slowest clock.
func (r *rules) waitOf(a protocol.Agreement) time.Duration {
	return r.Drift.Stretch(min(a.Guard, clock.Forever) + min(a.Failover, clock.Forever))
}

// Slot returns node i's hash slot; the zero value if it is a standalone server.
func (r *rules) Slot(i int) protocol.Slot {
	if i >= len(r.Slots) {
		return protocol.Slot{}
	}
	return r.Slots[i]
}

// KeysOf returns the keyspace as node i's server has it.
func (r *rules) KeysOf(i int) protocol.Keyspace { return r.Slot(i).Keys(r.Keys) }

// Inspection returns the commands that show which run node i's server is in, and whether it may vote. They go first on each new connection.
func (r *rules) Inspection(i int) []redis.Cmder {
	cmds := []redis.Cmder{redis.NewStringCmd(context.Background(), "info")}
	if r.Guard > 0 { // otherwise the lock script looks at the marker
		cmds = append(cmds, protocol.ReadState(r.KeysOf(i).State())...)
	}
	if r.GuardAssumed {
		cmds = append(cmds, protocol.ReadGuardUse(r.KeysOf(i).State())...)
	}
	if r.Slot(i).InCluster() { // after the marker: a nonce's wait must not begin during a migration
		cmds = append(cmds, redis.NewStringCmd(context.Background(), "cluster", "nodes"))
	}
	return cmds
}

// view is what an inspection has shown.
type view struct {
	extent extent
	server server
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
	got := view{extent: readServer, server: parseServer(info, slot, r.EvictionAllowed)}
	switch {
	case r.Guard == 0 && got.server.fault != reasonGarnet: // every other kind of server votes, even one without INFO
		got.server.fault = nil
	case reason.IsForbidden(err):
		return view{fault: reason.Text("may not call INFO (" + err.Error() + "): grant its user +info. " + withoutGuard)}
	case err != nil:
		return view{fault: reason.Text("INFO failed: " + err.Error())}
	case got.server.fault != nil:
		got.fault, got.redial = got.server.fault, got.server.moved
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
		got.fault = got.server.abandoned(r.Failover)
		got.redial = got.fault != nil
	}
	return got.withState(stored, err)
}

// withState completes a view by the result of protocol.ParseState.
func (got view) withState(stored protocol.State, err error) view {
	if err != nil {
		got.fault = cmp.Or(got.fault, error(reason.Text("its marker cannot be read: "+err.Error())))
		return got
	}
	got.extent, got.stored, got.server = readAll, stored, got.server.keepRun(stored.Marker)
	return got
}

// standing is how far a server is from its vote, by its marker. Other clients may have a claim to one that lacks the vote.
type standing uint8

const (
	unmarked standing = iota // new, or it lost its data
	legacy                   // to be migrated
	otherRun                 // restarted, or failed over
	watched                  // votes when the same nonce has been there for a whole wait
	cleared                  // by Init: votes without a wait
	hasVote
)

// needsNonce returns whether the server's wait has yet to begin.
func (s standing) needsNonce() bool { return s < watched }

// standingOf returns the standing of a server that has this marker in this run.
func (r *rules) standingOf(m protocol.Marker, run protocol.Run) standing {
	switch {
	case r.Guard == 0 && m.AdmitsUnguarded(), r.Guard > 0 && m == r.terms.Vote(run):
		return hasVote
	case m == "":
		return unmarked
	case m.IsLegacy():
		return legacy
	case m.Run() != run:
		return otherRun
	case m.IsCleared():
		return cleared
	}
	return watched
}

// twinError returns an error if node i is the same server as another node. process returns a node's run_id; "" if it is unknown.
func twinError(nodes []string, i int, process func(i int) string) error {
	var twins []string
	for j, name := range nodes {
		if j != i && process(j) != "" && process(j) == process(i) {
			twins = append(twins, name)
		}
	}
	if len(twins) == 0 {
		return nil
	}
	return reason.Text("it is the same server as " + reason.Names(twins) + ": one server must not vote twice")
}
