package mutants

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The environment of an instrumented binary.
const (
	envMutant  = "REDLOCK_MUTANT"         // the name of the mutant that is on
	envScripts = "REDLOCK_MUTANT_SCRIPTS" // the root under which the Lua scripts are read
)

// control follows a mutant's name to select its instrumentation without its edits. A test that the
// instrumentation breaks kills nothing.
const control = " (control)"

// support is added to every instrumented package.
const support = `
import "os"

var activeMutant = os.Getenv("` + envMutant + `")

var mutantScripts = os.DirFS(os.Getenv("` + envScripts + `") + "/%s")
`

var (
	packageClause  = regexp.MustCompile(`(?m)^package \w+`)
	embeddedScript = regexp.MustCompile(`//go:embed \*\.lua\n(var \w+) (embed\.FS)`)
)

// writeOverlay instruments the packages that the mutants edit. It writes to dir, and returns the
// file for go build -overlay.
func writeOverlay(root, dir string, mutants []mutant) (string, error) {
	packages := map[string]bool{}
	for _, m := range mutants {
		for _, e := range m.edits {
			packages[filepath.Dir(e.file)] = true
		}
	}
	texts := map[string]string{}
	for pkg := range packages {
		paths, err := filepath.Glob(filepath.Join(root, pkg, "*.go"))
		if err != nil {
			return "", err
		}
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			source, err := os.ReadFile(path)
			if err != nil {
				return "", err
			}
			file := filepath.Join(pkg, filepath.Base(path))
			text, err := instrument(file, string(source), mutants)
			if err != nil {
				return "", err
			}
			texts[file] = embeddedScript.ReplaceAllString(text, "var _ $2\n$1 = mutantScripts")
			texts[filepath.Join(pkg, "mutant_support.go")] = packageClause.FindString(text) + fmt.Sprintf(support, pkg)
		}
	}
	replace := map[string]string{}
	for file := range texts {
		replace[filepath.Join(root, file)] = filepath.Join(dir, file)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	texts["overlay.json"] = string(overlay)
	return filepath.Join(dir, "overlay.json"), writeFiles(dir, texts)
}

// instrument returns a Go file in which each function begins with a branch for every mutant that
// edits it:
//
//	func f(n int) int {
//		if activeMutant == "name" { return func(n int) int { the edited body }(n) }
//		the body
//	}
func instrument(file, text string, mutants []mutant) (string, error) {
	fset := token.NewFileSet()
	parsed, err := parser.ParseFile(fset, file, text, parser.SkipObjectResolution)
	if err != nil {
		return "", err
	}
	source := func(n ast.Node) string { return text[n.Pos()-parsed.FileStart : n.End()-parsed.FileStart] }
	out, placed := text, map[edit]bool{}
	// Go backward, so that an insertion moves nothing that is still to come.
	for _, decl := range slices.Backward(parsed.Decls) {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Body == nil {
			continue
		}
		body, at := source(fn.Body), fset.Position(fn.Body.Lbrace+1)
		for _, m := range mutants {
			edited := body
			for _, e := range m.edits {
				if e.file == file && strings.Contains(edited, e.old) {
					edited, placed[e] = strings.Replace(edited, e.old, e.new, 1), true
				}
			}
			if edited != body { // the line directives make the compiler's errors name the mutant
				out = out[:at.Offset] + fmt.Sprintf("/*line mutant %q:%d*/%s%s/*line %s:%d*/", m.name, at.Line,
					branch(fn, source, m.name, edited), branch(fn, source, m.name+control, body), filepath.Base(file), at.Line) + out[at.Offset:]
			}
		}
	}
	for _, m := range mutants {
		for _, e := range m.edits {
			if e.file == file && !placed[e] {
				return "", fmt.Errorf("%s has %q in no function's body: edit the place where it is used", file, e.old)
			}
		}
	}
	return out, nil
}

// branch returns a statement that runs body instead of fn's own while the named mutant is on. It
// uses a function literal: in a plain block, := would shadow parameters and results, and labels
// would collide.
func branch(fn *ast.FuncDecl, source func(ast.Node) string, name, body string) string {
	var params, args []string
	for _, field := range fn.Type.Params.List {
		for _, id := range field.Names {
			if id.Name == "_" {
				continue
			}
			params, args = append(params, id.Name+" "+source(field.Type)), append(args, id.Name)
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				args[len(args)-1] += "..."
			}
		}
	}
	signature, call := "func("+strings.Join(params, ", ")+")", "("+strings.Join(args, ", ")+")"
	if fn.Type.Results == nil {
		return fmt.Sprintf("if activeMutant == %q { %s %s%s; return };", name, signature, body, call)
	}
	return fmt.Sprintf("if activeMutant == %q { return %s %s %s%s };", name, signature, source(fn.Type.Results), body, call)
}

// writeFiles writes texts, by their paths relative to dir.
func writeFiles(dir string, texts map[string]string) error {
	for file, text := range texts {
		path := filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
