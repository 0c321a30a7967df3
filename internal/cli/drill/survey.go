package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/diagnosis"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/survey"
	"github.com/redlock/redlock/internal/target"
)

// surveyServices finds out who uses the list's key prefix, and what redlock doctor says of the
// nodes. It writes nothing. failover stands in for the services' failover time if none is stored.
func surveyServices(ctx context.Context, list cli.NodeList, failover, nodeTimeout time.Duration) (*services, error) {
	nodes, err := cli.NewNodes(list)
	if err != nil {
		return nil, err
	}
	defer nodes.Close()
	v := &services{nodes: nodes, nodeTimeout: nodeTimeout, silent: map[int]error{}}
	return v, v.survey(ctx, failover)
}

func (v *services) survey(ctx context.Context, failover time.Duration) error {
	// 1. Read what the services have stored.
	slots := target.Slots(v.nodes.Targets)
	rosters, failures := v.readRosters(ctx)
	unread := slices.IndexFunc(failures, func(err error) bool { return err != nil })
	bestEffort := manage.FindBestEffort(ctx, v.nodes.Clients, slots, v.prefix()) != nil
	var used bool
	switch v.agreed, used = manage.AgreedSettings(ctx, v.nodes.Clients, slots, v.prefix()); {
	case bestEffort:
		v.agreed = protocol.Agreement{}
	case !used:
		v.agreed = protocol.Agreement{Guard: cli.DefaultGuard, Failover: failover}
	case v.agreed.Legacy:
		v.agreed.Failover = failover
	}

	// 2. Check the nodes with these settings.
	pool, err := v.newPool()
	if err != nil {
		return err
	}
	defer pool.Close()
	health, err := pool.Check(ctx)
	if err != nil {
		return err
	}
	v.nodes.AdviseOnCoverage(ctx, health)
	for i, n := range health.Nodes {
		if diagnosis.IsSilent(n) {
			if diagnosis.BlamesSentinels(v.nodes.Targets[i], failures[i]) {
				n.Problem = failures[i].Error()
			}
			v.silent[i] = reason.Text(n.Problem)
		}
	}

	// 3. Decide whose nodes these are.
	forbidden := slices.ContainsFunc(health.Nodes, func(n *redlock.NodeHealth) bool { return survey.LacksPermissions(n.Problem) })
	withProblems := false // nodes without a vote are news only if the services have these settings
	switch v.kind = unknownServices; {
	case bestEffort:
		v.kind = bestEffortServices
	case forbidden:
		v.why = "an ACL does not let the drill's user lock there"
	case !used && unread >= 0:
		v.why = "it cannot be read: " + cli.NameFlags(cmp.Or(health.Nodes[unread].Problem, "a node has not answered"))
	case !used:
		v.why = "nothing shows that a service uses it (see --prefix)"
	case v.agreed.Legacy:
		v.why = "its data has the format " + protocol.LegacyFormat + " (see docs/upgrading.md)"
	case v.agreed.Nodes != v.nodes.Len():
		v.why = fmt.Sprintf("the number of their nodes is %d, and that of the drill's %d", v.agreed.Nodes, v.nodes.Len())
	default:
		withProblems = true
		if stranger := v.findStranger(health, rosters); stranger != nil {
			v.why = "nothing shows that " + stranger.Node + " is one of their nodes"
		} else {
			v.kind = guardedServices
		}
	}
	v.warnings = warningsOf(health, withProblems, (used || bestEffort) && !forbidden)
	return nil
}

// readRosters returns each node's roster, which is empty if it has none, and why it cannot be
// read, or nil.
func (v *services) readRosters(ctx context.Context) (rosters []roster.Roster, failures []error) {
	rosters = make([]roster.Roster, v.nodes.Len())
	failures = make([]error, v.nodes.Len())
	var all sync.WaitGroup
	for i, c := range v.nodes.Clients {
		all.Go(func() {
			stored, err := c.HMGet(ctx, v.nodes.Keys(i).State(), protocol.RosterField).Result()
			if failures[i] = err; len(stored) > 0 {
				text, _ := stored[0].(string)
				rosters[i], _ = roster.Parse(text, v.nodes.Len()) // a damaged one counts as none
			}
		})
	}
	all.Wait()
	return rosters, failures
}

// findStranger returns a node that may not be one of the services', although the drill has as many
// as they do; nil if there is none. An empty server at a wrong address looks like a restarted one,
// and a client would give it the seat of the right one. So a node must vote, or have a seat on
// every roster: under its name, or by a claim that it still stores.
func (v *services) findStranger(health *redlock.Health, rosters []roster.Roster) *redlock.NodeHealth {
	if len(v.nodes.List.URLs) == 1 { // an only node, or the slots of a cluster, have no roster
		return nil
	}
	stored := slices.DeleteFunc(slices.Clone(rosters), func(r roster.Roster) bool { return r.Seats == nil })
	for i, n := range health.Nodes {
		isNodes := func(r roster.Record) bool {
			return r.Name == roster.IDOf(n.Node) || r.Run != 0 && r == rosters[i].Own.Record
		}
		lacksNode := func(r roster.Roster) bool { return !slices.ContainsFunc(r.Seats, isNodes) }
		if n.Problem != "" && (len(stored) == 0 || slices.ContainsFunc(stored, lacksNode)) {
			return n
		}
	}
	return nil
}

// warningsOf returns doctor's advice on the servers. The flags add why nodes have no vote, and which
// permissions are missing for the prefix. What several nodes have in common is said once.
func warningsOf(health *redlock.Health, withProblems, withPermissions bool) (warnings []string) {
	var texts []string
	nodesOf := map[string][]string{}
	for _, n := range health.Nodes {
		said := slices.Clone(n.Advice)
		if withProblems && n.Problem != "" {
			said = append(said, "before the drill, it had no vote for your services: "+n.Problem)
		}
		for _, text := range said {
			if !withPermissions && survey.LacksPermissions(text) {
				continue
			}
			if nodesOf[text] == nil {
				texts = append(texts, text)
			}
			nodesOf[text] = append(nodesOf[text], n.Node)
		}
	}
	for _, text := range texts {
		warnings = append(warnings, strings.Join(nodesOf[text], ", ")+": "+cli.NameFlags(text))
	}
	return warnings
}
