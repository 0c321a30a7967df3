package drill

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// runTour runs the drill without a name: one scenario, between an introduction and a summary for
// newcomers.
func (o *drillOptions) runTour(ctx context.Context, w io.Writer, list cli.NodeList) error {
	line := newTimeline(w, o.log)
	nodes, err := o.openNodes(ctx, list, keyspace{Guard: o.ttl})
	if err != nil {
		return err
	}
	defer nodes.Close()
	if users, real := nodes.(*userNodes); real {
		if o.pace.services, err = o.surveyServices(ctx, line, list); err != nil {
			return err
		}
		o.evidence.setUserNodes(users.describe(ctx), &o.pace, nil)
	}
	s := newScenarioRun(ctx, line, nodes, o.ttl, &o.pace, redlocktest.NewHistory(), "")
	defer s.close()
	s.opts = o.opts
	sc := tourOn(nodes)

	s.printTourIntro()
	switch _, err := s.run(sc); {
	case ctx.Err() != nil:
		return cli.ExitWith(cli.ExitInterrupted, errInterrupted)
	case err != nil:
		return cli.Exitf(cli.ExitIncomplete, "the drill was not finished: %s", oneLine(err))
	}
	out := outcome{name: sc.name, text: sc.text, took: time.Since(line.start), results: s.results, nodes: addresses(nodes), history: s.history}
	out.account = s.account(s.history, out.nodes)
	s.printPromises()
	o.conclude(line)
	s.printTourSummary(out)
	if err := o.write([]outcome{out}); err != nil {
		return err
	}
	if !out.kept() {
		return &cli.ExitError{Code: cli.ExitFailed}
	}
	return nil
}

// printTourIntro prints the settings, the nodes and the columns' names.
func (s *scenarioRun) printTourIntro() {
	s.timeline.text(bold, "redlock drill: one lock on %d nodes, TTL %v; a quorum of %d", s.nodes.Len(), s.ttl, s.majority())
	for i, addr := range addresses(s.nodes) {
		s.timeline.text(dim, "  node %d = %s", i+1, addr)
	}
	s.printSharing()
	if s.nodes.unsupported(canStop) != "" {
		s.timeline.text(plain, "The drill does not stop these nodes, so it skips the steps in which nodes fail. Without --nodes")
		s.timeline.text(plain, "it starts its own nodes and shows all steps.")
	}
	fmt.Fprintln(s.timeline.w)
	s.timeline.header("seconds", "what", "what the lock says")
}

// printTourSummary prints all promises on one line.
func (s *scenarioRun) printTourSummary(out outcome) {
	total, style, kept, verdicts := "PASS", green, 0, ""
	for _, r := range out.results {
		v := passed
		if r.kept {
			kept++
		} else {
			v, total, style = broken, "FAIL", red
		}
		verdicts += " " + r.name + "=" + string(v)
	}
	s.timeline.text(style, "%s %d of %d promises kept in %.1f s:%s", total, kept, len(out.results), out.took.Seconds(), verdicts)
}
