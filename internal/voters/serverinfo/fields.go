package serverinfo

import (
	"iter"
	"strconv"
	"strings"
)

// fields are the values that Parse needs. INFO has some 200, and a pool's first lock waits for each
// node's, so they are not put into a map.
type fields struct {
	runID, replID2, role, readOnly        string
	version, garnetVersion                string
	redisMode, serverMode, clusterEnabled string
	maxMemory, evictionPolicy, aofEnabled string

	replicas, goodReplicas, offset string
	fullSyncs, deniedSyncs         string
	hasGoodReplicas                bool
	replicaRows                    map[string]string // by name, such as "slave0"

	clients, connections, commands string // all that miniredis shows
	hasOthers                      bool   // than those three
}

func scan(text string) (f fields) {
	for name, value := range rows(text) {
		switch name {
		case "connected_clients":
			f.clients = value
		case "total_connections_received":
			f.connections = value
		case "total_commands_processed":
			f.commands = value
		default:
			f.hasOthers = true
			f.set(name, value)
		}
	}
	return f
}

func (f *fields) set(name, value string) {
	switch name {
	case "run_id":
		f.runID = value
	case "master_replid2":
		f.replID2 = value
	case "role":
		f.role = value
	case "slave_read_only":
		f.readOnly = value
	case "redis_version":
		f.version = value
	case "garnet_version":
		f.garnetVersion = value
	case "redis_mode":
		f.redisMode = value
	case "server_mode":
		f.serverMode = value
	case "cluster_enabled":
		f.clusterEnabled = value
	case "maxmemory":
		f.maxMemory = value
	case "maxmemory_policy":
		f.evictionPolicy = value
	case "aof_enabled":
		f.aofEnabled = value
	case "connected_slaves":
		f.replicas = value
	case "min_slaves_good_slaves":
		f.goodReplicas, f.hasGoodReplicas = value, true
	case "master_repl_offset":
		f.offset = value
	case "sync_full":
		f.fullSyncs = value
	case "sync_partial_err":
		f.deniedSyncs = value
	default:
		if strings.HasPrefix(name, "slave") && !strings.HasPrefix(name, "slave_") {
			if f.replicaRows == nil {
				f.replicaRows = map[string]string{}
			}
			f.replicaRows[name] = value
		}
	}
}

// isMiniredis returns whether INFO has just the fields that miniredis shows.
func (f *fields) isMiniredis() bool {
	return !f.hasOthers && f.clients != "" && f.connections != "" && f.commands != ""
}

// rows yields the name and the value of each field.
func rows(text string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for row := range strings.SplitSeq(text, "\n") {
			if name, value, ok := strings.Cut(strings.TrimSpace(row), ":"); ok && !yield(name, value) {
				return
			}
		}
	}
}

// rowField returns the value of a field in a row of name=value pairs; "" if it has none.
func rowField(row, name string) string {
	for field := range strings.SplitSeq(row, ",") {
		if key, value, _ := strings.Cut(field, "="); key == name {
			return value
		}
	}
	return ""
}

func parseCount(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return Unreadable
	}
	return n
}
