package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// runScenarios runs the selected scenarios, one after the other.
func (o *drillOptions) runScenarios(ctx context.Context, w io.Writer, nodes cli.NodeList) error {
	chosen, all, err := selectScenarios(o.names)
	if err != nil {
		return err
	}
	line := newTimeline(w, o.log)
	if len(nodes.URLs) > 0 {
		if chosen, err = o.prepare(ctx, line, nodes, chosen, all); err != nil {
			return err
		}
	}
	o.evidence.print(line, o.evidence.subject())
	dir, err := os.MkdirTemp("", "redlock-drill")
	if err != nil {
		return cli.Exitf(cli.ExitIncomplete, "%v", err)
	}
	defer func() { _ = os.RemoveAll(dir) }()

	began := time.Now()
	var outcomes []outcome
	for i, sc := range chosen {
		if ctx.Err() != nil {
			outcomes = append(outcomes, outcome{name: sc.name, text: sc.text, err: errInterrupted})
			break
		}
		if i > 0 {
			fmt.Fprintln(w)
		}
		line.text(bold, "%d of %d: %s: %s", i+1, len(chosen), sc.name, sc.text)
		line.start = time.Now()
		out := o.play(ctx, line, sc, nodes, filepath.Join(dir, sc.name+".jsonl"))
		outcomes = append(outcomes, out)
		if out.err != nil && out.skipped == "" {
			break
		}
	}
	for _, sc := range chosen[len(outcomes):] {
		outcomes = append(outcomes, outcome{name: sc.name, text: sc.text, skipped: "the scenario before it was not finished"})
	}
	return o.finish(line, outcomes, time.Since(began), ctx.Err() != nil)
}

// play runs one named scenario, with its own clients. Without --nodes it also starts its own nodes.
func (o *drillOptions) play(ctx context.Context, line *timeline, sc scenario, nodes cli.NodeList, path string) (out outcome) {
	out = outcome{name: sc.name, text: sc.text}
	began := time.Now()
	defer func() { out.took = time.Since(began) }()

	// 1. Reach the nodes, or start them.
	space := keyspace{Guard: o.ttl}
	if sc.failsOver() {
		if space.Failover = o.failover; len(nodes.URLs) == 0 {
			space.Failover = o.ttl / 3 // we demote the old master ourselves
		}
	}
	f, err := o.openNodes(ctx, nodes, space)
	if err != nil {
		out.err = err
		return out
	}
	defer f.Close()
	if out.skipped = o.skipReason(sc, f); out.skipped != "" {
		line.text(yellow, "%*s  skipped: %s", timeWidth, "", out.skipped)
		return out
	}
	out.nodes = addresses(f)

	// 2. Run the scenario.
	history, err := redlocktest.OpenHistory(path)
	if err != nil {
		out.err = err
		return out
	}
	defer func() { _ = history.Close() }()
	s := newScenarioRun(ctx, line, f, o.ttl, &o.pace, history, path)
	s.opts, s.keyspace.Failover = o.opts, space.Failover
	s.nodeTimeout = nodeTimeout(o.nodeTimeout)
	s.printIntro(sc)
	finished, err := s.run(sc)
	if finished {
		s.checkClean()
	}
	s.close()

	// 3. Check the history.
	out.history, out.err = redlocktest.ReadHistory(path)
	out.err = errors.Join(err, out.err)
	// Without a lock there is nothing to check.
	if out.history != nil && ctx.Err() == nil && out.history.Summary().Acquired > 0 {
		out.violation = s.checkHistory(out.history)
	}
	out.results, out.allVoted = s.results, s.allVoted
	if out.history != nil && (out.err != nil || !out.kept()) {
		s.reportBusyMachine(out.history)
	}
	s.printPromises()

	// 4. Leave the servers as the services need them.
	if sc.disturbsServers() && o.pace.recovering {
		out.err = cmp.Or(out.err, s.afterFault())
	}
	if ctx.Err() != nil && (out.err == nil || errors.Is(out.err, ctx.Err())) {
		out.err = errInterrupted
	}

	// 5. Say what has happened.
	out.account = s.account(out.history, out.nodes)
	line.facts(out.account.findings())
	if users, real := f.(*userNodes); real {
		o.evidence.addSurvivors(users.survived)
	}
	return out
}

// openNodes returns the user's nodes, or starts embedded ones if the list is empty. The caller
// closes them.
func (o *drillOptions) openNodes(ctx context.Context, list cli.NodeList, space keyspace) (nodeSet, error) {
	if len(list.URLs) == 0 {
		return startEmbedded()
	}
	return openUserNodes(ctx, list, space, o.commands, o.pace.allowOutage)
}

// run plays a scenario, and starts the nodes that it has left stopped. It returns whether the
// scenario came to its end. If a broken promise or an interrupt ended it early, that is no error.
func (s *scenarioRun) run(sc scenario) (finished bool, err error) {
	if sc.maxStopped != nil {
		s.maxStopped = sc.maxStopped(s.nodes.Len())
	}
	var startErr error
	func() {
		defer func() { startErr = s.startStopped() }() // also after a panic
		if sc.disturbsServers() {
			if err = s.beforeFault(); err == nil {
				err = s.watchServices()
			}
		}
		if err == nil {
			err = sc.run(s)
		}
	}()
	switch { // if both errors have the same cause, keep the longer one
	case err == nil || startErr == nil:
	case strings.Contains(startErr.Error(), err.Error()):
		err = nil
	case strings.Contains(err.Error(), startErr.Error()):
		startErr = nil
	}
	if errors.Is(err, errEnded) || s.ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return false, startErr
	}
	err = errors.Join(err, startErr)
	return err == nil && s.ctx.Err() == nil, err
}

// printIntro prints the settings, the expected duration and the columns' names.
func (s *scenarioRun) printIntro(sc scenario) {
	takes := sc.estimate(s.nodes.Len(), s.ttl, s.pace.pause()) + s.keyspace.Failover
	if sc.disturbsServers() {
		takes += s.pace.recoveryTime()
	}
	nodes := fmt.Sprintf("%d nodes, a quorum of %d", s.nodes.Len(), s.majority())
	if s.nodes.Len() == 1 {
		nodes = "one node"
	}
	s.timeline.text(dim, "%*s  %s; TTL %v; takes about %d s", timeWidth, "", nodes, s.ttl, int(takes.Seconds()))
	s.printSharing()
	s.timeline.header("seconds", "what", "what the lock says")
}

// printSharing says so if slots share a master, because the drill's faults of one node are then
// milder than real ones.
func (s *scenarioRun) printSharing() {
	if s.nodes.servers() < s.nodes.Len() {
		s.timeline.text(plain, "The %d slots are on only %d of the masters, so one real failure can take several votes.",
			s.nodes.Len(), s.nodes.servers())
	}
}

// reportBusyMachine says so if this machine was too busy for the drill.
func (s *scenarioRun) reportBusyMachine(h *redlocktest.History) {
	const usual = 20 * time.Millisecond // an idle machine is 1 or 2 ms late
	if late := h.Summary().MaxDelay; late > usual {
		s.timeline.event(time.Now(), red, "busy machine", "timers were up to %s late, so healthy nodes may have looked silent: use a quieter machine or a longer --ttl", ms(late))
	}
}
