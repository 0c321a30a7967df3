// Package serverinfo reads a server's reply to INFO: which run it is in, whether it is a kind of
// server that may vote, and what an operator should change. It sends nothing and keeps no state.
package serverinfo

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Server is what INFO says of a server.
type Server struct {
	Run        protocol.Run
	Process    string // run_id, and for a slot its tag: two slots of one master are two nodes
	Promoted   string // master_replid2, which changes with every promotion
	NotMaster  bool   // so the node's name may lead to another server by now
	Demoted    bool   // Fault says that it is not a master
	Fault      error  // why it must not vote
	Misuse     Misuse // what is wrong with its node's address, even for best effort
	Replicated bool   // it has replicas, was one, should have some, or does not say
	Replicas   Replicas
	Resyncs    protocol.Resyncs
	Clients    int64 // open connections, or Unreadable
	// Sharded says that it is one of several masters of a cluster. INFO does not tell, so the
	// caller sets it.
	Sharded bool
	// Followed says that it lacks min-replicas-to-write, but counts only while a replica follows it.
	// The caller sets that, too.
	Followed bool
	NoAOF    bool // INFO says that it has no append-only file
	major    int  // of its Redis version; 0 if INFO does not say
}

// NoPromotion is the master_replid2 of a server that was never promoted.
const NoPromotion = "0000000000000000000000000000000000000000"

// Parse reads the fields of INFO that decide whether a server may vote.
func Parse(text string, slot protocol.Slot, evictionAllowed bool) Server {
	f := scan(text)
	// Without the clones, these strings would keep all of the text.
	process, promoted := strings.Clone(f.runID), strings.Clone(f.replID2)
	s := Server{Process: process, Promoted: promoted, NotMaster: f.role != "master"}
	s.Clients, s.NoAOF = parseCount(f.clients), f.aofEnabled == "0"
	if process != "" {
		s.Run, s.Process = protocol.NewRun(process, promoted), process+slot.Tag
	}
	s.Replicas, s.Resyncs, s.major = parseReplicas(&f), parseResyncs(&f, s.Process), majorVersion(f.version)
	s.Replicated = s.Replicas.Connected != 0 || s.Replicas.Required || promoted != "" && promoted != NoPromotion
	mode := cmp.Or(f.redisMode, f.serverMode) // the second is Valkey's
	s.Misuse = misuseOf(&f, slot)

	switch {
	case f.isMiniredis():
		s.Fault, s.NotMaster = Miniredis, false
	case f.garnetVersion != "":
		s.Fault = Garnet
	case slot.InCluster() && unfitForSlot(process, s) != nil:
		s.Fault = unfitForSlot(process, s)
	case !s.Run.IsValid():
		s.Fault = reason.Explained{Text: "its INFO shows no run_id, so a restart could not be seen: redlock doctor has the alternatives",
			Detail: "its INFO shows no run_id, so a restart could not be seen: use a Redis that has one. " + WithoutGuard}
	case mode == "sentinel":
		s.Fault = reason.Sentinel
	case f.role == "":
		s.Fault = reason.Text("its INFO shows no role, so it may be a replica: connect to the server itself, not to a proxy")
	case s.NotMaster:
		s.Demoted = true
		s.Fault = reason.Text("it is a " + reason.Short(f.role) + ", not a master: give a name that leads to the master, and do not set ReplicaOnly")
	case !slot.InCluster() && (f.clusterEnabled == "1" || mode == "cluster"):
		s.Fault = ClusterServer
	case !evictionAllowed:
		s.Fault = mayEvict(f.maxMemory, f.evictionPolicy)
	}
	return s
}

// ParseReplication is Parse for a caller that only looks at the server's role, promotion and
// replicas.
func ParseReplication(text string) Server { return Parse(text, protocol.Slot{}, true) }

// WithoutGuard ends the message of a check that only the restart guard needs.
const WithoutGuard = "WithBestEffort or WithRestartGuard(0) skips this check, but then a restart, a failover or an eviction can give a lock two owners"

// Garnet applies under any options: even a release is only safe if its script is atomic. Garnet's
// --lua-transaction-mode is off by default, and locks only the keys that a call declares, while our
// scripts derive those of queues and readers.
const Garnet = reason.Text("it is Garnet, whose scripts are not atomic, so a lock could get two owners: use Redis or Valkey")

// Miniredis is the fault of a miniredis that a test has not prepared. No wait would end it.
const Miniredis = reason.Text("it looks like miniredis: use WithBestEffort, or redlocktest.InitMiniredis, also after SetError or Restart")

// SilentReplicas returns an error if the replicas have been silent for so long that one may have
// been promoted more than F ago. A short lag proves nothing, see failover_replicas.go in package
// voters.
func (s Server) SilentReplicas(failover time.Duration) error {
	if silence, ok := s.Replicas.silence(); ok && s.Replicas.Required && failover > 0 && silence > failover {
		return reason.Format("its replicas have been silent for %v: one of them may have been promoted", silence)
	}
	return nil
}

// KeepRun returns s with the run of its marker, if only the promotion is missing. A master that has
// had no replica for repl-backlog-ttl (an hour) forgets its last promotion, but the marker does
// not.
func (s Server) KeepRun(m protocol.Marker) Server {
	process, promoted := m.Run().Split()
	if s.Promoted == NoPromotion && promoted != "" && s.Run == protocol.NewRun(process, NoPromotion) {
		s.Run = m.Run()
	}
	return s
}

// minSlotVersion is the first Redis with SPUBLISH.
const minSlotVersion = 7

// unfitForSlot returns why a server cannot be a slot's master for us; nil if it can.
func unfitForSlot(runID string, s Server) error {
	switch {
	case isProxy(runID, s.Promoted):
		return reason.Explained{Text: "it is a proxy that may hide failovers, as in serverless clusters: redlock doctor has the details",
			Detail: "its INFO shows no real run_id or no master_replid2, so it is a proxy that may hide failovers, as in serverless clusters. " + WithoutGuard}
	case s.major < minSlotVersion:
		return reason.Format("a cluster needs Redis %d or later, and it has version %d: upgrade it, or use standalone servers", minSlotVersion, s.major)
	}
	return nil
}

// isProxy returns whether INFO lacks what every real server of a cluster shows.
func isProxy(runID, promoted string) bool { return strings.Trim(runID, "0") == "" || promoted == "" }

// ownServer is what to do about eviction. Simply to set noeviction would stop the writes of a cache
// that shares the server.
const ownServer = "keep locks on a server with maxmemory-policy noeviction. Set that here, by CONFIG SET or in your provider's settings, " +
	"only if the server is no cache, for its writes then fail when it is full"

// mayEvict returns what to do with a server that would evict locks when its memory is full; nil if
// it would not.
func mayEvict(maxmemory, policy string) error {
	const orAccept = ". WithEvictionAllowed accepts the risk: an evicted lock can get a second owner"
	var what string
	switch {
	case maxmemory == "0" || policy == "noeviction":
		return nil
	case policy == "":
		what = "it does not say whether it evicts locks"
	default:
		what = "it would evict locks (maxmemory-policy " + reason.Short(policy) + ")"
	}
	return reason.Explained{Text: what + ": use a server with noeviction, see redlock doctor", Detail: what + ": " + ownServer + orAccept}
}

func majorVersion(version string) int {
	major, _, _ := strings.Cut(version, ".")
	n, _ := strconv.Atoi(major)
	return n
}
