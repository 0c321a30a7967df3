// Package mutants is the library's mutation test. A mutant removes one rule, and names the
// assertion that must then fail.
//
// All mutants are compiled into one test binary for each package, and an environment variable
// switches one of them on (mutant schemata). So a mutant costs two runs of one test, with its edits
// and without, and no build of its own. The checkout is never written to.
//
// To add a mutant, add a row to the table for its part of the code, and run make mutants
// MUTANT='its name' COUNT=100: its test must kill it in every interleaving.
package mutants

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mutant is the library without one of its rules.
type mutant struct {
	name   string
	edits  []edit
	killer check
}

// edit replaces a text that occurs exactly once in a Lua script, or in a Go file. There it must be
// within the body of a function.
type edit struct{ file, old, new string }

// check is one assertion of one test.
type check struct {
	dir       string // of the test's package
	test      string // "TestX", or "TestX/name of a subtest"
	assertion string // a piece of its failure message, or of its line of source code
}

func (e edit) isScript() bool { return filepath.Ext(e.file) == ".lua" }

// apply returns the text with the edit made.
func (e edit) apply(text string) (string, error) {
	if n := strings.Count(text, e.old); n != 1 {
		return "", fmt.Errorf("%s has %q %d times, not once: adapt the mutant to the code", e.file, e.old, n)
	}
	return strings.Replace(text, e.old, e.new, 1), nil
}

// validate returns an error if the mutant no longer fits the source code under root. It builds
// nothing.
func (m mutant) validate(root string) error {
	for _, e := range m.edits {
		text, err := os.ReadFile(filepath.Join(root, e.file))
		if err != nil {
			return err
		}
		if _, err := e.apply(string(text)); err != nil {
			return err
		}
		if !e.isScript() {
			if _, err := instrument(e.file, string(text), []mutant{m}); err != nil {
				return err
			}
		}
	}
	return m.killer.validate(root)
}

func (c check) validate(root string) error {
	if c.assertion == "" {
		return fmt.Errorf("name the assertion of %s that must fail", c.test)
	}
	files, err := filepath.Glob(filepath.Join(root, c.dir, "*.go"))
	if err != nil {
		return err
	}
	function, subtests, _ := strings.Cut(c.test, "/")
	subtest, name, _ := strings.Cut(subtests, "/")
	transcript, _ := os.ReadFile(filepath.Join(root, c.dir, "testdata", subtest+".txt"))
	if transcript != nil && !strings.Contains(string(transcript), "== "+name+"\n") {
		return fmt.Errorf("%s.txt has no case %q", subtest, name)
	}
	hasFunction, hasSubtest := false, transcript != nil // another file may have a table of subtests
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		hasFunction = hasFunction || strings.Contains(string(text), "\nfunc "+function+"(")
		hasSubtest = hasSubtest || strings.Contains(string(text), subtest)
		if hasFunction && hasSubtest {
			return nil
		}
	}
	return fmt.Errorf("there is no %s in %q: name the test that checks the rule now", c.test, c.dir)
}
