package servers

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/resp"
	"github.com/redlock/redlock/internal/testkit/relay"
)

// Quirk is a way in which a managed service, or another server that speaks the protocol, differs
// from Redis.
type Quirk int

const (
	// HashSlots refuses a script whose keys, declared or not, have different hash tags, as a
	// sharded service behind one address does.
	HashSlots Quirk = iota
	// NoTimeInScripts refuses TIME within a script, but not from a client.
	NoTimeInScripts
	// ZeroTimeInScripts answers TIME within a script with 0, as some versions of Dragonfly do.
	ZeroTimeInScripts
	// DeclaredKeys lets a script use only the keys in KEYS.
	DeclaredKeys
	// DeclaredKeysUnlessFlagged is DeclaredKeys for scripts whose first line lacks Dragonfly's flag
	// allow-undeclared-keys.
	DeclaredKeysUnlessFlagged
	// NilGetRange answers GETRANGE of a missing key with nil instead of an empty string, as Kvrocks
	// does.
	NilGetRange
	// Serverless is HashSlots and NoTimeInScripts, as users have reported of ElastiCache
	// Serverless.
	Serverless
	// NoScriptLoadWhenFull refuses SCRIPT LOAD while the server has no memory left, as Valkey 9.2
	// does.
	NoScriptLoadWhenFull
)

const crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"

// Imitate returns the address of a proxy behind which the server has a quirk. It ends with the
// test.
//
// The proxy changes only requests. It puts Lua in front of each script that intercepts the script's
// commands, and replaces a command whose reply has to differ by a script that gives this reply.
func (s *Server) Imitate(q Quirk) string {
	s.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatalf("servers: %v", err)
	}
	im := &imitation{server: s, quirk: q}
	s.t.Cleanup(im.copying.Wait)
	s.t.Cleanup(relay.Serve(l, im.dial, nil))
	return l.Addr().String()
}

type imitation struct {
	server  *Server
	quirk   Quirk
	digests sync.Map // from that of a client's script to that of its wrapped form
	copying sync.WaitGroup
}

// dial returns a connection to the server whose commands are rewritten. Its goroutines end when
// either side is closed.
func (im *imitation) dial() (net.Conn, error) {
	server, err := relay.To(im.server.Addr)()
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	im.copying.Go(func() {
		defer far.Close()
		_, _ = io.Copy(far, server)
	})
	im.copying.Go(func() {
		defer server.Close()
		for commands := bufio.NewReader(far); ; {
			args, err := resp.ReadCommand(commands)
			if err != nil {
				return
			}
			if _, err := server.Write(resp.AppendCommand(nil, im.rewrite(args)...)); err != nil {
				return
			}
		}
	})
	return near, nil
}

func (im *imitation) rewrite(args []string) []string {
	switch name := strings.ToLower(args[0]); {
	case name == "script" && len(args) == 3 && strings.EqualFold(args[1], "load"):
		if im.quirk == NoScriptLoadWhenFull {
			full := im.server.Client().SetXX(context.Background(), "no such key", "", 0).Err()
			if redis.HasErrorPrefix(full, "OOM") {
				return []string{"eval", "return {err = ARGV[1]}", "0", full.Error()}
			}
		}
		// The request goes on as it is, so that the client gets the digest that it expects.
		digest, err := im.server.Client().ScriptLoad(context.Background(), im.wrap(args[2])).Result()
		if err == nil {
			im.digests.Store(protocol.SHA1Hex(args[2]), digest)
		}
	case name == "getrange" && im.quirk == NilGetRange:
		return append([]string{"eval", im.wrap("return redis.call('GETRANGE', KEYS[1], ARGV[1], ARGV[2])"), "1"}, args[1:]...)
	case name != "eval" && name != "evalsha":
	case (im.quirk == HashSlots || im.quirk == Serverless) && spansSlots(args):
		return []string{"eval", "return {err = ARGV[1]}", "0", crossSlot}
	case name == "eval":
		args[1] = im.wrap(args[1])
	default:
		digest, ok := im.digests.Load(args[1])
		if !ok { // the server may have the script, but without the quirk
			digest = strings.Repeat("0", len(args[1]))
		}
		args[1] = digest.(string)
	}
	return args
}

// spansSlots returns whether the keys of an EVAL or EVALSHA have more than one hash tag.
func spansSlots(args []string) bool {
	n, _ := strconv.Atoi(args[2])
	keys := args[3 : 3+n]
	return slices.ContainsFunc(keys, func(key string) bool { return hashTag(key) != hashTag(keys[0]) })
}

// hashTag returns the part of a key that decides its slot.
func hashTag(key string) string {
	_, rest, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		return tag
	}
	return key
}

// wrap returns a script in which the quirk applies to each command.
func (im *imitation) wrap(script string) string {
	if im.quirk == DeclaredKeysUnlessFlagged && strings.HasPrefix(script, "--!df flags=allow-undeclared-keys\n") {
		return script
	}
	return fmt.Sprintf(wrapper, intercepts[im.quirk]) + script
}

// wrapper hides the table redis behind one of the same name. Its argument is one of intercepts.
const wrapper = `local real = redis
local function pcall(name, key, ...)
  local hasKey = key and string.upper(name) ~= 'PUBLISH'
  %s
  if key then return real.pcall(name, key, ...) end
  return real.pcall(name)
end
local function call(...)
  local reply = pcall(...)
  if type(reply) == 'table' and reply.err then error(reply.err, 0) end
  return reply
end
local redis = {call = call, pcall = pcall, sha1hex = real.sha1hex}
`

// intercepts has the Lua that returns a quirk's reply in the place of the server's.
var intercepts = map[Quirk]string{
	HashSlots:                 refuseOtherSlots,
	NoTimeInScripts:           refuseTime,
	ZeroTimeInScripts:         `if name == 'TIME' then return {0, 0} end`,
	DeclaredKeys:              refuseUndeclared,
	DeclaredKeysUnlessFlagged: refuseUndeclared,
	NilGetRange:               `if name == 'GETRANGE' and real.call('EXISTS', key) == 0 then return false end`,
	Serverless:                refuseOtherSlots + "\n" + refuseTime,
}

const refuseOtherSlots = `local function tag(key) return string.match(key, '^[^{]*{([^}]+)}') or key end
  if hasKey and tag(key) ~= tag(KEYS[1]) then return {err = 'ERR Script attempted to access a non local key in a cluster node'} end`

const refuseTime = `if name == 'TIME' then return {err = 'ERR This Redis command is not allowed from script'} end`

const refuseUndeclared = `local declared = not hasKey
  for _, each in ipairs(KEYS) do declared = declared or each == key end
  if not declared then return {err = 'ERR script tried accessing undeclared key, key: ' .. key} end`
