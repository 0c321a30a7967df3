package drill

import (
	"context"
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

// finish prints the last line, writes the files, and returns the error with the exit code.
func (o *drillOptions) finish(ctx context.Context, line *timeline, outcomes []outcome, took time.Duration) error {
	kept, all, verdicts, count := 0, 0, "", map[verdict]int{}
	var failed error
	for _, out := range outcomes {
		count[out.verdict()]++
		if out.err != nil && failed == nil {
			failed = fmt.Errorf("%s: %w", out.name, out.err)
		}
		verdicts += " " + out.name + "=" + string(out.verdict())
		for _, r := range out.results {
			all++
			if r.kept {
				kept++
			}
		}
	}
	interrupted := ctx.Err() != nil
	total, style := "PASS", green
	switch {
	case count[broken] > 0:
		total, style = "FAIL", red
	case failed != nil, interrupted:
		total, style = "INCOMPLETE", red
	}
	fmt.Fprintln(line.w)
	line.text(style, "%s %d of %d promises kept, %d of %d scenarios run, in %.1f s:%s",
		total, kept, all, len(outcomes)-count[skipped], len(outcomes), took.Seconds(), verdicts)
	if err := o.write(outcomes); err != nil {
		return err
	}
	switch {
	case interrupted && failed != nil && !errors.Is(failed, context.Canceled):
		return cli.Exitf(cli.ExitInterrupted, "the drill was interrupted; %s", oneLine(failed))
	case interrupted && o.commands.start != "":
		return cli.Exitf(cli.ExitInterrupted, "the drill was interrupted; it has started all nodes that it stopped")
	case interrupted:
		return cli.Exitf(cli.ExitInterrupted, "the drill was interrupted")
	case count[broken] > 0 && failed != nil:
		return cli.Exitf(cli.ExitFailed, "a promise was broken, and the drill was not finished: %s", oneLine(failed))
	case count[broken] > 0:
		return &cli.ExitError{Code: cli.ExitFailed}
	case failed != nil:
		return cli.Exitf(cli.ExitIncomplete, "the drill was not finished: %s", oneLine(failed))
	}
	return nil
}

// oneLine returns an error's text on one line.
func oneLine(err error) string {
	return strings.Join(strings.FieldsFunc(cli.Reason(err), func(r rune) bool { return r == '\n' }), "; ")
}
