// Command runner runs the real-time tests for test.sh and compat.sh:
//
//	runner [flags] DIR[:PATTERN]...
//
// Each argument is one process of the test binary of the package in DIR, with PATTERN as its
// -test.run.
//
// A test whose failures were all marked by internal/testkit/timing is tried once more at the end,
// alone. Every other failure is final.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

func main() {
	r := runner{out: os.Stdout}
	flag.StringVar(&r.bin, "bin", ".", "the `directory` of the test binaries, as go test -c names them")
	flag.IntVar(&r.width, "width", 1, "how many processes run side by side")
	flag.IntVar(&r.alone, "alone", 0, "how many of the first processes run with no other beside them")
	flag.BoolVar(&r.short, "short", false, "pass -test.short")
	flag.DurationVar(&r.timeout, "timeout", 10*time.Minute, "the limit of each process")
	results := flag.String("results", "", "write each test's verdict, name and output to this `file`, separated by tabs, line by line")
	flag.Parse()

	err := r.run(flag.Args())
	if *results != "" {
		err = errors.Join(err, os.WriteFile(*results, r.results(), 0o644))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}
