package redlocktest

import (
	"strings"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redlock/redlock/internal/protocol"
)

// A real server that is new has no vote for a while, because it may have forgotten a lock. A node
// in its first run cannot have forgotten one. So the first client that reads the marker of a
// keyspace finds the one that `redlock init` writes.

// markUnused writes the marker of a keyspace before its first read. e.run must be held.
func (e *engine) markUnused(c *server.Peer, s *session, cmd string, args []string) {
	if e.markedKeyspaces == nil || s.multi || !readsMarker(cmd, args) {
		return
	}
	space := s.database + " " + args[0]
	if e.markedKeyspaces[space] {
		return
	}
	info := e.info()
	marker := protocol.Cleared(protocol.NewRun(info["run_id"], info["master_replid2"]))
	reply := e.capture(c, "HSETNX", []string{args[0], protocol.MarkerField, string(marker)})
	e.markedKeyspaces[space] = strings.HasPrefix(reply, ":")
}

// readsMarker returns whether a command reads the marker of the hash args[0].
func readsMarker(cmd string, args []string) bool {
	return cmd == "HGET" && len(args) == 2 && args[1] == protocol.MarkerField && strings.HasSuffix(args[0], protocol.Keyspace("").State())
}
