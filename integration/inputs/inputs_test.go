package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyCommentsAreIgnored(t *testing.T) {
	for name, c := range map[string]struct {
		file, before, after string
		same                bool
	}{
		"a Go comment":           {"a.go", "package a\nvar x = 1\n", "// Package a.\npackage a\n\n// x is one.\nvar x = /* so */ 1 // really\n", true},
		"a Go constant":          {"a.go", "package a\nvar x = 1\n", "package a\nvar x = 2\n", false},
		"slashes in a string":    {"a.go", "package a\nvar x = `a // b`\n", "package a\nvar x = `a // c`\n", false},
		"a build constraint":     {"a.go", "//go:build linux\n\npackage a\n", "//go:build unix\n\npackage a\n", false},
		"after a constraint":     {"a.go", "//go:build linux\n\n// One.\npackage a\n", "//go:build linux\n\n// Two.\npackage a\n", true},
		"an example's output":    {"a.go", "package a\nfunc Example() {\n// Output:\n// 1\n}\n", "package a\nfunc Example() {\n// Output:\n// 2\n}\n", false},
		"after an example":       {"a.go", "package a\nfunc Example() {\n// Output: 1\n}\n", "package a\nfunc Example() {\n// Output: 1\n}\n// End.\n", true},
		"a Lua comment":          {"a.lua", "local x = 1\nreturn x\n", "-- It's one.\nlocal x = 1 -- it's 'one'\n  -- So:\nreturn x\n", true},
		"dashes in a string":     {"a.lua", "return 'a -- b'\n", "return 'a -- c'\n", false},
		"Lua before a comment":   {"a.lua", "return 1 -- one\n", "return 2 -- one\n", false},
		"a shell comment":        {"run", "#!/bin/sh\ntrue\n", "#!/bin/sh\n# One.\n#\n\t# Two.\ntrue\n", true},
		"an interpreter":         {"run", "#!/bin/sh\ntrue\n", "#!/bin/bash\ntrue\n", false},
		"a transcript's comment": {"internal/protocol/testdata/a.txt", "== a\n", "# One.\n== a\n", true},
		"prose":                  {"a.md", "One.\n```go\nx\n```\n\n    ls\n", "Two.\n```go\nx\n```\nSo:\n\n    ls\n| a |\n", true},
		"a fenced block":         {"a.md", "```go\nx\n```\n", "```go\ny\n```\n", false},
		"an indented block":      {"a.md", "    ls\n", "    ls -l\n", false},
		"test data":              {"a.txt", "# one\n", "# two\n", false},
	} {
		require.Equal(t, c.same, string(code(c.file, []byte(c.before))) == string(code(c.file, []byte(c.after))), name)
	}
}

func write(t *testing.T, c checkout, name, text string) {
	path := filepath.Join(string(c), name)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}

// toy returns a checkout in which the tests of package a import b. Nothing imports c.
func toy(t *testing.T) checkout {
	c := checkout(t.TempDir())
	for name, text := range map[string]string{
		"go.mod": "module toy\ngo 1.25\n", "Makefile": "test-a:\n\techo a $(CURDIR)\ntest-c:\n\techo c\n",
		"a/a_test.go": "package a\nimport _ \"toy/b\"\n", "a/testdata/in": "1",
		"b/b.go": "package b\nimport _ \"embed\"\n//go:embed b.lua\nvar s string\n", "b/b.lua": "return 1\n", "b/b_test.go": "package b\n",
		"b/testdata/in": "1", "c/c.go": "package c\n",
	} {
		write(t, c, name, text)
	}
	_, err := c.git("init", "-q")
	require.NoError(t, err)
	return c
}

func TestATargetIsVoidedOnlyByItsOwnInputs(t *testing.T) {
	inputs := func(c checkout) []string {
		lines, err := gather(c, []source{tests(".", "./a"), recipe([]string{"test-a"})})
		require.NoError(t, err)
		return lines
	}
	before := inputs(toy(t))
	for name, edit := range map[string]struct {
		file, text string
		voids      bool
	}{
		"its test":               {"a/a_test.go", "package a\nimport _ \"toy/b\"\nvar x int\n", true},
		"its test data":          {"a/testdata/new", "1", true},
		"a new imported file":    {"b/new.go", "package b\nvar x int\n", true},
		"an embedded script":     {"b/b.lua", "return 2\n", true},
		"the language's version": {"go.mod", "module toy\ngo 1.24\n", true},
		"its recipe":             {"Makefile", "test-a:\n\techo A $(CURDIR)\ntest-c:\n\techo c\n", true},
		"another recipe":         {"Makefile", "test-a:\n\techo a $(CURDIR)\ntest-c:\n\techo C\n", false},
		"a comment":              {"b/b.lua", "return 1 -- one\n", false},
		"an import's test":       {"b/b_test.go", "package b\nvar x int\n", false},
		"an import's test data":  {"b/testdata/in", "2", false},
		"another package":        {"c/c.go", "package c\nvar x int\n", false},
	} {
		c := toy(t)
		write(t, c, edit.file, edit.text)
		require.Equal(t, edit.voids, !slices.Equal(before, inputs(c)), name)
	}
}

func TestAnInputThatIsGoneIsAnError(t *testing.T) {
	c := toy(t)
	for name, s := range map[string]source{
		"a file": files("a", "gone"), "a text": filesWith("gone"), "a package": tests(".", "./a", "./gone"), "a target": recipe([]string{"gone"}),
	} {
		_, err := s(c)
		require.ErrorContains(t, err, "gone", name)
	}
}

func TestTheInputsOfEveryStepAreKnown(t *testing.T) {
	c := checkout("../..")
	verify, err := c.run(".", "make", "-n", "--no-print-directory", "verify")
	require.NoError(t, err)
	steps := slices.DeleteFunc(strings.Fields(strings.NewReplacer("'", "", `\`, "").Replace(verify)), func(word string) bool {
		return strings.ContainsAny(word, "=/")
	})
	require.ElementsMatch(t, steps, slices.Collect(maps.Keys(complete)))
	if testing.Short() { // listing them all takes 20 s
		steps = []string{"sim"}
	}
	for _, run := range slices.AppendSeq(steps, maps.Keys(likely)) {
		_, err := list(c, strings.Fields(run))
		require.NoError(t, err, run)
	}
}
