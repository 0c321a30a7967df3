package drill

import (
	"cmp"
	"context"

	"github.com/redlock/redlock/internal/cli"
)

// What a drill finds out about the user's nodes before its first fault.

// prepare checks that the scenarios can run on the user's nodes, and surveys these. It returns
// the scenarios with their substitutes.
func (o *drillOptions) prepare(ctx context.Context, line *timeline, list cli.NodeList, chosen []scenario, all bool) ([]scenario, error) {
	probe, err := openUserNodes(ctx, list, keyspace{Guard: o.ttl}, o.commands, o.pace.allowOutage)
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	chosen = withSubstitutes(chosen, probe.Len())
	if _, err := o.possible(chosen, probe, all); err != nil { // wrong arguments wait for no node
		return nil, err
	}
	if o.pace.services, err = o.surveyServices(ctx, line, list); err != nil {
		return nil, err
	}
	planned, err := o.possible(chosen, probe, all)
	if err == nil {
		o.evidence.setUserNodes(probe.describe(ctx), &o.pace, planned)
	}
	return chosen, err
}

// possible returns the scenarios that can run. It returns an error if one that the user has named
// cannot, because a pipeline must not take that for a success. With "all", one is enough. A
// substitute counts for its scenario.
func (o *drillOptions) possible(chosen []scenario, f *userNodes, all bool) (can []scenario, _ error) {
	for _, sc := range chosen {
		switch why := o.skipReason(sc, f); {
		case why != "" && !all && !sc.needsSubstitute(f.Len()):
			return nil, cli.Usagef("%s: %s", cmp.Or(sc.substituteFor, sc.name), why)
		case why != "":
		case sc.disturbsServers() && !hasShell():
			return nil, cli.Usagef("%s: the drill runs your commands with sh, which is not in PATH: "+
				"add it, or on Windows use Git Bash", sc.name)
		default:
			can = append(can, sc)
		}
	}
	if can == nil {
		return nil, cli.Usagef("no scenario can run on these nodes: %s", o.skipReason(chosen[0], f))
	}
	return can, nil
}

// skipReason returns why a scenario cannot run on these nodes and beside their services; "" if it
// can.
func (o *drillOptions) skipReason(sc scenario, f nodeSet) string {
	return cmp.Or(sc.skipReason(f), o.pace.refusal(sc))
}

// surveyServices finds out who else uses the user's nodes.
func (o *drillOptions) surveyServices(ctx context.Context, line *timeline, list cli.NodeList) (*services, error) {
	defer line.await("the nodes to answer", 0)()
	v, err := surveyServices(ctx, list, o.failover, o.nodeTimeout)
	if ctx.Err() != nil {
		return nil, cli.ExitWith(cli.ExitInterrupted, errInterrupted)
	}
	return v, err
}
