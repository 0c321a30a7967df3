package protocol

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

// To Lua, a misspelt constant, function or variable is a global. A server would report it only when
// its line runs.
func TestScriptsHaveNoUnknownNames(t *testing.T) {
	known := strings.Fields("KEYS ARGV redis string math type tonumber unpack ipairs pcall")
	for _, script := range []*Script{LockScript(), MarkScript(), GuardScript(), RevokeScript()} {
		require.Subset(t, known, globals(t, script.Source))
	}
	require.Equal(t, []string{"a", "GRANTD", "n"}, globals(t, assemble(luaConstants, "a = GRANTED", "function f()\n return GRANTD, n\nend")))
}

// An inlined function could see the locals of lock.lua, which its source does not show.
func TestFunctionsUseNoLocalsOfTheMainFile(t *testing.T) {
	require.Subset(t, globals(t, LockScript().Source), globals(t, assemble(luaConstants, "", libraries(t)...)))
}

func libraries(t *testing.T) (texts []string) {
	files, err := fs.Glob(luaFiles, "*.lua")
	require.NoError(t, err)
	for _, file := range files {
		if text, _ := fs.ReadFile(luaFiles, file); strings.Contains(string(text), "\nfunction ") {
			texts = append(texts, string(text))
		}
	}
	return texts
}

// UseLockScriptAsWritten replaces LockScript, until the test ends, by its files one after the
// other: nothing is inlined or defined late.
func UseLockScriptAsWritten(t *testing.T) {
	main, err := fs.ReadFile(luaFiles, "lock.lua")
	require.NoError(t, err)
	var locals, functions string
	for _, text := range libraries(t) {
		parts := strings.Split(text, "\nfunction ")
		locals += parts[0] + "\n"
		for _, function := range parts[1:] {
			name, _, _ := strings.Cut(function, "(")
			locals, functions = locals+"local "+name+"\n", functions+"\nfunction "+function
		}
	}
	assembled := LockScript
	t.Cleanup(func() { LockScript = assembled })
	asWritten := withDigest(assemble(luaConstants, locals+functions+string(main)))
	LockScript = func() *Script { return asWritten }
}

func globals(t *testing.T, source string) (names []string) {
	chunk, err := parse.Parse(strings.NewReader(source), "script")
	require.NoError(t, err)
	main, err := lua.Compile(chunk, "script")
	require.NoError(t, err)
	for todo := []*lua.FunctionProto{main}; len(todo) > 0; todo = append(todo[1:], todo[0].FunctionPrototypes...) {
		for _, instruction := range todo[0].Code {
			if op, constant := int(instruction>>26), instruction&(1<<18-1); op == lua.OP_GETGLOBAL || op == lua.OP_SETGLOBAL {
				names = append(names, todo[0].Constants[constant].String())
			}
		}
	}
	return names
}

func TestAssemblyKeepsTheMeaning(t *testing.T) {
	const library = `
local gap = ', ONE = ' -- text is left alone
function swap(b, a)
  local c = wrap(a)
  return c, b
end
function wrap(x)
  return twice(x) .. gap
end
function twice(x)
  return x .. x
end
`
	const main = "local a, b, c = 'a', 'b', 'c'\na, b = swap(a, b)\nreturn a .. b .. c .. twice(ONE) .. 5-LOW"
	for _, source := range []string{"ONE, LOW = 1, -1" + library + main, assemble(map[string]any{"ONE": 1, "LOW": -1}, main, library)} {
		state := lua.NewState()
		require.NoError(t, state.DoString(source))
		require.Equal(t, "bb, ONE = ac116", state.ToString(-1))
		state.Close()
	}
}

func TestAssemblyRefusesWhatItCouldMiscompile(t *testing.T) {
	const call, end = "a = f(1)\nreturn a", "\n  return 2\nend"
	build := func(main, body string) func() { return func() { assemble(nil, main, "function f(x)\n  "+body) } }
	require.NotPanics(t, build(call, "x = 1"+end))
	for name, assembly := range map[string]func(){
		"early return":            build(call, "if x then\n    return\n  end"+end),
		"early return of a value": build(call, "if x then\n    return 1\n  end"+end),
		"return from a loop":      build(call, "for i = 1, 2 do return i end\nend"),
		"targets without a space": build("a,b = f(1)\nreturn b", end),
		"call inside a line":      build("a = f(1) or g(2)\nreturn a", end),
		"second inlined call":     build("b = f(1)\n"+call, end),
		"double quotes":           build(call, `x = "a, b"`+end),
		"escaped quotes":          build(call, `x = '\'a, b\''`+end),
		"long string":             build(call, "x = [[a, b]]"+end),
		"dashes in a string":      build(call, "x = '--'"+end),
		"block comment":           build(call, "--[[\n  x = 1\n  --]]"+end),
		"reserved name":           build(call, "local _a"+end),
		"shadowed function":       build("local f = type\nreturn f(1)", end),
		"function defined twice":  build("", end+"\nfunction f(x)"+end),
		"code between functions":  build("", end+"\ndo\n  g()\nend"),
	} {
		t.Run(name, func(t *testing.T) { require.Panics(t, assembly) })
	}
}
