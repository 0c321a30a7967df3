package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
)

// releaseRun is one run of redlock release.
type releaseRun struct {
	operator
	id  string
	yes bool
}

func newRelease(s cli.Streams) *cobra.Command {
	r := &releaseRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:        "release KEY --id ID",
		SuggestFor: []string{"unlock", "delete", "free", "revoke"},
		Short:      "Take a lock away from a holder that does not give it back",
		Long: `Release revokes the lock of KEY, with all its keys and readers; of a semaphore,
only one permit. "redlock list" shows the ID. Release shows the holder and asks
for confirmation, so without a terminal it needs --yes.

The holder learns of the loss at its next renewal, and stops its work. Nobody
else gets the lock before the holder's deadline, one TTL later at most. So work
overlaps only if the holder is paused or ignores the loss. A holder that locks
again, as redlock lead does, may get the lock back, so stop that process.

A minimum hold (--once, --min-hold) or a long lease is free within the restart
guard, 30s by default. If its process has ended, release each of its keys.
Without a restart guard, a writer's minimum hold is free within 30s, and any
other lock when it expires.

Never delete redlock's keys in Redis instead: two processes would work at once,
or all locks would stop for the restart delay. For another program's key, which
has no ID, redlock inspect says what to do.

Exit codes: 0 if the lock is revoked or free, 2 if nothing was changed or too
few nodes answered, 125 for wrong arguments.`,
		Example: `  redlock release account:42 --id 1f0c9a3e`,
		Args:    oneKey,
		RunE: func(_ *cobra.Command, args []string) error {
			if r.id == "" {
				return cli.Usagef("which lock? Give --id, as redlock inspect shows it. For another program's key, which has no ID, " +
					"inspect says what to do: see docs/operations.md#stuck-locks")
			}
			return r.withPool(func(ctx context.Context, p *redlock.Pool) error { return r.run(ctx, p, args[0]) })
		},
	}
	r.register(cmd)
	cmd.Flags().StringVar(&r.id, "id", "", "the lock's ID, so that a later holder's lock is not revoked")
	cmd.Flags().BoolVar(&r.yes, "yes", false, "do not ask")
	return cmd
}

func (r *releaseRun) run(ctx context.Context, pool *redlock.Pool, key string) error {
	// 1. Who holds it?
	h, err := pool.Inspect(ctx, key)
	switch {
	case h == nil:
		return cli.ExitWith(cli.ExitUsage, err)
	case err != nil:
		return cli.Exitf(cli.ExitIncomplete, "%s; nothing was changed", cli.Reason(err))
	}
	count := r.nodes.Len()
	for _, line := range describe(h, count, r.group.Guard) {
		r.wrapped(line)
	}
	named := func(who *redlock.Holder) bool { return who.ID == r.id }
	if i := slices.IndexFunc(h.Stragglers, named); i >= 0 && h.Stragglers[i].Left > r.longestTrust(ctx, h.Stragglers[i]) {
		return r.clearLeftover(ctx, h, h.Stragglers[i])
	}
	i := slices.IndexFunc(h.Holders, named)
	switch {
	case len(h.Holders) == 0: // that is said above
		if advice := r.foreignKeyAdvice(h); advice != "" {
			r.wrapped(advice)
		}
		r.hint(ctx, key)
		return nil
	case i < 0 && r.foreignKeyAdvice(h) != "":
		return cli.Exitf(cli.ExitIncomplete, "%s; nothing was changed", r.foreignKeyAdvice(h))
	case i < 0:
		return cli.Exitf(cli.ExitIncomplete, "no holder has the ID %s: look who has the lock now; nothing was changed", cli.Excerpt(r.id))
	}

	// 2. Ask.
	question := fmt.Sprintf("Take the lock away from %s?", holderName(h.Holders[i]))
	losers := slices.DeleteFunc(slices.Clone(h.Holders), func(who *redlock.Holder) bool { return who.Permit != h.Holders[i].Permit })
	if len(losers) > 1 {
		question = fmt.Sprintf("Take the lock away from all %d readers?", len(losers))
	}
	if !r.yes && !h.Holders[i].Revoked {
		if err := r.confirm(ctx, question, "look at the holder above, and give --yes"); err != nil {
			return err
		}
	}

	// 3. Revoke it on all nodes, also if that was done before: an earlier run may have been
	// interrupted. With fewer than a majority, its holder would keep it.
	left := time.Duration(0)
	for _, holder := range losers {
		left = max(left, holder.Left)
	}
	done, left := r.revoke(ctx, h, h.Holders[i], left)
	if done <= count/2 {
		return cli.Exitf(cli.ExitIncomplete, "revoked on %d of %d nodes, which is less than a majority, so its holder may keep it: run this again when more nodes answer",
			done, count)
	}
	r.wrapped(fmt.Sprintf("revoked on %d of %d nodes: %s is free in at most %s", done, count, lockName(h, h.Holders[i]), age(left)))
	return nil
}

// clearLeftover revokes a long key on a minority, which has missed its release or got it back with
// old data. It costs those nodes' votes.
func (r *releaseRun) clearLeftover(ctx context.Context, h *redlock.Holding, who *redlock.Holder) error {
	if !r.yes {
		if err := r.confirm(ctx, fmt.Sprintf("Revoke the leftover keys of %s?", holderName(who)), "look at the holder above, and give --yes"); err != nil {
			return err
		}
	}
	done, left := r.revoke(ctx, h, who, who.Left)
	if done < who.Nodes {
		return cli.Exitf(cli.ExitIncomplete, "revoked on %d of the %d nodes that had it: if redlock inspect still shows it, run this again", done, who.Nodes)
	}
	r.wrapped(fmt.Sprintf("revoked on %d of %d nodes: the leftover keys of %s expire in at most %s", done, r.nodes.Len(), holderName(who), age(left)))
	return nil
}

// revoke returns on how many nodes at least the lock is revoked, and when they are free of it.
func (r *releaseRun) revoke(ctx context.Context, h *redlock.Holding, who *redlock.Holder, left time.Duration) (int, time.Duration) {
	resource := permit.Name(h.Resource, who.Permit)
	keys := func(i int) (string, string) {
		return r.nodes.Keys(i).Lock(resource), r.nodes.Keys(i).Readers(resource)
	}
	done, lasts, errs := manage.RevokeEach(ctx, r.nodes.Clients, keys, r.id, left, r.longestTrust(ctx, who))
	for i, err := range errs {
		if err != nil {
			r.Log.Printf("node %s: %s", r.nodes.Addr(i), r.nodes.Redact(err.Error()))
		} else if slices.ContainsFunc(h.Silent, func(n *redlock.NodeError) bool { return n.Node == r.nodes.Targets[i].Name }) {
			done = max(0, done-1) // it may be a second name of a server that counts already
		}
	}
	if left > lasts+time.Second && errors.Join(errs...) != nil {
		r.Log.Printf("a node that did not answer may keep the key for %s: run this again with --id %s when it is back", age(left), r.id)
	}
	return done, lasts
}

// longestTrust returns for how long a holder may trust a key without a confirmation.
func (r *releaseRun) longestTrust(ctx context.Context, who *redlock.Holder) time.Duration {
	if voters.ModeOf(r.group.Guard) == voters.Guarded {
		return r.group.Guard
	}
	for i, c := range r.nodes.Clients {
		if who.Left > cli.DefaultGuard && c.PTTL(ctx, token.DoneKey(r.nodes.Keys(i), who.ID, who.Since)).Val() > 0 {
			// The holder trusts nothing any more; this is time for its pool to find the mark.
			return cli.DefaultGuard
		}
	}
	return 365 * 24 * time.Hour
}
