package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// result says whether a promise was kept.
type result struct {
	name, text string
	kept       bool
}

// outcome is the result of one scenario.
type outcome struct {
	name, text string
	took       time.Duration
	results    []result
	nodes      []string // addresses
	history    *redlocktest.History
	allVoted   time.Duration // on the history's clock; 0 if the nodes never did
	account    account
	skipped    string // why it did not run
	violation  error  // the rules that the history breaks
	err        error  // why it was not finished
}

func (o outcome) kept() bool {
	return !slices.ContainsFunc(o.results, func(r result) bool { return !r.kept })
}

// verdict sums up an outcome, as the drill's last line prints it.
type verdict string

const (
	passed     verdict = "pass"
	skipped    verdict = "skipped"
	broken     verdict = "FAIL"
	incomplete verdict = "INCOMPLETE"
)

func (o outcome) verdict() verdict {
	switch {
	case o.skipped != "":
		return skipped
	case !o.kept():
		return broken
	case o.err != nil:
		return incomplete
	}
	return passed
}

// verdictOf sums up all scenarios. unfinished is why the first of them was not finished.
func verdictOf(outcomes []outcome) (all verdict, unfinished error) {
	all = passed
	for _, out := range outcomes {
		if out.err != nil && unfinished == nil {
			unfinished = fmt.Errorf("%s: %w", out.name, out.err)
		}
		if v := out.verdict(); v == broken || v == incomplete && all == passed {
			all = v
		}
	}
	return all, unfinished
}

// finish prints the evidence and the last line, writes the files, and returns the error with the
// exit code.
func (o *drillOptions) finish(line *timeline, outcomes []outcome, took time.Duration, interrupted bool) error {
	o.evidence.addOutcomes(outcomes)
	o.conclude(line)
	total, unfinished := verdictOf(outcomes)
	printSummary(line, total, outcomes, took)
	if err := o.write(outcomes); err != nil {
		return err
	}
	exit := func(code int, text string) error {
		if advice := o.advice(); advice != "" { // stdout may have ended with the interrupt
			text += "; " + advice
		}
		return cli.Exitf(code, "%s", text)
	}
	switch {
	case interrupted && unfinished != nil && !errors.Is(unfinished, errInterrupted):
		return exit(cli.ExitInterrupted, "the drill was interrupted; "+oneLine(unfinished))
	case interrupted && o.commands.start != "":
		return exit(cli.ExitInterrupted, "the drill was interrupted; it has started all nodes that it stopped")
	case interrupted:
		return exit(cli.ExitInterrupted, "the drill was interrupted")
	case total == broken && unfinished != nil:
		return exit(cli.ExitFailed, "a promise was broken, and the drill was not finished: "+oneLine(unfinished))
	case total == broken:
		return &cli.ExitError{Code: cli.ExitFailed}
	case unfinished != nil:
		return exit(cli.ExitIncomplete, "the drill was not finished: "+oneLine(unfinished))
	}
	return nil
}

// conclude completes the evidence, and prints it above the verdict.
func (o *drillOptions) conclude(line *timeline) {
	o.evidence.addFaults(&o.pace, o.advice())
	fmt.Fprintln(line.w)
	o.evidence.print(line, o.evidence.facts())
}

// printSummary prints the drill's last line.
func printSummary(line *timeline, total verdict, outcomes []outcome, took time.Duration) {
	kept, all, played, verdicts := 0, 0, 0, ""
	for _, out := range outcomes {
		verdicts += " " + out.name + "=" + string(out.verdict())
		if out.verdict() != skipped {
			played++
		}
		for _, r := range out.results {
			all++
			if r.kept {
				kept++
			}
		}
	}
	style := red
	if total == passed {
		style = green
	}
	line.text(style, "%s %d of %d promises kept, %d of %d scenarios run, in %.1f s:%s",
		strings.ToUpper(string(total)), kept, all, played, len(outcomes), took.Seconds(), verdicts)
}

// oneLine returns an error's text on one line.
func oneLine(err error) string {
	return strings.Join(strings.FieldsFunc(cli.Reason(err), func(r rune) bool { return r == '\n' }), "; ")
}
