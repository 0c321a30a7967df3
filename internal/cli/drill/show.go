package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/redlocktest"
)

// How a scenario prints events and promises.

// shortNames returns a replacer from addresses to "node 1" and so on.
func shortNames(addresses []string) *strings.Replacer {
	// Sort by length, because an address may be the beginning of another.
	var all []string
	for _, address := range slices.SortedFunc(slices.Values(addresses), func(a, b string) int { return len(b) - len(a) }) {
		name := fmt.Sprintf("node %d", slices.Index(addresses, address)+1)
		all = append(all, "node "+address, name, address, name)
	}
	return strings.NewReplacer(all...)
}

// show prints one event.
func (s *scenarioRun) show(ev redlock.Event) {
	say := func(style, what, format string, args ...any) { s.timeline.event(ev.Time, style, what, format, args...) }
	on := fmt.Sprintf("on %d of %d nodes, margin %d", ev.Granted, ev.Nodes, ev.Margin)
	switch ev.Name {
	case "renewed":
		s.failures = 0
		say(plain, "renewed", "%s, valid for %s", on, ms(ev.Validity))
	case "renewal_failed":
		s.failures++
		if s.failures > 1 {
			say(red, "renewal failed", "again; valid for another %s", ms(ev.Validity))
			return
		}
		say(red, "renewal failed", "valid for another %s; %s", ms(ev.Validity), s.explain(ev.Err))
	case "degraded":
		say(red, "degraded", "%s: %s", on, marginText(ev.Margin))
	case "restored":
		say(green, "restored", "%s: %s", on, marginText(ev.Margin))
	case "lost":
		say(red, "LOST", "held for %s; its owner must stop working", ms(ev.Hold))
	case "node_lost":
		say(red, s.names.Replace(ev.Node)+" lost", "%s", s.names.Replace(cli.Reason(ev.Err)))
	case "node_back":
		say(green, s.names.Replace(ev.Node)+" back", "it answers again")
	case "vote_lost":
		say(red, s.names.Replace(ev.Node)+" has no vote", "%s", s.names.Replace(cli.Reason(ev.Err)))
	case "vote_back":
		say(green, s.names.Replace(ev.Node)+" votes", "it has its vote again")
	case "clock_stepped":
		say(red, s.names.Replace(ev.Node)+" clock", "%s", s.names.Replace(cli.Reason(ev.Err)))
	case "warning":
		if !isAboutTheDrill(ev.Err) {
			say(red, "warning", "%s", cli.Reason(ev.Err))
		}
	}
}

// isAboutTheDrill returns whether a warning is due to the drill's own settings: it has a failover
// time only where it fails over, and the least ACL rule has no channels for its prefix. The user's
// locks are not concerned.
func isAboutTheDrill(warning error) bool {
	return errors.Is(warning, reason.UnexpectedReplicas) || errors.Is(warning, reason.NoWakeUps)
}

// unlock releases a lock, prints the result, and returns whether it worked.
func (s *scenarioRun) unlock(l *redlocktest.RecordedLock) bool {
	if err := l.Unlock(s.ctx); err != nil {
		s.timeline.event(time.Now(), red, "not unlocked", "%s", s.explain(err))
		return false
	}
	s.timeline.event(time.Now(), green, "unlocked", "a majority of the nodes has released it")
	return true
}

// showDeadline prints how late a loss was reported, and returns the time that was left until
// another client could own the lock.
func (s *scenarioRun) showDeadline(deadline time.Time, late time.Duration) (spare time.Duration) {
	spare = driftAllowance(s.ttl) - late
	s.timeline.event(time.Now(), plain, "deadline", "was at %.3f; reported %.1f ms later, %.1f ms before another client could own the lock",
		deadline.Sub(s.timeline.start).Seconds(), milliseconds(late), milliseconds(spare))
	return spare
}

// marginText explains a margin.
func marginText(margin int) string {
	switch margin {
	case 0:
		return "no node may forget it"
	case 1:
		return "one node may forget it without harm"
	}
	return fmt.Sprintf("%d nodes may forget it without harm", margin)
}

// explain returns why a round failed, with each node's reason on its own line. It leaves out the
// resource, which the drill has printed before.
func (s *scenarioRun) explain(err error) string { return s.describe(err, ":\n  ", "\n  ") }

// describe is explain with other separators before the first node's reason, and between two.
func (s *scenarioRun) describe(err error, before, between string) string {
	text, nodes := hook.Library.Describe(err)
	if len(nodes) > 0 {
		text += before + strings.Join(nodes, between)
	}
	return s.names.Replace(cli.Reason(errors.New(text)))
}

// ms returns a duration in whole milliseconds.
func ms(d time.Duration) string { return fmt.Sprintf("%d ms", d.Milliseconds()) }

// printPromises prints each promise, after an empty line.
func (s *scenarioRun) printPromises() {
	fmt.Fprintln(s.timeline.w)
	for _, r := range s.results {
		mark, style := "ok", green
		if !r.kept {
			mark, style = "FAILED", red
		}
		for i, text := range cli.Wrap(r.name+": "+r.text, whatWidth+2+textWidth) {
			if i > 0 {
				mark = ""
			}
			fmt.Fprintf(s.timeline.w, "%s  %s\n", s.timeline.paint(style, fmt.Sprintf("%*s", timeWidth, mark)), text)
		}
	}
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
