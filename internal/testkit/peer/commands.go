package peer

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/resp"
)

// Execute runs one command and appends the reply to out. If cut is set, the caller must close the
// connection instead of replying.
func (s *Server) Execute(c *Session, args []string, out []byte) (_ []byte, cut bool) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.now, s.cut = s.Now(), false
	return appendReply(out, s.fromClient(c, strings.ToLower(args[0]), args[1:])), s.cut
}

// Eval runs a script without loading or counting it.
func (s *Server) Eval(source string, keys []string, args ...string) resp.Value {
	code, err := compile(source)
	if err != nil {
		return compileFailure(err)
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.now = s.Now()
	return s.lua.run(code, keys, args)
}

func (s *Server) fromClient(c *Session, name string, args []string) resp.Value {
	if s.member != nil {
		if reply, ok := s.member.fromClient(c, name, args); ok {
			return reply
		}
	}
	switch {
	case name == "evalsha":
		return s.evalsha(args[0], args[2:2+atoi(args[1])], args[2+atoi(args[1]):])
	case name == "script":
		name += " " + strings.ToLower(args[0])
	case name == "ping" && len(c.channels) > 0:
		return array(bulk("pong"), bulk(""))
	}
	if reply, ok := s.intercept(name); ok {
		return reply
	}
	switch name {
	case "hello":
		return array(bulk("proto"), number(2))
	case "ping":
		return status("PONG")
	case "info":
		return bulk(s.info())
	case "wait":
		return number(s.wait())
	case "subscribe", "unsubscribe":
		return s.subscribe(c, name, args)
	case "script load":
		return s.load(args[1])
	case "keys":
		return s.allKeys(args[0])
	case "flushall":
		s.flush()
		return done
	case "hset", "publish":
		s.replicate()
	}
	return s.command(name, args)
}

// intercept counts a client's command or script, and returns the reply that a test has chosen for
// it, if any.
func (s *Server) intercept(name string) (reply resp.Value, ok bool) {
	s.count(name)
	if text := s.Errs[name]; text != "" {
		return failure(text), true
	}
	return raw(s.Raw[name]), s.Raw[name] != ""
}

func (s *Server) count(name string) {
	s.Counts[name]++
	if s.Drop == name {
		s.Drop, s.cut = "", true
	}
}

func (s *Server) load(source string) resp.Value {
	code, err := compile(source)
	if err != nil {
		return compileFailure(err)
	}
	s.Scripts[code.digest] = code
	if code.name == "lock" {
		s.Uploads++
	}
	return bulk(code.digest)
}

func compileFailure(err error) resp.Value {
	return failure("ERR Error compiling script: " + strings.TrimSpace(err.Error()))
}

func digest(text string) string {
	return protocol.SHA1Hex(text)
}

func (s *Server) evalsha(sha string, keys, args []string) resp.Value {
	code, loaded := s.Scripts[sha]
	switch {
	case slices.ContainsFunc(keys, s.forbids):
		return noAccess
	case !loaded:
		return failure(s.BeforeNoScript + "NOSCRIPT No matching script. Please use EVAL.")
	}
	if code.name == "lock" && len(args) == 1 { // a call without requests only asks for the script
		s.Counts["empty call"]++
		return s.lua.run(code, keys, args)
	}
	if reply, ok := s.intercept(code.name); ok {
		return reply
	}
	if code.name == "lock" {
		return s.lock(code, keys, args)
	}
	return s.lua.run(code, keys, args)
}

func (s *Server) forbids(key string) bool { return s.Forbidden != "" && key == s.Forbidden }

// fromScript runs redis.call or redis.pcall.
func (s *Server) fromScript(args []string) resp.Value {
	name := strings.ToLower(args[0])
	if name == "publish" {
		s.Counts[name]++
	}
	if text := s.Errs[name]; text != "" {
		return failure(text)
	}
	if name == "time" && s.NoScriptTime {
		return failure("ERR This Redis command is not allowed from script")
	}
	if s.member != nil {
		if reply, ok := s.member.fromScript(name, args[1:]); ok {
			return reply
		}
	}
	return s.command(name, args[1:])
}

// keyCommands are the commands on one key.
var keyCommands = map[string]struct {
	needs       dataType
	least, most int // arguments after the key
	run         func(entry, []string) resp.Value
}{
	"del":      {anyType, 0, 0, entry.del},
	"type":     {anyType, 0, 0, entry.typeName},
	"pttl":     {anyType, 0, 0, entry.pttl},
	"pexpire":  {anyType, 1, 1, entry.pexpire},
	"set":      {anyType, 1, 4, entry.set},
	"get":      {stringType, 0, 0, entry.get},
	"getrange": {stringType, 2, 2, entry.getrange},
	"hget":     {hashType, 1, 1, entry.hget},
	"hmget":    {hashType, 1, math.MaxInt, entry.hmget},
	"hgetall":  {hashType, 0, 0, entry.hgetall},
	"hset":     {hashType, 2, math.MaxInt, entry.hset},
	"hdel":     {hashType, 1, 1, entry.hdel},
	"zadd":     {setType, 2, 3, entry.zadd},
	"zrem":     {setType, 1, 1, entry.zrem},
	"zrange":   {setType, 2, 3, entry.zrange},
}

// command runs one of the commands that both clients and scripts have.
func (s *Server) command(name string, args []string) resp.Value {
	c, known := keyCommands[name]
	switch {
	case name == "time":
		return array(bulk(number(s.now.Unix()).Text), bulk(number(s.now.Nanosecond()/1000).Text))
	case name == "publish":
		s.deliver(args[0], args[1])
		return number(len(s.Subscribers[args[0]]))
	case name == "mget", name == "exists", name == "del" && len(args) > 1:
		return s.onSeveralKeys(name, args)
	case !known:
		return failure("ERR unknown command")
	case len(args)-1 < c.least || len(args)-1 > c.most:
		return failure("ERR wrong number of arguments for '" + name + "' command")
	case s.forbids(args[0]):
		return noAccess
	case s.Errs["queue"] != "" && isQueue(args[0]):
		return failure(s.Errs["queue"])
	}
	e := s.lookup(args[0], s.now)
	if e.exists && c.needs != anyType && c.needs != e.dataType() {
		return wrongType
	}
	return c.run(e, args[1:])
}

// onSeveralKeys answers MGET, EXISTS and DEL.
func (s *Server) onSeveralKeys(name string, keys []string) resp.Value {
	if slices.ContainsFunc(keys, s.forbids) {
		return noAccess
	}
	values, found := slices.Repeat([]resp.Value{null}, len(keys)), 0
	for i, key := range keys {
		e := s.lookup(key, s.now)
		if !e.exists {
			continue
		}
		if found++; name == "del" {
			e.del(nil)
		} else if e.dataType() == stringType {
			values[i] = e.get(nil)
		}
	}
	if name == "mget" {
		return array(values...)
	}
	return number(found)
}

// allows answers redis.acl_check_cmd. A command that a test makes fail with NOPERM is not allowed.
func (s *Server) allows(name string) bool {
	return !strings.HasPrefix(s.Errs[strings.ToLower(name)], "NOPERM")
}

// allKeys answers KEYS *.
func (s *Server) allKeys(pattern string) resp.Value {
	if pattern != "*" {
		return badSyntax
	}
	names := append(slices.Collect(maps.Keys(s.Keys)), s.state)
	slices.Sort(names)
	var all []resp.Value
	for _, key := range slices.Compact(names) {
		if s.lookup(key, s.now).exists {
			all = append(all, bulk(key))
		}
	}
	return array(all...)
}

func (s *Server) info() string {
	fields := map[string]string{"run_id": s.Run, "master_replid2": s.Promoted, "role": "master", "connected_slaves": "0",
		"maxmemory": "0", "maxmemory_policy": "noeviction", "cluster_enabled": "0", "redis_version": "7.0.15"}
	s.describeReplicas(fields)
	if s.member != nil {
		s.member.describe(fields)
	}
	maps.Copy(fields, s.Info)
	var text strings.Builder
	text.WriteString("# Server\r\n")
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		text.WriteString(name + ":" + fields[name] + "\r\n")
	}
	return text.String()
}
