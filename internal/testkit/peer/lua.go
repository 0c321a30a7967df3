package peer

import (
	"errors"
	"strconv"
	"strings"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/resp"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

// script is a compiled script. Servers share it.
type script struct {
	name   string // from its first comment, "-- name: what it does"
	digest string
	code   *lua.FunctionProto
}

// precompiled has the library's scripts, by their source. To compile them on first use would make a
// simulation depend on those before it: each new map draws a random number.
var precompiled = map[string]script{}

func init() {
	for _, s := range []*protocol.Script{protocol.LockScript(), protocol.SlotLockScript(), protocol.MarkScript(), protocol.GuardScript(), protocol.RevokeScript()} {
		if compiled, err := compile(s.Source); err == nil { // else SCRIPT LOAD reports it
			precompiled[s.Source] = compiled
		}
	}
}

func compile(source string) (script, error) {
	if s, ok := precompiled[source]; ok {
		return s, nil
	}
	title := source
	if strings.HasPrefix(source, "--!") { // a line of flags
		_, title, _ = strings.Cut(source, "\n")
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(title, "-- "), ":")
	chunk, err := parse.Parse(strings.NewReader(source), "user_script")
	if err != nil {
		return script{}, err
	}
	code, err := lua.Compile(chunk, "user_script")
	if err != nil {
		return script{}, err
	}
	code.IsVarArg = 0 // or gopher-lua makes a table for "..." in every call
	return script{name, digest(source), code}, nil
}

// interpreter runs the scripts of one server, one at a time.
type interpreter struct {
	state   *lua.LState
	execute func(args []string) resp.Value // runs a script's command
	args    []string                       // of that command; reused
	// ok is the reply OK; it is reused, as a table costs more than a command.
	ok lua.LValue
}

func newInterpreter(execute func(args []string) resp.Value, allows func(command string) bool) *interpreter {
	// 8000 is Redis's limit for unpack.
	l := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: 32, RegistrySize: 512, RegistryMaxSize: 8000})
	in := &interpreter{state: l, execute: execute}
	in.ok = in.tagged("ok", done.Text)
	for _, open := range []lua.LGFunction{lua.OpenBase, lua.OpenTable, lua.OpenString, lua.OpenMath} {
		l.Pop(open(l))
	}
	l.SetField(l.GetGlobal("string"), "byte", l.NewFunction(stringByte))
	checkACL := func(l *lua.LState) int {
		l.Push(lua.LBool(allows(l.CheckString(1))))
		return 1
	}
	api := map[string]lua.LGFunction{"call": in.call, "pcall": in.pcall, "sha1hex": luaDigest, "acl_check_cmd": checkACL}
	l.SetGlobal("redis", l.SetFuncs(l.NewTable(), api))
	l.SetMetatable(l.G.Global, l.SetFuncs(l.NewTable(), map[string]lua.LGFunction{"__index": refuseGlobal, "__newindex": refuseGlobal}))
	return in
}

// run runs a script and returns its reply.
func (in *interpreter) run(s script, keys, args []string) resp.Value {
	l := in.state
	l.G.Global.RawSetString("KEYS", in.list(keys))
	l.G.Global.RawSetString("ARGV", in.list(args))
	l.Push(l.NewFunctionFromProto(s.code))
	if err, ok := errors.AsType[*lua.ApiError](l.PCall(0, 1, nil)); ok {
		if reply := fromLua(err.Object); reply.Kind == resp.Error {
			return reply
		}
		return failure("ERR " + err.Object.String())
	}
	defer l.Pop(1)
	return fromLua(l.Get(-1))
}

func (in *interpreter) call(l *lua.LState) int {
	reply := in.command()
	if l.Push(in.toLua(reply)); reply.Kind == resp.Error {
		l.Error(l.Get(-1), 0)
	}
	return 1
}

func (in *interpreter) pcall(l *lua.LState) int {
	l.Push(in.toLua(in.command()))
	return 1
}

// command runs the command on the stack.
func (in *interpreter) command() resp.Value {
	in.args = in.args[:0]
	for i := range max(1, in.state.GetTop()) {
		switch arg := in.state.Get(i + 1).(type) {
		case lua.LString:
			in.args = append(in.args, string(arg))
		case lua.LNumber:
			in.args = append(in.args, strconv.FormatFloat(float64(arg), 'g', 17, 64))
		default:
			return failure("ERR Lua redis lib command arguments must be strings or integers")
		}
	}
	return in.execute(in.args)
}

func luaDigest(l *lua.LState) int {
	l.Push(lua.LString(digest(l.CheckString(1))))
	return 1
}

// stringByte is string.byte. Without indexes, that of gopher-lua returns all bytes instead of the
// first.
func stringByte(l *lua.LState) int {
	text, at := l.CheckString(1), l.OptInt(2, 1)
	if at < 0 {
		at += len(text) + 1
	}
	if at < 1 || at > len(text) {
		return 0
	}
	l.Push(lua.LNumber(text[at-1]))
	return 1
}

func refuseGlobal(l *lua.LState) int {
	l.RaiseError("Script attempted to access nonexistent global variable '%s'", l.Get(2))
	return 0
}

// toLua converts a command's reply as Redis does.
func (in *interpreter) toLua(v resp.Value) lua.LValue {
	switch v.Kind {
	case resp.Bulk:
		return lua.LString(v.Text)
	case resp.Int:
		n, _ := strconv.ParseInt(v.Text, 10, 64)
		return lua.LNumber(n)
	case resp.Status:
		if v.Text == done.Text {
			return in.ok
		}
		return in.tagged("ok", v.Text)
	case resp.Error:
		return in.tagged("err", v.Text)
	case resp.Array:
		t := in.state.CreateTable(len(v.Elems), 0)
		for _, e := range v.Elems {
			t.Append(in.toLua(e))
		}
		return t
	}
	return lua.LFalse
}

func (in *interpreter) tagged(tag, text string) *lua.LTable {
	t := in.state.CreateTable(0, 1)
	t.RawSetString(tag, lua.LString(text))
	return t
}

func (in *interpreter) list(texts []string) *lua.LTable {
	t := in.state.CreateTable(len(texts), 0)
	for _, text := range texts {
		t.Append(lua.LString(text))
	}
	return t
}

// fromLua converts a script's result as Redis does: a number loses its fraction, and an array ends
// at its first nil.
func fromLua(v lua.LValue) resp.Value {
	switch v := v.(type) {
	case lua.LString:
		return bulk(string(v))
	case lua.LNumber:
		return number(int64(v))
	case lua.LBool:
		if v {
			return number(1)
		}
	case *lua.LTable:
		if text, ok := v.RawGetString("err").(lua.LString); ok {
			return failure(string(text))
		}
		if text, ok := v.RawGetString("ok").(lua.LString); ok {
			return status(string(text))
		}
		elems := make([]resp.Value, 0, v.Len())
		for i := 1; v.RawGetInt(i) != lua.LNil; i++ {
			elems = append(elems, fromLua(v.RawGetInt(i)))
		}
		return array(elems...)
	}
	return null
}
