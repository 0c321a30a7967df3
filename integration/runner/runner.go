package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// runner runs test binaries, and reports on them.
type runner struct {
	bin     string        // the directory of the test binaries
	width   int           // how many of them run at a time
	alone   int           // so many of the first ones run with no other beside them
	short   bool          // they get -test.short
	timeout time.Duration // of each process

	mu       sync.Mutex // guards the fields below while processes run side by side
	out      io.Writer
	outcomes []outcome
}

// run returns an error unless every test of the selections has passed or was skipped.
func (r *runner) run(selections []string) error {
	if len(selections) == 0 || r.width < 1 {
		return errors.New("nothing would run: name a package, and a width of at least 1")
	}

	// 1. Every selection once.
	var running errgroup.Group
	running.SetLimit(r.width)
	for i, text := range selections {
		running.Go(func() error {
			r.record(func() outcome { return r.firstTry(parseSelection(text)) })
			return nil
		})
		if i < r.alone {
			_ = running.Wait()
		}
	}
	_ = running.Wait()

	// 2. The tests that were only late, alone. A process that failed gets no second try: a crash
	// may belong to any of its tests.
	var retried []string
	for _, o := range slices.Clone(r.outcomes) {
		for _, test := range o.tests(late) {
			if o.err != nil {
				o.verdicts[test] = failed
				continue
			}
			fmt.Fprintln(r.out, "once more, alone:", test)
			retried = append(retried, test)
			r.record(func() outcome { return r.secondTry(o.selection, test) })
		}
	}
	return r.summarize(retried)
}

// record runs a process and prints what came of it, with the output of the tests that did not pass.
func (r *runner) record(try func() outcome) {
	began := time.Now()
	o := try()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outcomes = append(r.outcomes, o)

	word := "ok"
	switch {
	case o.err != nil:
		word = "FAIL"
	case len(o.tests(late)) > 0:
		word = "late"
	}
	unexplained := o.err != nil && len(o.tests(failed)) == 0
	for _, l := range o.output {
		if v := o.verdicts[l.test]; unexplained || v == failed || v == late || l.test == "" && o.err != nil {
			fmt.Fprintln(r.out, l.text)
		}
	}
	fmt.Fprintf(r.out, "%-4s %4.0f s %4.0f s of CPU  %.130s\n", word, time.Since(began).Seconds(), o.cpu.Seconds(), o.selection)
}

func (r *runner) summarize(retried []string) error {
	count, failures := map[verdict]int{}, 0
	for _, o := range r.outcomes {
		for _, v := range o.verdicts {
			count[v]++
		}
		if o.err != nil {
			failures++
			fmt.Fprintf(r.out, "failed: %.130s: %v %v\n", o.selection, o.err, o.tests(failed))
		}
	}
	var names string
	if len(retried) > 0 {
		names = " (" + strings.Join(retried, ", ") + ")"
	}
	fmt.Fprintf(r.out, "RESULT: %d passed, %d skipped, %d failed; %d tried again for timing%s.\n",
		count[passed], count[skipped], count[failed], len(retried), names)
	if failures > 0 {
		return fmt.Errorf("%d of %d test processes failed", failures, len(r.outcomes))
	}
	return nil
}

// results returns the output of each test's last try, with its verdict and name before each line.
func (r *runner) results() (text []byte) {
	for _, o := range r.outcomes {
		for _, l := range o.output {
			if v, ok := o.verdicts[l.test]; ok && v != late {
				text = fmt.Appendf(text, "%s\t%s\t%s\n", v, l.test, l.text)
			}
		}
	}
	return text
}

// tests returns the names of the tests with this verdict, sorted.
func (o outcome) tests(with verdict) (names []string) {
	for name, v := range o.verdicts {
		if v == with {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
