package protocol

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// assemble returns Lua that does what the libraries followed by main would do, at a lower cost. A server runs a script from its top in
// every call, and each function that it defines there adds about 1 % to an acquire. So:
//
//   - A function that main calls, in a line "a, b = f(x)", is inlined there. It must return only in its last line, and must not use the
//     locals that libraries declare before their first function.
//   - Any other function is defined when a call first needs it: f(x) becomes fn(7)(x).
//   - Constants are replaced by their values. Comments and most spaces are dropped, as the size of a script is limited.
func assemble(constants map[string]any, main string, libraries ...string) string {
	names := map[string]string{}
	for name, value := range constants {
		names[name] = fmt.Sprintf("%#v", value)
	}
	code, locals := compact(main), ""
	var lazy []string
	for _, library := range libraries {
		parts := strings.Split("\n"+compact(library), "\nfunction ")
		locals += parts[0]
		for _, function := range parts[1:] {
			name, definition, _ := strings.Cut(function, "(")
			if strings.Contains(main, " = "+name+"(") {
				code = inline(code, name, definition)
			} else {
				lazy = append(lazy, definition)
				names[name+"("] = fmt.Sprintf("fn(%d)(", len(lazy))
			}
		}
	}
	if lazy != nil {
		code = fmt.Sprintf(compact(loader), locals, strings.Repeat("nil,", len(lazy)), search(lazy, 1)) + "\n" + code
	}
	var script strings.Builder
	for line := range strings.Lines(code) { // faster than all at once, and every program pays for this at its start
		script.WriteString(luaWord.ReplaceAllStringFunc(line, func(word string) string { return cmp.Or(names[word], strings.TrimSpace(word)) }))
	}
	return script.String()
}

// luaWord matches a string, a field, a name (with the parenthesis if it is called), or an operator with its spaces.
var luaWord = regexp.MustCompile(`'[^']*'|\.?\w+\(?| ?[,=~<>+]+ `)

const loader = `
local function fn(n) -- replaces itself at its first call, which a free lock does not need
  %s
  local defined = {%s}
  fn = function(n)
    local f = defined[n]
    if not f then
      %s
      defined[n] = f
    end
    return f
  end
  return fn(n)
end`

// search returns a binary search that sets f to function n. first is the number of definitions[0].
func search(definitions []string, first int) string {
	half := len(definitions) / 2
	if half == 0 {
		return "f = function(" + definitions[0]
	}
	return fmt.Sprintf("if n < %d then %s else %s end", first+half, search(definitions[:half], first), search(definitions[half:], first+half))
}

// inline replaces the call of a function by its body. The results pass through _a, _b, as the body may have its own a and b.
func inline(code, name, definition string) string {
	before, after, _ := strings.Cut(code, " = "+name+"(")
	line := strings.LastIndex(before, "\n") + 1
	args, after, _ := strings.Cut(after, ")\n")
	params, body, _ := strings.Cut(definition, ")\n")
	body, results, _ := strings.Cut(body, "return")
	targets := before[line:]
	if strings.Count(results, "\n") != 1 || strings.HasPrefix(targets, "local ") {
		panic("redlock: cannot inline " + name)
	}
	// results ends with the function's "end", which closes the inner block.
	temps := "_" + strings.ReplaceAll(targets, ", ", ", _")
	return fmt.Sprintf("%sdo local %s do local %s = %s\n%s%s =%s %s = %s end\n%s",
		before[:line], temps, params, args, body, temps, results, targets, temps, after)
}

// compact removes comments, indentation and empty lines.
func compact(code string) string {
	var lines []string
	for line := range strings.Lines(code) {
		line, _, _ = strings.Cut(line, "--")
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}
