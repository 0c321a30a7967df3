package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/spf13/cobra"
)

const (
	watchInterval = 2 * time.Second
	batch         = 1000 // locks that are sorted and printed together
)

// listRun is one run of redlock list or redlock inspect.
type listRun struct {
	operator
	format string
	watch  bool
}

const jsonHelp = `With -o json, each line is an object with these fields:
  resource  the key
  label     the holder
  id        the ID for redlock release
  since     the acquire time by the nodes' clocks; null if another program
            has set the key
  held      the seconds since then
  left      the seconds until it expires without renewal; null for never
  revoked   whether redlock release has revoked it
  permit    the permit of a semaphore; 0 for other locks
  nodes     how many nodes name this holder
  majority  whether those nodes are a majority
  waiting   the labels of the waiters`

func newList(s cli.Streams) *cobra.Command {
	r := &listRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "Show who holds which locks",
		Long: `List shows the locks whose key matches PATTERN, the oldest first. In PATTERN, *
stands for any text. It changes nothing, and works even while no node votes.

NODES says how many of the nodes that answered name the holder. An entry on a
minority keeps nobody out by itself, and expires after LEFT. A lock with --once
or --min-hold stays listed after its job is done. A semaphore has a line for
each permit that is held.

To free a lock, use redlock release. Never delete redlock's keys in Redis: two
processes would work at once, or all locks would stop for the restart delay.

` + jsonHelp + `

Exit codes: 0, or 2 if too few nodes answered to know, 125 for wrong arguments,
130 if it was interrupted.`,
		Example: `  redlock list
  redlock list 'account:*' -o json | jq -r 'select(.held > 3600) | .label'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.Usagef("%d patterns: give one, in quotes, so that the shell does not expand it", len(args))
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			pattern := strings.Join(append(args, "*")[:1], "")
			return r.repeat(func(ctx context.Context, p *redlock.Pool) error { return r.list(ctx, p, pattern) })
		},
	}
	r.register(cmd)
	return cmd
}

func newInspect(s cli.Streams) *cobra.Command {
	r := &listRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:   "inspect KEY",
		Short: "Show who holds one lock, and who waits for it",
		Long: `Inspect shows who holds the lock of KEY, since when, how much time it has left,
and who waits for it. It changes nothing, and works even while no node votes.
For the fields of -o json, see redlock list --help.

Exit codes: 0, or 2 if too few nodes answered to know, 125 for wrong arguments,
130 if it was interrupted.`,
		Example: `  redlock inspect account:42`,
		Args:    oneKey,
		RunE: func(_ *cobra.Command, args []string) error {
			return r.repeat(func(ctx context.Context, p *redlock.Pool) error { return r.inspect(ctx, p, args[0]) })
		},
	}
	r.register(cmd)
	return cmd
}

func (r *listRun) register(cmd *cobra.Command) {
	r.operator.register(cmd)
	f := cmd.Flags()
	f.StringVarP(&r.format, "output", "o", "text", "text, or json for one object on each line")
	f.BoolVar(&r.watch, "watch", false, "look again every 2s, until Ctrl-C")
}

// repeat calls look once, or until a signal comes.
func (r *listRun) repeat(look func(ctx context.Context, p *redlock.Pool) error) error {
	if r.format != "text" && r.format != "json" {
		return cli.Usagef("-o %s: give text or json", r.format)
	}
	return r.withPool(func(ctx context.Context, pool *redlock.Pool) error {
		if r.watch {
			r.keepLooking(ctx, func() error { return look(ctx, pool) })
			return nil
		}
		if err := look(ctx, pool); ctx.Err() == nil {
			return err
		}
		return errInterrupted
	})
}

// keepLooking calls look until the user has seen enough.
func (r *listRun) keepLooking(ctx context.Context, look func() error) {
	for ctx.Err() == nil {
		if cli.Width(r.Out) > 0 {
			fmt.Fprint(r.Out, "\x1b[H\x1b[J") // clear the screen
		}
		r.awaitNodes()
		if err := look(); err != nil && ctx.Err() == nil {
			r.Log.Printf("%v", err)
		}
		r.Log.EndWait()
		select {
		case <-time.After(watchInterval):
		case <-ctx.Done():
		}
	}
}

// list prints the locks in batches, so that a million of them needs no more memory than their
// names.
func (r *listRun) list(ctx context.Context, p *redlock.Pool, pattern string) error {
	var rows []row
	var silent []*redlock.NodeError
	count := 0
	flush := func() {
		slices.SortStableFunc(rows, func(a, b row) int { return a.holder.Since.Compare(b.holder.Since) })
		r.print(rows, count == 0)
		count, rows = count+len(rows), rows[:0]
	}
	for h, err := range p.Holdings(ctx, pattern) {
		if err != nil {
			flush()
			return cli.ExitWith(cli.ExitIncomplete, err)
		}
		silent = h.Silent
		if rows = append(rows, rowsOf(h, r.nodes.Len())...); len(rows) >= batch {
			flush()
		}
	}
	flush()
	r.reportSilent(silent)
	if count == 0 && r.format == "text" {
		fmt.Fprintln(r.Out, "no locks")
		r.hint(ctx, "")
	}
	return nil
}

// inspect prints one resource.
func (r *listRun) inspect(ctx context.Context, p *redlock.Pool, key string) error {
	h, err := p.Inspect(ctx, key)
	if h == nil {
		return cli.ExitWith(cli.ExitUsage, err)
	}
	switch {
	case err != nil && len(h.Holders)+len(h.Stragglers) == 0: // "free" would be a guess
	case r.format == "json":
		r.print(rowsOf(h, r.nodes.Len()), true)
	default:
		for _, line := range describe(h, r.nodes.Len(), r.group.Guard) {
			r.wrapped(line)
		}
		if advice := r.foreignKeyAdvice(h); advice != "" {
			r.wrapped(advice)
		}
		if err == nil && len(h.Holders) == 0 {
			r.hint(ctx, key)
		}
	}
	if err != nil {
		return cli.ExitWith(cli.ExitIncomplete, err)
	}
	r.reportSilent(h.Silent)
	return nil
}
