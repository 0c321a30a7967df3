package redlocktest

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/protocol"
)

// redisVersion is the version that INFO shows. The embedded server's HELLO shows the same.
const redisVersion = "8.4.0"

// execute runs a command. The embedded server runs most of them. We correct some replies, and
// answer a few commands ourselves. e.run must be held.
func (e *engine) execute(c *server.Peer, s *session, cmd string, args []string) {
	sub := ""
	if len(args) > 0 {
		sub = strings.ToUpper(args[0])
	}
	switch {
	case cmd == "INFO":
		e.answerSelf(c, s, cmd, func() { e.writeInfo(c, args) })
	case cmd == "WAIT":
		e.answerSelf(c, s, cmd, func() { c.WriteInt(e.stream.upToDate(e.group.replicas)) })
	case cmd == "PUBLISH", cmd == "HSET":
		e.stream.add()
		e.dispatch(c, s, cmd, args)
	case cmd == "CLIENT" && sub == "SETINFO":
		e.answerSelf(c, s, cmd, func() { c.WriteOK() })
	case cmd == "CLUSTER" && sub == "SLOTS":
		e.answerSelf(c, s, cmd, func() { e.writeSlots(c) })
	case cmd == "CLIENT" && sub == "ID":
		e.answerSelf(c, s, cmd, func() { c.WriteInt(int(s.id)) })
	case cmd == "HELLO" && !slices.ContainsFunc(args, isAuth) && !s.multi && !e.isAuthenticated(c):
		c.WriteError("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
	case cmd == "SCRIPT" && sub == "LOAD" && len(args) == 2 && !s.multi:
		e.loadScript(c, s, args[1])
	case strings.HasPrefix(cmd, "EVAL"):
		c.WriteRaw(scriptError(e.capture(c, cmd, args), cmd, args))
	case cmd == "FLUSHALL", cmd == "FLUSHDB":
		e.markedKeyspaces = nil
		if sub == "SYNC" {
			args = args[1:] // the embedded server knows only ASYNC
		}
		e.dispatch(c, s, cmd, args)
	case cmd == "SELECT":
		reply := e.capture(c, cmd, args)
		if strings.HasPrefix(reply, "+OK") {
			s.database = sub
		}
		c.WriteRaw(reply)
	case cmd == "MULTI":
		reply := e.capture(c, cmd, args)
		s.multi = s.multi || strings.HasPrefix(reply, "+OK")
		c.WriteRaw(reply)
	case cmd == "EXEC" && s.dirty:
		e.capture(c, "DISCARD", nil)
		s.multi, s.dirty = false, false
		c.WriteError("EXECABORT Transaction discarded because of previous errors.")
	default:
		e.dispatch(c, s, cmd, args)
		if cmd == "EXEC" || cmd == "DISCARD" {
			s.multi, s.dirty = false, false
		}
	}
}

func isAuth(arg string) bool { return strings.EqualFold(arg, "AUTH") }

// answerSelf answers a command that the embedded server does not know, if the client may use
// commands.
func (e *engine) answerSelf(c *server.Peer, s *session, cmd string, answer func()) {
	if s.multi {
		s.dirty = true
		c.WriteError("ERR redlocktest cannot queue " + cmd)
		return
	}
	if refusal := e.capture(c, "ECHO", []string{""}); strings.HasPrefix(refusal, "-") {
		c.WriteRaw(refusal)
		return
	}
	answer()
}

// loadScript parses a script only if it is new, as Redis does. The embedded server would parse it
// for each connection of a pool. On a busy machine that makes other requests time out, whose pools
// then connect again.
func (e *engine) loadScript(c *server.Peer, s *session, source string) {
	const exists = "*1\r\n:1\r\n"
	if sha := protocol.SHA1Hex(source); e.capture(c, "SCRIPT", []string{"EXISTS", sha}) == exists {
		c.WriteBulk(sha)
		return
	}
	e.dispatch(c, s, "SCRIPT", []string{"LOAD", source})
}

// writeSlots answers CLUSTER SLOTS as the only master of a cluster. The embedded server does not
// know the node's address.
func (e *engine) writeSlots(c *server.Peer) {
	addr := netip.MustParseAddrPort(e.node.Addr())
	c.WriteLen(1)
	c.WriteLen(3)
	c.WriteInt(0)
	c.WriteInt(protocol.Slots - 1)
	c.WriteLen(2)
	c.WriteBulk(addr.Addr().String())
	c.WriteInt(int(addr.Port()))
}

// isAuthenticated returns whether the connection has given its password, if it needs one.
func (e *engine) isAuthenticated(c *server.Peer) bool {
	return !strings.HasPrefix(e.capture(c, "ECHO", []string{""}), "-NOAUTH")
}

// scriptCall handles a command that a script calls. Faults of single commands work here, too, so a
// test can make a script fail half way. The embedded server holds its own mutex meanwhile.
func (e *engine) scriptCall(c *server.Peer, cmd string, args []string) bool {
	if reply := cmp.Or(e.node.faults.failure(cmd, false), e.group.refusal(cmd)); reply != "" {
		c.WriteError(reply)
		return true
	}
	if cmd == "INFO" {
		e.writeInfo(c, args)
		return true
	}
	return false
}

// The server reports what goes wrong while a script runs as a compile error,
// with the position in front, and with a stack trace that compile errors lack.
var runtimeError = lazy.Regexp(`^-ERR Error compiling script \(new function\): (?:[^:]*:(\d+): )?(.*?) stack traceback:.*\r\n$`)

// An error of a command begins with its code: WRONGTYPE, OOM, ERR.
var errorCode = lazy.Regexp(`^[A-Z]+ `)

// scriptError returns the error of a script in the words of Redis, with its code first. It does not
// change other replies.
func scriptError(reply, cmd string, args []string) string {
	m := runtimeError().FindStringSubmatch(reply)
	if m == nil {
		return reply
	}
	text, at := m[2], "@user_script"
	if m[1] != "" {
		at += ":" + m[1]
	}
	if !errorCode().MatchString(text) {
		text = "ERR " + at[1:] + ": " + text
	}
	sha := args[0]
	if !strings.HasPrefix(cmd, "EVALSHA") {
		sha = protocol.SHA1Hex(args[0])
	}
	return "-" + text + " script: " + sha + ", on " + at + ".\r\n"
}

// infoSections are the sections of INFO and their fields, in order.
var infoSections = []struct {
	name   string
	fields []string
}{
	{"Server", []string{"redis_version", "redis_mode", "run_id", "tcp_port", "uptime_in_seconds", "uptime_in_days"}},
	{"Clients", []string{"connected_clients", "maxclients"}},
	{"Memory", []string{"used_memory", "maxmemory", "maxmemory_policy"}},
	{"Persistence", []string{"loading", "rdb_last_bgsave_status", "aof_enabled"}},
	{"Stats", []string{"total_commands_processed", "evicted_keys"}},
	{"Replication", []string{"role", "master_host", "master_port", "master_link_status", "connected_slaves", "min_slaves_good_slaves",
		"master_replid", "master_replid2"}},
	{"Cluster", []string{"cluster_enabled"}},
}

// info returns all fields of INFO, with the values that the test has set.
func (e *engine) info() map[string]string {
	_, port, _ := net.SplitHostPort(e.node.Addr())
	uptime := int64(e.clock.now().Sub(e.started).Seconds())
	e.mu.Lock()
	clients := len(e.sessions)
	e.mu.Unlock()
	fields := map[string]string{
		"redis_version":            redisVersion,
		"redis_mode":               "standalone",
		"run_id":                   e.runID,
		"tcp_port":                 port,
		"uptime_in_seconds":        fmt.Sprint(uptime),
		"uptime_in_days":           fmt.Sprint(uptime / 86400),
		"connected_clients":        fmt.Sprint(clients),
		"maxclients":               fmt.Sprint(maxConnections),
		"used_memory":              "1048576",
		"maxmemory":                "0",
		"maxmemory_policy":         "noeviction",
		"loading":                  "0",
		"rdb_last_bgsave_status":   "ok",
		"total_commands_processed": fmt.Sprint(e.node.Requests("")),
		"evicted_keys":             "0",
		"cluster_enabled":          "0",
	}
	maps.Copy(fields, e.group.info())
	maps.Copy(fields, e.node.faults.infoFields())
	return fields
}

// writeInfo answers INFO [section ...].
func (e *engine) writeInfo(c *server.Peer, args []string) {
	wanted := map[string]bool{}
	for _, a := range args {
		wanted[strings.ToLower(a)] = true
	}
	all := len(args) == 0 || wanted["all"] || wanted["default"] || wanted["everything"]
	fields := e.info()
	var parts []string
	for _, section := range infoSections {
		if !all && !wanted[strings.ToLower(section.name)] {
			continue
		}
		part := "# " + section.name + "\r\n"
		for _, f := range section.fields {
			if value, ok := fields[f]; ok {
				part += f + ":" + value + "\r\n"
			}
		}
		if section.name == "Replication" {
			part += e.stream.info(fields["connected_slaves"])
		}
		parts = append(parts, part)
	}
	text := strings.Join(parts, "\r\n")
	if c.Resp3 {
		c.WriteRaw(fmt.Sprintf("=%d\r\ntxt:%s\r\n", len(text)+4, text))
		return
	}
	c.WriteBulk(text)
}
