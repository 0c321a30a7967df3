package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// readyDialTimeout applies unless a URL has a dial_timeout. On new servers no wait begins before
// every node has answered or timed out, and that has to fit into one probe.
const readyDialTimeout = 2 * time.Second

// searchInterval is the pause between two searches for the server of --node.
const searchInterval = 500 * time.Millisecond

const readyHelp = `Ready checks that all nodes vote, or the one that --node names. A new or
restarted node has no vote during the restart delay, which is --guard plus
--failover. To pace a rolling restart, run ready with --wait before and after
each restart. With --node it is a readiness probe. Never use it as a liveness
probe: each restart begins the restart delay again.

Unlike doctor, ready acts as a client: it starts a node's restart delay, and
gives the node its vote afterwards. So give it all nodes, and the settings of
your services. If your services have no restart guard, give --best-effort: a
--guard above 0 would shut them out.

A check need not last for the whole restart delay. The node records when the
delay began, and later checks count from there. If you have only one node, each
check counts from zero, so give a --wait above the restart delay, such as 1m.

In a cluster, --node names a slot or any server, which is ready when the slots
of its shard vote. Under Sentinels it names the master or a connected replica.

Exit codes: 0 if ready, 1 if not, 125 for wrong arguments, 130 if interrupted.`

// readyRun is one run of redlock ready.
type readyRun struct {
	operator
	node                 string
	wait                 time.Duration
	ttl, guard, failover time.Duration
	nodeTimeout          cli.NodeTimeout
	quorum               int
	evictionAllowed      bool
	given                func(flag string) bool
}

func newReady(s cli.Streams) *cobra.Command {
	r := &readyRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:        "ready [--node ADDR] [--wait DURATION]",
		SuggestFor: []string{"wait", "probe"},
		Short:      "Check that all nodes vote, or one of them",
		Long:       readyHelp,
		Example: `  redlock ready --wait 2m
  redlock ready --node 10.0.0.1:6379`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.Usagef("ready takes no arguments: name one node with --node, and write --nodes without blanks")
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(*cobra.Command, []string) error { return r.withNodes(r.run) },
	}
	f := cmd.Flags()
	r.given = f.Changed
	f.StringVar(&r.node, "node", "", "`ADDR` of the one node that must vote: host:port, a URL, an unambiguous host, or a slot's number (default: all nodes)")
	f.DurationVarP(&r.wait, "wait", "w", 0, "how long to keep checking, as 60 or 1m (default: check once)")
	r.register(cmd)
	f.DurationVar(&r.guard, "guard", cli.DefaultGuard, "your services' WithRestartGuard")
	f.DurationVar(&r.failover, "failover", cli.DefaultFailover, "your services' WithFailover")
	f.DurationVar(&r.ttl, "ttl", 0, "your services' WithTTL (default: as --guard)")
	r.nodeTimeout.Register(f)
	f.IntVar(&r.quorum, "quorum", 0, "your services' WithQuorum, as a number of nodes (default: a majority)")
	f.BoolVar(&r.evictionAllowed, "eviction-allowed", false, "your services have WithEvictionAllowed")
	_ = cmd.RegisterFlagCompletionFunc("node", r.completeNode) // the flag exists
	return cmd
}

func (r *readyRun) run(ctx context.Context) error {
	// 1. Check the arguments.
	if err := r.check(); err != nil {
		return err
	}
	// patience is for one check: to connect, as long again for the nodes that did, and a slow
	// answer.
	var patience time.Duration
	targets, err := r.nodes.TargetsWith(func(given time.Duration, _ bool) time.Duration {
		timeout := cmp.Or(max(0, given), readyDialTimeout)
		patience = max(patience, 2*timeout+time.Duration(r.nodeTimeout))
		return timeout
	})
	if err != nil {
		return err
	}
	pool, err := r.nodes.NewPool(targets, r.options()...)
	if err != nil {
		return err
	}
	defer pool.Close()

	// 2. Ask.
	r.Log.Detach()
	wanted, err := r.wanted(ctx)
	if err == nil && len(wanted) > 0 {
		if err = r.await(ctx, pool, wanted, patience); err != nil {
			err = cli.Exitf(cli.ExitFailed, "%s%s", cli.Explain(err), singleNodeAdvice(pool.Stats().Nodes, r.guard+r.failover))
		}
	}
	switch {
	case ctx.Err() != nil:
		return errInterrupted
	case err != nil:
		return err
	case len(wanted) == 0:
		fmt.Fprintln(r.Out, "the server answers, and its shard has no slot that votes")
	case len(wanted) == 1 || r.given("node"):
		for _, i := range wanted {
			fmt.Fprintf(r.Out, "node %s votes\n", r.nodes.Addr(i))
		}
	default:
		fmt.Fprintf(r.Out, "all %d nodes vote\n", len(wanted))
	}
	return nil
}

// wanted returns the nodes that must vote. A server of a group may still be starting, so it is
// looked for until --wait is over. That time is taken from r.wait.
func (r *readyRun) wanted(ctx context.Context) (nodes []int, err error) {
	if !r.given("node") {
		for i := range r.nodes.Len() {
			nodes = append(nodes, i)
		}
		return nodes, nil
	}
	if i, err := r.nodes.Find(r.node); i >= 0 {
		return []int{i}, err
	}
	end := time.Now().Add(r.wait)
	for {
		nodes, err = nodesOfServer(ctx, r.nodes, r.node)
		r.wait = max(0, time.Until(end))
		if isUsage := errors.As(err, new(*cli.ExitError)); err == nil || isUsage {
			return nodes, err
		}
		if r.wait == 0 || ctx.Err() != nil {
			return nil, cli.Exitf(cli.ExitFailed, "not ready: %s", r.nodes.Redact(cli.Explain(err)))
		}
		select {
		case <-time.After(min(r.wait, searchInterval)):
		case <-ctx.Done():
		}
	}
}

func (r *readyRun) check() error {
	switch n := r.nodes.Len(); {
	case r.wait < 0:
		return cli.Usagef("--wait %v is negative: leave it out to check once", r.wait)
	case r.guard < 0 || r.failover < 0 || r.ttl < 0:
		return cli.Usagef("--guard, --failover and --ttl must not be negative")
	case r.given("quorum") && (r.quorum <= n/2 || r.quorum > n):
		return cli.Usagef("--quorum %d is impossible with %d nodes: give that of your services, or leave it out for a majority", r.quorum, n)
	case voters.ModeOf(r.guard) == voters.Guarded && r.ttl > r.guard:
		return cli.Usagef("--ttl %v is longer than the restart guard of %v: give both as your services have them, or leave --ttl out", r.ttl, r.guard)
	case n == 1 && r.given("nodes") && cli.IsOneOfEnvNodes(r.nodes.Addr(0)):
		// An empty server would become a keyspace of its own.
		return cli.Usagef("--nodes has only one of the nodes in %s: give --node to check that node, or unset the variable if its "+
			"services use no other", cli.EnvNodes)
	}
	return nil
}

func (r *readyRun) options() []redlock.Option {
	opts := []redlock.Option{redlock.WithLogger(nil), cli.GuardOption(r.guard, r.given("guard")),
		redlock.WithFailover(r.failover), redlock.WithTTL(cmp.Or(r.ttl, r.guard, cli.DefaultTTL))}
	if r.given("quorum") {
		opts = append(opts, redlock.WithQuorum(redlock.AtLeast(r.quorum)))
	}
	if r.evictionAllowed {
		opts = append(opts, redlock.WithEvictionAllowed())
	}
	return append(opts, r.nodeTimeout.Options()...)
}

// await returns nil once the wanted nodes vote. However short --wait is, the pool has patience to
// do its part for them: otherwise repeated probes would never get further.
func (r *readyRun) await(ctx context.Context, pool *redlock.Pool, wanted []int, patience time.Duration) error {
	r.Log.BeginWait(cli.Wait{For: "votes", Limit: r.wait, Detail: func() string {
		var nodes []redlock.NodeStats
		for i, n := range pool.Stats().Nodes {
			if slices.Contains(wanted, i) {
				nodes = append(nodes, n)
			}
		}
		return cmp.Or(cli.DescribeVotes(nodes), "no lock is granted yet")
	}})
	defer r.Log.EndWait()
	ctx, cancel := context.WithTimeout(ctx, max(r.wait, patience))
	defer cancel()
	began, explained := time.Now(), false
	return hook.Library.Probe(ctx, pool, wanted, func(why error, settled bool) bool {
		if settled && time.Since(began) >= r.wait {
			return false
		}
		if !explained && r.Log.OnTerminal() && (settled || time.Since(began) > patience) {
			explained = true
			r.Log.Printf("%s", cli.Explain(why))
		}
		return true
	})
}

// singleNodeAdvice says what to do if the only node waits, because the next probe will count from
// the start.
func singleNodeAdvice(nodes []redlock.NodeStats, wait time.Duration) string {
	if len(nodes) > 1 || nodes[0].VotesIn == 0 {
		return ""
	}
	return fmt.Sprintf("; with a single node, one check has to last for the whole restart delay: give --wait %v", cli.WholeSeconds(wait+wait/3))
}

// completeNode offers the listed addresses to the shell.
func (r *readyRun) completeNode(cmd *cobra.Command, _ []string, _ string) (addrs []string, _ cobra.ShellCompDirective) {
	// For a completion cobra parses the flags twice, which would list each node twice.
	list := cmd.Flag("nodes").Value.(pflag.SliceValue)
	_ = list.Replace(slices.Compact(slices.Sorted(slices.Values(list.GetSlice())))) // it takes any strings

	_ = r.withNodes(func(context.Context) error { // without a list there is nothing to offer
		for i, t := range r.nodes.Targets {
			if t.Slot.InCluster() {
				addrs = append(addrs, strconv.Itoa(t.Slot.Number))
			} else {
				addrs = append(addrs, r.nodes.Addr(i))
			}
		}
		return nil
	})
	return addrs, cobra.ShellCompDirectiveNoFileComp
}
