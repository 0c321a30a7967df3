package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/survey"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
)

// doctorRun is one run of redlock doctor.
type doctorRun struct {
	operator
	guard, failover time.Duration
	guardGiven      bool
	failoverGiven   bool
	quorum          int // 0: as the nodes say
	evictionAllowed bool
}

func newDoctor(s cli.Streams) *cobra.Command {
	r := &doctorRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check whether each node votes, and say what to do if not",
		Long: `Doctor checks the nodes before you trust them, or when locks fail. It says
whether each node votes and, if not, why and what to do. It tries the lock
script, checks replication, and lists all ACL permissions that the user in the
nodes' URLs lacks.

A node's line also has its round-trip time, version, role, uptime, clock offset
and memory. "seat" is its place among the nodes, which a replacement takes over.

Doctor changes no data, so it does not start the restart delay of a new or
restarted node. To bring such a node to its vote, use redlock ready.

Exit codes: 0 if all nodes vote, 1 if enough of them do, 2 if locks do not work,
125 for wrong arguments, 130 if it was interrupted.`,
		Example: `  redlock doctor --nodes 10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r.guardGiven, r.failoverGiven = cmd.Flags().Changed("guard"), cmd.Flags().Changed("failover")
			return r.withNodes(r.run)
		},
	}
	r.register(cmd)
	f := cmd.Flags()
	f.DurationVar(&r.guard, "guard", 0, "your services' WithRestartGuard (default: what they have agreed on, 0 if they lock without a restart guard, or else 30s)")
	f.DurationVar(&r.failover, "failover", 0, "your services' WithFailover (default: what they have agreed on, or 15s)")
	f.IntVar(&r.quorum, "quorum", 0, "your services' WithQuorum, as a number of nodes (default: what they have agreed on, or a majority)")
	f.BoolVar(&r.evictionAllowed, "eviction-allowed", false, "your services have WithEvictionAllowed, so servers that may evict locks vote")
	return cmd
}

func (r *doctorRun) run(ctx context.Context) error {
	// It has the dial timeout of run and of services, or it would fail distant nodes that they use.
	pool, err := r.newPool(r.nodes.ForPools, r.serviceOptions(ctx)...)
	if err != nil {
		return err
	}
	defer pool.Close()
	masters, replayFails := r.findMasters(ctx), r.checkReplays(ctx)
	h, err := pool.Check(ctx)
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil {
		return cli.ExitWith(cli.ExitUsage, err)
	}
	r.nodes.AdviseOnCoverage(ctx, h)
	r.wrapped(r.keyspace())
	for i, n := range h.Nodes {
		r.wrapped(fmt.Sprintf("node %d (%s): %s%s", i+1, n.Node, health(n), <-masters[i]))
		for _, advice := range n.Advice {
			r.wrapped("  advice: " + cli.NameFlags(advice))
		}
		if <-replayFails[i] {
			r.wrapped("  advice: " + adviceOnReplay)
		}
	}
	return r.conclude(h)
}

// findMasters says for each slot and each master under Sentinels which server it is on, as the end
// of its line. Each channel gets one text, or an empty one, within the dial timeout.
func (r *doctorRun) findMasters(ctx context.Context) (all []chan string) {
	for i := range r.nodes.Len() {
		text := make(chan string, 1)
		all = append(all, text)
		go func() {
			defer close(text)
			if r.nodes.Entry(i).Server != nil {
				return
			}
			if addr, err := r.nodes.Master(ctx, i); err == nil {
				text <- " | on " + addr
			}
		}()
	}
	return all
}

// serviceOptions returns the options of the services that use the nodes: as the flags say, or else
// as the nodes do.
func (r *doctorRun) serviceOptions(ctx context.Context) []redlock.Option {
	found := make(chan *voters.BestEffortUse, 1)
	go func() { // beside checkGroup, so that a node that hangs is waited for once
		found <- r.findBestEffort(ctx)
	}()
	strangers := r.checkGroup(ctx)
	agreed := r.group
	if !r.used {
		agreed = protocol.Agreement{Guard: cli.DefaultGuard, Failover: cli.DefaultFailover}
	}
	if agreed.Legacy {
		agreed.Failover = cli.DefaultFailover
	}
	bestEffort := <-found
	if bestEffort != nil && (!r.guardGiven || voters.ModeOf(r.guard) == voters.Guarded) {
		r.warnOfBestEffort(bestEffort)
	}
	if bestEffort != nil && bestEffort.OnMost && !r.guardGiven {
		agreed.Guard = 0
		r.Log.Printf("the nodes' last clients had no restart guard, so this is a check with --guard 0: " +
			"a restart, a failover or an eviction can give a lock two owners")
	}
	if !r.guardGiven {
		r.guard = agreed.Guard
	}
	if !r.failoverGiven {
		r.failover = agreed.Failover
	}
	// Beside best-effort clients, a service that names no guard is refused, and so is this check.
	guard := cli.GuardOption(r.guard, r.guardGiven || bestEffort == nil || bestEffort.OnMost)
	opts := []redlock.Option{guard, redlock.WithFailover(r.failover)}
	if r.evictionAllowed {
		opts = append(opts, redlock.WithEvictionAllowed())
	}
	if voters.ModeOf(r.guard) == voters.Guarded && r.guard < cli.DefaultTTL {
		opts = append(opts, redlock.WithTTL(r.guard), redlock.WithNodeTimeout(r.guard/4))
	}
	switch {
	case strangers != nil:
		r.Log.Printf("%v", strangers) // and go on: one of them may have come from another group
	case r.used:
		r.quorum = cmp.Or(r.quorum, agreed.Need)
	}
	if r.quorum != 0 {
		opts = append(opts, redlock.WithQuorum(redlock.AtLeast(r.quorum)))
	}
	return opts
}

// conclude says what the votes mean for locks, and returns the error with the exit code.
func (r *doctorRun) conclude(h *redlock.Health) error {
	switch votes := h.Votes(); {
	case votes == len(h.Nodes):
		r.wrapped(fmt.Sprintf("all %d nodes vote", votes))
		return nil
	case votes >= h.Need && slices.ContainsFunc(h.Nodes, func(n *redlock.NodeHealth) bool { return n.Disagrees }):
		r.wrapped(fmt.Sprintf("%d of %d nodes vote, but the nodes disagree about their settings: find the clients with the other settings, and stop them",
			votes, len(h.Nodes)))
		return &cli.ExitError{Code: cli.ExitFailed}
	case votes >= h.Need && slices.ContainsFunc(h.Nodes, func(n *redlock.NodeHealth) bool { return n.Contended }):
		r.wrapped(fmt.Sprintf("%d of %d nodes vote, and locks work, but clients use two different servers as the same node: give all clients the same list of nodes",
			votes, len(h.Nodes)))
		return &cli.ExitError{Code: cli.ExitFailed}
	case votes >= h.Need:
		r.wrapped(fmt.Sprintf("%d of %d nodes vote, and %d are needed: locks work", votes, len(h.Nodes), h.Need))
		return &cli.ExitError{Code: cli.ExitFailed}
	case countGranting(h) >= h.Need:
		r.wrapped(fmt.Sprintf("%d of %d nodes work, and %d are needed: locks may be granted, but the requests named above fail", votes, len(h.Nodes), h.Need))
		return &cli.ExitError{Code: cli.ExitIncomplete}
	default:
		r.wrapped(fmt.Sprintf("%d of %d nodes vote, and %d are needed: nobody gets a new lock", votes, len(h.Nodes), h.Need))
		return &cli.ExitError{Code: cli.ExitIncomplete}
	}
}

// countGranting returns how many nodes may grant a lock, even if they cannot renew or release it.
func countGranting(h *redlock.Health) (count int) {
	for _, n := range h.Nodes {
		if n.Problem == "" || survey.MayGrant(n.Problem) {
			count++
		}
	}
	return count
}

// health describes a node in one line.
func health(n *redlock.NodeHealth) string {
	text := "votes"
	if survey.MayGrant(n.Problem) {
		text = "FAULTY: " + n.Problem
	} else if n.Problem != "" {
		text = "NO VOTE: " + cli.NameFlags(n.Problem)
	}
	if n.Version == "" {
		return text
	}
	text += fmt.Sprintf(" | %v | %s, %s", n.RoundTrip.Round(10*time.Microsecond), n.Version, n.Role)
	if n.Replicas > 0 {
		text += fmt.Sprintf(" with %d replicas", n.Replicas)
	}
	text += fmt.Sprintf(" | up %s | clock %+v | memory %s", age(n.Uptime), n.Clock.Round(time.Millisecond), size(n.Memory))
	if n.MaxMemory > 0 {
		text += " of " + size(n.MaxMemory)
	}
	if n.Seat > 0 {
		text += fmt.Sprintf(" | seat %d", n.Seat)
	}
	return text
}

func size(bytes int64) string {
	const unit = 1 << 20
	if bytes < 10*unit {
		return fmt.Sprintf("%.1f MiB", float64(bytes)/unit)
	}
	return fmt.Sprintf("%d MiB", bytes/unit)
}
