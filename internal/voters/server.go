package voters

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// server is what INFO says of a server.
type server struct {
	run        protocol.Run
	process    string // run_id, and for a slot its tag: two slots of one master are two nodes
	promoted   string // master_replid2
	moved      bool   // it is no master: the node's name may lead to another server by now
	demoted    bool   // that is its fault
	fault      error  // why it must not vote
	replicated bool   // it has replicas, was one, should have some, or does not say
	replicas   replicas
	sharded    bool // it is one of several masters of a cluster
	major      int  // of its Redis version; 0 if INFO does not say
}

// noPromotion is the master_replid2 of a server that was never promoted.
const noPromotion = "0000000000000000000000000000000000000000"

// parseInfo is parseServer for a standalone server.
func parseInfo(text string, evictionAllowed bool) server {
	return parseServer(text, protocol.Slot{}, evictionAllowed)
}

// parseServer reads the fields of INFO that decide whether a server may vote.
func parseServer(text string, slot protocol.Slot, evictionAllowed bool) server {
	f := infoFields(text)
	process, promoted := strings.Clone(f["run_id"]), strings.Clone(f["master_replid2"]) // or else they keep all of the text
	s := server{process: process, promoted: promoted, moved: f["role"] != "master"}
	if process != "" {
		s.run, s.process = protocol.NewRun(process, promoted), process+slot.Tag
	}
	s.replicas, s.major = parseReplicas(f), majorVersion(f["redis_version"])
	s.replicated = s.replicas.connected != 0 || s.replicas.required || promoted != "" && promoted != noPromotion
	mode := cmp.Or(f["redis_mode"], f["server_mode"]) // the second is Valkey's

	switch {
	case isMiniredis(f):
		s.fault, s.moved = Miniredis, false
	case f["garnet_version"] != "":
		s.fault = reasonGarnet
	case slot.InCluster() && unfitForSlot(process, s) != nil:
		s.fault = unfitForSlot(process, s)
	case !s.run.IsValid():
		s.fault = reason.Text("its INFO shows no run_id, so a restart could not be seen: use a Redis that has one. " + withoutGuard)
	case mode == "sentinel":
		s.fault = reason.Sentinel
	case f["role"] == "":
		s.fault = reason.Text("its INFO shows no role, so it may be a replica: connect to the server itself, not to a proxy")
	case s.moved:
		s.demoted = true
		s.fault = reason.Text("it is a " + reason.Short(f["role"]) + ", not a master: give a name that leads to the master, and do not set ReplicaOnly")
	case !slot.InCluster() && (f["cluster_enabled"] == "1" || mode == "cluster"):
		s.fault = reason.Text("it is a cluster node: name the cluster once, by a redis+cluster:// URL or a ClusterClient")
	case !evictionAllowed:
		s.fault = mayEvict(f["maxmemory"], f["maxmemory_policy"])
	}
	return s
}

// withoutGuard ends the message of a check that only the restart guard needs.
const withoutGuard = "WithBestEffort or WithRestartGuard(0) skips this check, but then a restart, a failover or an eviction can give a lock two owners"

// reasonGarnet applies under any options: even a release is only safe if its script is atomic. Garnet's --lua-transaction-mode is off by
// default, and locks only the keys that a call declares, while our scripts derive those of queues and readers.
const reasonGarnet = reason.Text("it is Garnet, whose scripts are not atomic by default, so a lock could get two owners without any fault: " +
	"use Redis or Valkey")

// Miniredis is the fault of a miniredis that a test has not prepared. No wait would end it.
const Miniredis = reason.Text("it looks like miniredis, whose INFO shows no run_id: call redlocktest.InitMiniredis in the test, " +
	"and again after SetError or Restart; or use WithBestEffort")

// isMiniredis returns whether INFO has just the fields that miniredis shows.
func isMiniredis(f map[string]string) bool {
	return len(f) == 3 && f["connected_clients"] != "" && f["total_connections_received"] != "" && f["total_commands_processed"] != ""
}

func infoFields(text string) map[string]string {
	f := map[string]string{}
	for row := range strings.SplitSeq(text, "\n") {
		if name, value, ok := strings.Cut(strings.TrimSpace(row), ":"); ok {
			f[name] = value
		}
	}
	return f
}

// abandoned returns an error if the replicas have been silent for so long that one may have been promoted more than F ago. A short lag
// proves nothing, see mandate.
func (s server) abandoned(failover time.Duration) error {
	if silence, ok := s.replicas.silence(); ok && s.replicas.required && failover > 0 && silence > failover {
		return reason.Format("its replicas have been silent for %v: one of them may have been promoted", silence)
	}
	return nil
}

// keepRun returns s with the run of its marker, if only the promotion is missing. A master that has had no replica for repl-backlog-ttl (an
// hour) forgets its last promotion, but the marker does not.
func (s server) keepRun(m protocol.Marker) server {
	process, promoted := m.Run().Split()
	if s.promoted == noPromotion && promoted != "" && s.run == protocol.NewRun(process, noPromotion) {
		s.run = m.Run()
	}
	return s
}

// mayEvict returns what to do with a server that would evict locks when its memory is full; nil if it would not.
func mayEvict(maxmemory, policy string) error {
	const do = "set noeviction, by CONFIG SET or in your provider's parameter group, or accept the risk with WithEvictionAllowed: " +
		"an evicted lock can get a second owner"
	switch {
	case maxmemory == "0" || policy == "noeviction":
		return nil
	case policy == "":
		return reason.Text("it does not say whether it evicts locks when its memory is full: if its maxmemory-policy is not noeviction, " + do)
	}
	return reason.Text("it would evict locks when its memory is full (maxmemory-policy " + reason.Short(policy) + "): " + do)
}

func majorVersion(version string) int {
	major, _, _ := strings.Cut(version, ".")
	n, _ := strconv.Atoi(major)
	return n
}
