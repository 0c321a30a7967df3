package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// outcome is the result of one scenario, or of the tour.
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

func scenarioNames() []string {
	var names []string
	for _, sc := range scenarios {
		names = append(names, sc.name)
	}
	return names
}

func listScenarios(w io.Writer) error {
	for _, sc := range scenarios {
		fmt.Fprintf(w, "%-16s %s\n", sc.name, sc.text)
	}
	return nil
}

// selectScenarios returns the scenarios with these names, in this order. The name "all" means all of them.
func selectScenarios(names []string) (chosen []scenario, all bool, err error) {
	if slices.Contains(names, "all") {
		return scenarios, true, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(scenarios, func(sc scenario) bool { return sc.name == name })
		if i < 0 {
			return nil, false, cli.Usagef("there is no scenario %q: choose all, or some of %s", name, strings.Join(scenarioNames(), ", "))
		}
		chosen = append(chosen, scenarios[i])
	}
	return chosen, false, nil
}

// skipReason returns why the scenario cannot run on these nodes; "" if it can.
func (sc scenario) skipReason(f nodeSet) string {
	if sc.pausesProcess && !canPause {
		return "this system cannot stop a process and let it go on"
	}
	if f.Len() < 3 && !(sc.singleNode && f.Len() == 1) {
		return "it needs three nodes at least"
	}
	for _, p := range sc.needs {
		if why := f.unsupported(p); why != "" {
			return why
		}
	}
	return ""
}

// runScenarios runs the selected scenarios, one after the other.
func (o *drillOptions) runScenarios(ctx context.Context, w io.Writer, nodes cli.NodeList) error {
	chosen, all, err := selectScenarios(o.names)
	if err != nil {
		return err
	}
	if len(nodes.URLs) > 0 {
		probe, err := openUserNodes(nodes, o.commands, o.allowOutage)
		if err != nil {
			return err
		}
		defer probe.Close()
		if err := checkPossible(chosen, probe, all); err != nil {
			return err
		}
	} else if !o.settleGiven {
		o.settle = 0 // nobody else uses these nodes
	}
	dir, err := os.MkdirTemp("", "redlock-drill")
	if err != nil {
		return cli.Exitf(cli.ExitIncomplete, "%v", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()

	line, began := newTimeline(w), time.Now()
	var outcomes []outcome
	for i, sc := range chosen {
		if ctx.Err() != nil {
			break
		}
		if i > 0 {
			fmt.Fprintln(w)
		}
		line.text(bold, "%d of %d: %s: %s", i+1, len(chosen), sc.name, sc.text)
		line.start = time.Now()
		out := o.play(ctx, line, sc, nodes, filepath.Join(dir, sc.name+".jsonl"), i > 0)
		outcomes = append(outcomes, out)
		if out.err != nil && out.skipped == "" {
			break
		}
	}
	for _, sc := range chosen[len(outcomes):] {
		outcomes = append(outcomes, outcome{name: sc.name, text: sc.text, skipped: "the scenario before it was not finished"})
	}
	return o.finish(ctx, line, outcomes, time.Since(began))
}

// checkPossible returns an error if a scenario that the user named cannot run, because a pipeline must not take that for a success. With
// "all", one possible scenario is enough.
func checkPossible(chosen []scenario, f nodeSet, all bool) error {
	possible := false
	for _, sc := range chosen {
		why := sc.skipReason(f)
		possible = possible || why == ""
		if why != "" && !all {
			return cli.Usagef("%s: %s", sc.name, why)
		}
	}
	if !possible {
		return cli.Usagef("no scenario can run on these nodes: %s", chosen[0].skipReason(f))
	}
	return nil
}

// play runs one scenario, with its own clients. Without --nodes it also starts its own nodes.
func (o *drillOptions) play(ctx context.Context, line *timeline, sc scenario, nodes cli.NodeList, path string, again bool) (out outcome) {
	out = outcome{name: sc.name, text: sc.text}
	began := time.Now()
	defer func() { out.took = time.Since(began) }()

	// 1. Reach the nodes, or start them.
	var f nodeSet
	if len(nodes.URLs) > 0 {
		f, out.err = openUserNodes(nodes, o.commands, o.allowOutage)
	} else {
		f, out.err = startEmbedded()
	}
	if out.err != nil {
		return out
	}
	defer f.Close()
	if out.skipped = sc.skipReason(f); out.skipped != "" {
		line.text(plain, "%*s  skipped: %s", timeWidth, "", out.skipped)
		return out
	}
	for i := range f.Len() {
		out.nodes = append(out.nodes, f.Addr(i))
	}

	// 2. Run the scenario.
	history, err := redlocktest.OpenHistory(path)
	if err != nil {
		out.err = err
		return out
	}
	defer func() { _ = history.Close() }()
	s := newScenarioRun(ctx, line, f, o.ttl, o.settle, history, path)
	s.opts = o.opts
	if o.nodeTimeout != 0 {
		s.nodeTimeout = o.nodeTimeout
	}
	if sc.maxStopped != nil {
		s.maxStopped = sc.maxStopped(f.Len())
	}
	if slices.Contains(sc.needs, canFailOver) {
		if s.keyspace.Failover = o.failover; len(nodes.URLs) == 0 {
			s.keyspace.Failover = o.ttl / 3 // we demote the old master ourselves
		}
	}
	s.printIntro(sc)
	if again && s.maxStopped > 0 && s.settle > 0 {
		line.row(time.Now(), dim, "wait", "for "+s.settle.String()+" (--settle), so that all nodes have their votes for other locks, too")
		s.showFor(s.settle)
	}
	err = sc.run(s)
	startErr := s.startStopped()
	switch { // if both errors have the same cause, keep the longer one
	case err == nil || startErr == nil:
	case strings.Contains(startErr.Error(), err.Error()):
		err = nil
	case strings.Contains(err.Error(), startErr.Error()):
		startErr = nil
	}
	if err == nil && startErr == nil && ctx.Err() == nil {
		s.checkClean()
	}
	s.close()

	// 3. Check the history.
	out.history, out.err = redlocktest.ReadHistory(path)
	if !errors.Is(err, errEnded) {
		out.err = errors.Join(err, startErr, out.err)
	} else {
		out.err = errors.Join(startErr, out.err)
	}
	if ctx.Err() != nil {
		out.err = errors.Join(out.err, ctx.Err())
	}
	if out.history != nil && ctx.Err() == nil && out.history.Summary().Acquired > 0 { // without a lock there is nothing to check
		out.violation = s.checkHistory(out.history)
	}
	out.results = s.results
	if out.history != nil && (out.err != nil || !out.kept()) {
		s.reportBusyMachine(out.history)
	}
	fmt.Fprintln(line.w)
	s.printPromises()
	return out
}

// printIntro prints the settings, the expected duration and the columns' names.
func (s *scenarioRun) printIntro(sc scenario) {
	about := ""
	if t := sc.estimate(s.nodes.Len(), s.ttl, s.settle) + s.keyspace.Failover; t > 0 {
		about = fmt.Sprintf("; takes about %d s", int(t.Seconds()))
	}
	s.timeline.text(dim, "%*s  %d nodes, %d of them decide; TTL %v%s", timeWidth, "", s.nodes.Len(), s.majority(), s.ttl, about)
	s.timeline.header("seconds", "what", "what the lock says")
}

// checkHistory checks what all clients have recorded.
func (s *scenarioRun) checkHistory(h *redlocktest.History) error {
	var all []error
	check := func(name, text string, err error) {
		all = append(all, err)
		if err != nil {
			s.timeline.event(time.Now(), red, name, "%s", s.names.Replace(err.Error()))
		}
		s.promise(name, text, err == nil)
	}
	check("exclusive", "two clients never had the lock at the same time", h.CheckExclusive())
	check("fences", "each new owner had a higher fence", h.CheckFences())
	slack := max(driftAllowance(s.ttl), h.Summary().MaxDelay) // a machine that is late with timers is late with reports
	check("honest", "each loss was reported before another client could have the lock, and had a cause", h.CheckHonest(slack))
	if h.Summary().Wrote > 0 {
		check("store", "the store lost no write", h.CheckStore())
	}
	return errors.Join(all...)
}

// reportBusyMachine says so if this machine was too busy for the drill.
func (s *scenarioRun) reportBusyMachine(h *redlocktest.History) {
	const usual = 20 * time.Millisecond // an idle machine is 1 or 2 ms late
	if late := h.Summary().MaxDelay; late > usual {
		s.timeline.event(time.Now(), red, "busy machine", "timers were up to %s late, so healthy nodes may have looked silent: use a quieter machine or a longer --ttl", ms(late))
	}
}

// oneLine returns an error's text on one line.
func oneLine(err error) string {
	return strings.Join(strings.FieldsFunc(cli.Reason(err), func(r rune) bool { return r == '\n' }), "; ")
}

// finish prints the last line, writes the files, and returns the error with the exit code.
func (o *drillOptions) finish(ctx context.Context, line *timeline, outcomes []outcome, took time.Duration) error {
	kept, all, played, verdicts := 0, 0, 0, ""
	var failed error
	broken := false
	for _, out := range outcomes {
		mark := "pass"
		switch {
		case out.skipped != "":
			mark = "skipped"
		case !out.kept():
			mark, broken = "FAIL", true
		case out.err != nil:
			mark = "INCOMPLETE"
		}
		if out.skipped == "" {
			played++
		}
		if out.err != nil && failed == nil {
			failed = fmt.Errorf("%s: %w", out.name, out.err)
		}
		verdicts += " " + out.name + "=" + mark
		for _, r := range out.results {
			all++
			if r.kept {
				kept++
			}
		}
	}
	interrupted := ctx.Err() != nil
	verdict, style := "PASS", green
	switch {
	case broken:
		verdict, style = "FAIL", red
	case failed != nil, interrupted:
		verdict, style = "INCOMPLETE", red
	}
	fmt.Fprintln(line.w)
	line.text(style, "%s %d of %d promises kept, %d of %d scenarios run, in %.1f s:%s", verdict, kept, all, played, len(outcomes), took.Seconds(), verdicts)
	if err := o.write(outcomes); err != nil {
		return err
	}
	switch {
	case interrupted:
		text := "the drill was interrupted; it has started all nodes that it stopped"
		if len(o.commands.start) == 0 {
			text = "the drill was interrupted"
		}
		if failed != nil && !errors.Is(failed, context.Canceled) {
			text = "the drill was interrupted; " + oneLine(failed)
		}
		return cli.Exitf(cli.ExitInterrupted, "%s", text)
	case broken && failed != nil:
		return cli.Exitf(cli.ExitFailed, "a promise was broken, and the drill was not finished: %s", oneLine(failed))
	case broken:
		return &cli.ExitError{Code: cli.ExitFailed}
	case failed != nil:
		return cli.Exitf(cli.ExitIncomplete, "the drill was not finished: %s", oneLine(failed))
	}
	return nil
}

// runTour runs the drill without a name.
func (o *drillOptions) runTour(ctx context.Context, w io.Writer, nodes cli.NodeList) error {
	line := newTimeline(w)
	d, err := newTour(ctx, line, nodes, o.ttl)
	if err != nil {
		return err
	}
	defer d.close()
	d.printIntro()
	d.play()
	if ctx.Err() != nil {
		return cli.Exitf(cli.ExitInterrupted, "the drill was interrupted")
	}
	out := outcome{name: "drill", text: "one lock while nodes fail and come back", took: time.Since(line.start), results: d.results, history: d.history}
	for _, n := range d.holder.Stats().Nodes {
		out.nodes = append(out.nodes, n.Node)
	}
	fmt.Fprintln(w)
	all, kept := d.printPromises()
	fmt.Fprintln(w)
	verdict, style := "PASS", green
	if !out.kept() {
		verdict, style = "FAIL", red
	}
	line.text(style, "%s %d of %d promises kept in %.1f s:%s", verdict, kept, len(out.results), out.took.Seconds(), all)
	if err := o.write([]outcome{out}); err != nil {
		return err
	}
	if !out.kept() {
		return &cli.ExitError{Code: cli.ExitFailed}
	}
	return nil
}
