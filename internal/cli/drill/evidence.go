package drill

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/report"
)

// evidence says what a verdict is about, and where it ends. The terminal, the page and the JSON all
// show it. No part of it has a password.
type evidence struct {
	Version    string        `json:"version"`
	Began      time.Time     `json:"began"`
	TTL        float64       `json:"ttl_seconds"`
	Embedded   bool          `json:"embedded"`
	Nodes      []drilledNode `json:"nodes,omitempty"`    // the user's
	Services   *servicesJSON `json:"services,omitempty"` // on the user's nodes
	Skipped    []skip        `json:"skipped,omitempty"`
	NotCovered []string      `json:"not_covered"`
	Warnings   []string      `json:"warnings,omitempty"`
}

// drilledNode is one of the user's nodes, as it was before the first fault.
type drilledNode struct {
	Name    string `json:"name"`
	Master  string `json:"master,omitempty"`  // its address, if a cluster or Sentinels name it
	Version string `json:"version,omitempty"` // of the server
	hasAOF  bool
}

// skip is the scenarios that were skipped for one reason.
type skip struct {
	Names  []string `json:"names"`
	Reason string   `json:"reason"`
}

type servicesJSON struct {
	Prefix string       `json:"prefix"`
	Kind   servicesKind `json:"kind"`
	Text   string       `json:"text"`
	// StandIn says who measures the impact of the scenarios, if anybody does.
	StandIn string `json:"stand_in,omitempty"`
}

// newEvidence returns the evidence of a drill on embedded nodes.
func newEvidence(ttl time.Duration) *evidence {
	limit := "your servers: only --nodes and --nodes-file name those"
	if os.Getenv(cli.EnvNodes) != "" {
		limit += ", and a drill ignores " + cli.EnvNodes
	}
	return &evidence{Version: cli.Version(), Began: time.Now().Truncate(time.Second), TTL: ttl.Seconds(), Embedded: true,
		NotCovered: []string{limit}}
}

// setUserNodes makes it the evidence of a drill that will play these scenarios on the user's nodes.
func (e *evidence) setUserNodes(nodes []drilledNode, p *pace, planned []scenario) {
	v := p.services
	e.Embedded, e.Nodes = false, nodes
	e.NotCovered = []string{"your services' code, settings and network: the drill has its own clients and keys"}
	e.Services = &servicesJSON{Prefix: v.prefix(), Kind: v.kind, Text: v.describe()}
	if v.kind == bestEffortServices {
		e.warn("the result does not hold for your services, because they use best effort and the drill does not: " +
			"any restart or failover, also one of this drill, can give their locks a second owner")
	}
	if slices.ContainsFunc(planned, scenario.disturbsServers) {
		e.addPace(p)
	}
	if slices.ContainsFunc(planned, scenario.failsOver) {
		e.addFailover(v)
	}
	forgetful := slices.DeleteFunc(slices.Clone(nodes), func(n drilledNode) bool { return n.hasAOF })
	if len(forgetful) >= majorityOf(len(nodes)) && slices.ContainsFunc(planned, func(sc scenario) bool { return sc.restartsMost }) {
		e.warn("most servers have no AOF, so their restarts can end the minimum hold of a job (--once, --min-hold), which may then run again")
	}
	e.Warnings = append(e.Warnings, v.warnings...)
}

// addFailover says what a failover of the last node covers, and what it costs.
func (e *evidence) addFailover(v *services) {
	e.NotCovered = append(e.NotCovered, "a replica that lags, or an old master that is cut off, unless --failover-cmd causes that")
	last := v.nodes.Len() - 1
	if last > 0 {
		e.NotCovered = append(e.NotCovered, fmt.Sprintf("a failover of another node than node %d", last+1))
	}
	if v.hasStoredSettings() && v.spareNodes() == 0 {
		e.warn("your services need every node, so a failover can stop their new locks for %v", v.restartDelay())
	}
	if v.kind == unknownServices && v.nodes.Targets[last].Slot.InCluster() {
		e.warn("the drill fails over a shard of the key prefix %q, and cannot confirm that your services lock there", v.prefix())
	}
}

// addPace says which services the drill protects from the faults of their servers.
func (e *evidence) addPace(p *pace) {
	switch v := p.services; {
	case v.kind == guardedServices:
		e.Services.Text += "; the drill waits for their votes before and after each fault"
		e.Services.StandIn = "a client of the drill stands in for your services, with their stored settings, also if none is running"
		e.NotCovered = append(e.NotCovered, "services with other key prefixes: they get only --settle, and idle ones need redlock ready afterwards",
			"your services' own calls and held locks: the stand-in only takes a test lock")
	case v.kind == bestEffortServices: // these need no vote
		e.warn("with best effort, the servers do not show which nodes your services use: if only some of these, a drill of a minority can stop their locks")
	case v.hasStoredSettings():
		e.warn("the drill cannot tell when your services have their votes back, and pauses for %v between two faults; "+
			"their restart delay is %v", p.pause(), v.restartDelay())
	default:
		e.warn("the drill cannot tell when your services have their votes back, and relies on --settle %v; "+
			"if they use best effort, the result does not hold for them", p.settle)
	}
}

// addSurvivors warns of nodes that --stop-cmd has made unreachable, but not ended.
func (e *evidence) addSurvivors(nodes []int) {
	for _, i := range nodes {
		e.warn("node %d came back as the same process, so --stop-cmd only paused or isolated it: the result does not cover a crash or a restart", i+1)
	}
}

// addAccount warns of what a scenario has done beyond its plan.
func (e *evidence) addAccount(name string, a account) {
	for _, f := range a.Faults {
		if f.Unplanned {
			e.warn("in %s, there was a fault outside the plan (%v): check whether your commands did that", name, f)
		}
		if f.Kind == unreachable && !f.Unplanned {
			e.warn("node %d did not answer at the end of %s: if your command has stopped its server, start it again", f.Nodes[0], name)
		}
		if f.masters != nil && f.OldFate == masterSilent {
			e.warn("the old master %s does not answer: unless it has been replaced, start it again", f.Old)
		}
	}
	if got := a.Services; got != nil && got.Locking == lockingStalled {
		e.warn("in %s, the stand-in for your services could take no new lock for %s", name, got.stallText())
	}
}

// addOutcomes adds the scenarios' accounts, and the scenarios that were skipped.
func (e *evidence) addOutcomes(outcomes []outcome) {
	for _, out := range outcomes {
		e.addAccount(out.name, out.account)
		if out.skipped == "" {
			continue
		}
		i := slices.IndexFunc(e.Skipped, func(s skip) bool { return s.Reason == out.skipped })
		if i < 0 {
			i, e.Skipped = len(e.Skipped), append(e.Skipped, skip{Reason: out.skipped})
		}
		e.Skipped[i].Names = append(e.Skipped[i].Names, out.name)
	}
}

// addFaults adds what has come of the faults of the user's servers. advice is what the user has to
// do now, or empty.
func (e *evidence) addFaults(p *pace, advice string) {
	if !e.Embedded && !p.disturbed {
		e.NotCovered = append(e.NotCovered, "restarts and failovers of your servers: the drill has caused none")
	}
	if p.noVotes != nil {
		e.warn("%v", p.noVotes)
	}
	if advice != "" {
		e.warn("%s", advice)
	}
}

// warn adds a warning, unless it is there.
func (e *evidence) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(e.Warnings, text) {
		e.Warnings = append(e.Warnings, text)
	}
}

// facts returns all but the skipped scenarios and the warnings, for people.
func (e *evidence) facts() []report.Fact {
	facts := append(e.subject(),
		report.Fact{Name: "began", Value: e.Began.Format("2006-01-02 15:04:05 MST (-07:00)")},
		report.Fact{Name: "version", Value: "redlock " + e.Version})
	for _, limit := range e.NotCovered {
		facts = append(facts, report.Fact{Name: "not covered", Value: limit})
	}
	return facts
}

// subject returns the facts about the nodes and their services.
func (e *evidence) subject() (facts []report.Fact) {
	if e.Embedded {
		return []report.Fact{{Name: "nodes", Value: "embedded in the drill"}}
	}
	for i, n := range e.Nodes {
		text := n.Name
		if n.Master != "" {
			text += ", on " + n.Master
		}
		if n.Version != "" {
			text += " (" + n.Version + ")"
		}
		facts = append(facts, report.Fact{Name: fmt.Sprintf("node %d", i+1), Value: text})
	}
	facts = append(facts, report.Fact{Name: "services", Value: e.Services.Text})
	if e.Services.StandIn != "" {
		facts = append(facts, report.Fact{Name: "stand-in", Value: e.Services.StandIn})
	}
	return facts
}

// print prints facts, the skipped scenarios and the warnings, and an empty line.
func (e *evidence) print(line *timeline, facts []report.Fact) {
	const nameWidth = len("not covered")
	row := func(style, name, text string) {
		for _, part := range cli.Wrap(text, timeWidth+whatWidth+textWidth-nameWidth) {
			line.text(style, "%-*s  %s", nameWidth, name, strings.TrimSpace(part))
			name = ""
		}
	}
	for _, f := range facts {
		row(plain, f.Name, f.Value)
	}
	for _, s := range e.Skipped {
		row(yellow, "SKIPPED", strings.Join(s.Names, ", ")+": "+s.Reason)
	}
	for _, text := range e.Warnings {
		row(red, "WARNING", text)
	}
	fmt.Fprintln(line.w)
}
