package protocol

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// assemble returns Lua that does what the libraries followed by main would do, at a lower cost. A
// server runs a script from its top in every call, and each function that it defines there adds
// about 1 % to an acquire. So:
//
//   - A function that main calls, in a line "a, b = f(x)", is inlined there. It must return only in
//     its last line, and must not use the locals that libraries declare before their first
//     function.
//   - Any other function is defined when a call first needs it: f(x) becomes _f(7)(x).
//   - Constants are replaced by their values. Comments and most spaces are dropped, as every new
//     pool loads the script.
//
// It works on text, and panics on Lua for which that is not enough. Names that begin with an
// underscore are its own.
func assemble(constants map[string]any, main string, libraries ...string) string {
	names := map[string]string{}
	for name, value := range constants {
		if names[name] = fmt.Sprintf("%#v", value); names[name][0] == '-' {
			names[name] = "(" + names[name] + ")" // after a minus it would begin a comment
		}
	}
	main = compact(main)
	code, locals, functions := main, "", map[string]bool{}
	var lazy []string
	for _, library := range libraries {
		parts := strings.Split("\n"+library, "\nfunction ")
		locals += compact(parts[0]) + "\n"
		for _, function := range parts[1:] {
			name, definition, _ := strings.Cut(compact(function), "(")
			_, rest, closed := strings.Cut(function, "\nend")
			must(closed && compact(rest) == "", "only comments may follow a function's end", name)
			must(!functions[name], "a function is defined twice", name)
			functions[name] = true
			if strings.Contains(main, " = "+name+"(") {
				code = inline(code, name, definition)
			} else {
				lazy = append(lazy, definition)
				names[name+"("] = fmt.Sprintf("_f(%d)(", len(lazy))
			}
		}
	}
	if lazy != nil {
		code = fmt.Sprintf(loader, locals, strings.Repeat("nil,", len(lazy)), strings.Join(search(lazy, 1), "")) + code
	}
	var script strings.Builder
	script.Grow(len(code))
	for line := range strings.Lines(code) {
		for rest := strings.TrimLeft(line, " "); rest != ""; {
			var word string
			word, rest = cutWord(rest)
			if isInNames(rune(word[0])) {
				word = cmp.Or(names[word], word)
				must(!functions[strings.TrimSuffix(word, "(")], "a function's name is only for calls, and for one if it is inlined", line)
			}
			script.WriteString(word)
		}
	}
	return script.String()
}

// cutWord cuts off a string, a field, a name (with the parenthesis if it is called), an operator
// (without its spaces), or else one byte. A regular expression would allocate 40 MB under the race
// detector.
func cutWord(code string) (word, rest string) {
	name, operator := strings.TrimPrefix(code, "."), strings.TrimPrefix(code, " ")
	afterName, afterOperator := strings.TrimLeftFunc(name, isInNames), strings.TrimLeftFunc(operator, isInOperators)
	switch {
	case code[0] == '\'':
		_, rest, _ = strings.Cut(code[1:], "'")
	case afterName != name:
		rest = strings.TrimPrefix(afterName, "(")
	case afterOperator != operator && strings.HasPrefix(afterOperator, " "):
		return strings.TrimSuffix(operator, afterOperator), afterOperator[1:]
	default:
		rest = code[1:]
	}
	return strings.TrimSuffix(code, rest), rest
}

func isInNames(r rune) bool {
	return r == '_' || '0' <= r && r <= '9' || 'A' <= r && r <= 'Z' || 'a' <= r && r <= 'z'
}

func isInOperators(r rune) bool {
	return r == ',' || r == '=' || r == '~' || r == '<' || r == '>' || r == '+'
}

var inlinedCall = regexp.MustCompile(`^\w+(, \w+)* = [^()\n]+$`) // the targets and the arguments

// hasOwnName returns whether a name in a line begins with an underscore, and goes on.
func hasOwnName(line string) bool {
	for i := range len(line) - 1 {
		if line[i] == '_' && isInNames(rune(line[i+1])) && (i == 0 || !isInNames(rune(line[i-1]))) {
			return true
		}
	}
	return false
}

// loader defines _f. That replaces itself at its first call, which a free lock does not need.
const loader = `local function _f(_n)
  %slocal _defined = {%s}
  _f = function(_n)
    local _g = _defined[_n]
    if not _g then
      %s
      _defined[_n] = _g
    end
    return _g
  end
  return _f(_n)
end
`

// search returns the parts of a binary search that sets _g to function _n. first is the number
// of definitions[0].
func search(definitions []string, first int) []string {
	half := len(definitions) / 2
	if half == 0 {
		return []string{"_g = function(", definitions[0]}
	}
	return slices.Concat([]string{fmt.Sprint("if _n < ", first+half, " then ")}, search(definitions[:half], first),
		[]string{" else "}, search(definitions[half:], first+half), []string{" end"})
}

// inline replaces the call of a function by its body. The results pass through __a, __b, as the
// body may have its own a and b.
func inline(code, name, definition string) string {
	before, after, _ := strings.Cut(code, " = "+name+"(")
	line := strings.LastIndex(before, "\n") + 1
	args, after, _ := strings.Cut(after, ")\n")
	params, body, _ := strings.Cut(definition, ")\n")
	body, results, _ := strings.Cut(body, "return")
	targets := before[line:]
	must(inlinedCall.MatchString(targets+" = "+args), "an inlined call must be a line like a, b = f(x)", name)
	must(strings.HasSuffix("\n"+body, "\n") && strings.Count(results, "\n") == 1, "an inlined function must return only at its end", name)
	// results ends with the function's "end", which closes the inner block.
	temps := "__" + strings.ReplaceAll(targets, ", ", ", __")
	return fmt.Sprintf("%sdo local %s do local %s = %s\n%s%s =%s %s = %s end\n%s",
		before[:line], temps, params, args, body, temps, results, targets, temps, after)
}

// compact removes comments, indentation and empty lines.
func compact(code string) string {
	must(!strings.Contains(code, "[[") && !strings.Contains(code, "[="), "long strings and block comments are not supported", code)
	var lines []string
	for line := range strings.Lines(code) {
		line, _, _ = strings.Cut(line, "--")
		if line = strings.TrimSpace(line); line != "" {
			must(!strings.ContainsAny(line, `"\`) && strings.Count(line, "'")%2 == 0, "strings have single quotes, no escapes and no --", line)
			must(!hasOwnName(line), "a name begins with an underscore", line)
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

func must(holds bool, rule, where string) {
	if !holds {
		panic("redlock: cannot assemble the script: " + rule + ": " + where)
	}
}
