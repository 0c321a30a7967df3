package doccheck

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// What pkg.go.dev shows of an example must run as it stands.
func TestDocsHaveExamplesThatAreWholePrograms(t *testing.T) {
	published := map[string]map[string]string{} // test files by directory and name
	for file, text := range filesMatching(t, `^((fencesql|otel|redlocktest)/)?\w+_test\.go$`) {
		dir := path.Dir(file)
		if published[dir] == nil {
			published[dir] = map[string]string{}
		}
		published[dir][file] = text
	}
	for dir, files := range published {
		assert.Empty(t, hiddenNames(t, files), "in %s: declare these within the example, or give it a file of its own", dir)
	}
}

func TestDocsCountAHelperAsHiddenUnlessTheWholeFileIsShown(t *testing.T) {
	require.ElementsMatch(t, []mention{{"ExampleCall", "helper"}, {"ExampleArgument", "variable"}, {"ExampleOtherFile", "helper"}},
		hiddenNames(t, map[string]string{
			"several.go": `package p_test
				import "fmt"
				var variable int
				func helper() {}
				func ExampleCall() { helper() }
				func ExampleArgument() { fmt.Println(func() { _ = variable }) }
				func ExampleLocal() { helper := func() {}; helper() }`,
			"whole.go": `package p_test
				func shown() {}
				func ExampleWhole() { shown() }`,
			"other.go": `package p_test
				func indirect() { helper() }
				func ExampleOtherFile() { indirect() }`,
		}))
}

// hiddenNames returns, for each example in the test files of a directory, the package-level names
// that it uses and godoc does not show. Godoc shows a whole file if its only test function is that
// example, and otherwise the example's body.
func hiddenNames(t *testing.T, sources map[string]string) (hidden []mention) {
	t.Helper()
	positions, packages := token.NewFileSet(), map[string][]*ast.File{}
	for name, text := range sources {
		file, err := parser.ParseFile(positions, name, text, parser.ParseComments)
		require.NoError(t, err)
		packages[file.Name.Name] = append(packages[file.Name.Name], file)
	}
	for name, files := range packages {
		info := &types.Info{Uses: map[*ast.Ident]types.Object{}}
		// The imports are not needed to resolve the package's own names.
		withoutImports := types.Config{Error: func(error) {}}
		pkg, _ := withoutImports.Check(name, positions, files, info)
		for _, example := range doc.Examples(files...) {
			shown := example.Code
			ast.Inspect(shown, func(n ast.Node) bool {
				id, _ := n.(*ast.Ident)
				if used := info.Uses[id]; used != nil && used.Parent() == pkg.Scope() && (used.Pos() < shown.Pos() || used.Pos() >= shown.End()) {
					hidden = append(hidden, mention{"Example" + example.Name, id.Name})
				}
				return true
			})
		}
	}
	slices.SortFunc(hidden, func(a, b mention) int { return strings.Compare(a.file+a.text, b.file+b.text) })
	return slices.Compact(hidden)
}

// go test only compiles an example that has no output comment.
func TestDocsHaveExamplesThatRun(t *testing.T) {
	nameOtherHosts := []string{"Open", "New"}
	for name, text := range filesMatching(t, `^((otel|redlocktest)/)?\w*example\w*_test\.go$`) {
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ParseComments)
		require.NoError(t, err)
		for _, example := range doc.Examples(file) {
			runs := example.Output != "" || example.EmptyOutput
			assert.True(t, runs || slices.Contains(nameOtherHosts, example.Name), "%s: Example%s has no output comment", name, example.Name)
		}
	}
}

// By default, an interactive zsh takes a comment for arguments, and refuses a pattern that matches
// no file.
func TestDocsHaveCommandsThatCanBePastedIntoZsh(t *testing.T) {
	const program = `(?:redlock|go|make|cd|export|curl|git|redis-cli) `
	quoted, special := regexp.MustCompile(`'[^']*'|"[^"]*"`), regexp.MustCompile(`(^|\s)#|[*?\[]`)
	for _, command := range slices.Concat(
		mentions(t, pages, "(?s)```sh\n(.*?)```"),
		mentions(t, pages, `(?m)^\$ (.*)`),
		mentions(t, pages, `(?m)^    (`+program+`.*)`),
		mentions(t, pages, "`("+program+"[^`\n]*)`"),
	) {
		assert.False(t, special.MatchString(quoted.ReplaceAllString(command.text, "''")), "%s: %s", command.file, command.text)
	}
}
