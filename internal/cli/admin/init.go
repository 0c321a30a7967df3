package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/diagnosis"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/target"
	"github.com/spf13/cobra"
)

// initTimeout is how long all nodes together may take. A search for locks in a large data set takes
// a while.
const initTimeout = time.Minute

// initRun is one run of redlock init.
type initRun struct {
	operator
	yes bool
}

func newInit(s cli.Streams) *cobra.Command {
	r := &initRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Let new nodes grant locks at once",
		Long: `Init lets new nodes grant locks at once. Without it, they grant none during the
restart delay (45s by default), because nobody can tell a new node from one that
has lost its data. Give init all nodes. To let the restart delay pass instead,
run redlock ready --wait 1m.

Use init only if nobody can hold a lock there: the nodes are new and replace no
lost servers, or all their clients are stopped. It refuses a new node that has a
key under --prefix, and a prefix that best-effort clients have used.

Repeating init on initialised nodes changes nothing, but servers that have all
lost their data look new.

Exit codes: 0 if it is done or was done before, 2 if not, 125 for wrong
arguments, 130 if it was interrupted.`,
		Example: `  redlock init --nodes 10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379`,
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return r.withNodes(r.run) },
	}
	r.register(cmd)
	cmd.DisableFlagsInUseLine = false
	cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask")
	return cmd
}

func (r *initRun) run(ctx context.Context) error {
	if r.bestEffort {
		fmt.Fprintln(r.Out, "best effort needs no init: nothing was changed")
		return nil
	}

	// 1. Ask whether no lock is held. Only the user knows.
	if !r.yes {
		question := fmt.Sprintf("Init is safe only if nobody holds a lock on these %d nodes (keys that begin with %q), "+
			"or on servers that they replace. Is that so?", r.nodes.Len(), r.prefix)
		if err := r.confirm(ctx, question, "give --yes only if no client has used these nodes or servers that they replace, or all are stopped"); err != nil {
			return err
		}
	}

	// 2. Mark all nodes, or none if one of them refuses.
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	r.Log.BeginWait(cli.Wait{For: "the nodes to be searched for locks", Limit: initTimeout})
	err := manage.InitSlots(ctx, r.nodes.Clients, target.Slots(r.nodes.Targets), r.prefix)
	var used *manage.UsedError
	if err != nil && !errors.As(err, &used) {
		waited := r.nodes.Clients[0].Options().ReadTimeout // the same for all
		err = diagnosis.Keyspace{Nodes: r.nodes.Targets, Prefix: r.prefix, ReadTimeout: waited}.ExplainInit(ctx, err)
		return cli.Exitf(cli.ExitIncomplete, "%s", r.nodes.Redact(cli.Reason(err)))
	}

	// 3. Say what has become of each.
	r.wrapped(r.keyspace())
	first, problems := "the first client connects", make([]string, r.nodes.Len())
	if use := r.findBestEffort(ctx); use != nil { // init was repeated, and has changed nothing
		r.warnOfBestEffort(use)
		first = "a client connects with --guard or WithRestartGuard"
	} else if used == nil {
		problems = diagnosis.Keyspace{Nodes: r.nodes.ForPools, Prefix: r.prefix}.Problems(ctx)
	}
	for i := range r.nodes.Len() {
		state := "grants locks as soon as " + first
		switch {
		case problems[i] != "":
			state = "initialised, but " + cli.NameFlags(problems[i])
		case used != nil && used.Waits[i]:
			state = "not changed: it restarted or may have lost locks, so it has no vote during the restart delay; redlock ready --wait 2m returns when it votes, if given your services' settings"
		case used != nil:
			state = "not changed: it is initialised already"
		}
		r.wrapped(fmt.Sprintf("node %d (%s): %s", i+1, r.nodes.Addr(i), state))
	}
	return nil
}
