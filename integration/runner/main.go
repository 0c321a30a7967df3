// Command runner runs the real-time tests for test.sh and compat.sh. It reads a plan from its standard input:
//
//	PROVIDER PACKAGE PATTERN
//
// Each line is one process of the package's test binary, with PATTERN as its -test.run. PACKAGE is a directory. PROVIDER is the kind of
// server, or "any". A line "stage N" waits for the lines before it, and lets N of the following ones run side by side.
//
// A test whose failures were all marked by internal/timing is tried once more at the end, alone. Every other failure is final.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	bin := flag.String("bin", ".", "the `directory` of the test binaries, as go test -c names them")
	results := flag.String("results", "", "write each test's verdict, name and output to this `file`, separated by tabs, line by line")
	flag.Parse()
	if err := run(*bin, *results); err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}

func run(bin, results string) error {
	stages, err := readPlan(os.Stdin)
	if err != nil {
		return err
	}
	r := runner{bin: bin, timeout: processTimeout, out: os.Stdout}
	verdict := r.run(stages)
	if results != "" {
		if err := os.WriteFile(results, r.results(), 0o644); err != nil {
			return err
		}
	}
	return verdict
}
