package admin

import (
	"context"
	"encoding/json"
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

func newList(s cli.Streams) *cobra.Command {
	r := &listRun{operator: operator{Streams: s}}
	cmd := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "Show who holds which locks",
		Long: `List shows the locks whose key matches PATTERN, those that were taken first at the top. In
PATTERN, * stands for any text. Without it, list shows all locks.

It needs only the nodes, and changes nothing. No service has to run. To free a lock, use redlock
release. Never delete lock:* keys in Redis: two processes would work at once, or all locks would
stop for 45 s.

A lock is held if a majority of the nodes names the same holder: "5/5" says how many of the
nodes that answered do. An entry on fewer nodes keeps nobody out. It is a call under way, or was
left by a process that died, and it expires after LEFT.

Exit codes: 0, or 2 if too few nodes answered to know, 125 for wrong arguments, 130 if it was
interrupted.`,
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
		Long: `Inspect shows who holds the lock of KEY, since when, for how long at most, and who waits for it.
It needs only the nodes, and changes nothing.

Exit codes: 0, or 2 if too few nodes answered to know, 125 for wrong arguments, 130 if it was
interrupted.`,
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
	f.StringVarP(&r.format, "output", "o", "text", "text or json: one object on each line, with resource, label, since, held and left (seconds), nodes, majority, waiting and id")
	f.BoolVar(&r.watch, "watch", false, "look again every 2s, until Ctrl-C")
}

// repeat calls look once, or until a signal comes.
func (r *listRun) repeat(look func(ctx context.Context, p *redlock.Pool) error) error {
	if r.format != "text" && r.format != "json" {
		return cli.Usagef("-o %s: give text or json", r.format)
	}
	nodes, pool, err := r.open()
	if err != nil {
		return err
	}
	defer nodes.Close()
	defer pool.Close()
	ctx, stop := cli.Interruptible()
	defer stop()
	if err := r.checkGroup(ctx, nodes); err != nil {
		return err
	}
	for {
		if r.watch && cli.Width(r.Out) > 0 {
			fmt.Fprint(r.Out, "\x1b[H\x1b[J") // clear the screen
		}
		err = look(ctx, pool)
		if !r.watch || ctx.Err() != nil {
			break
		}
		if err != nil {
			r.Log.Printf("%v", err)
		}
		select {
		case <-time.After(watchInterval):
		case <-ctx.Done():
			return nil
		}
	}
	switch {
	case ctx.Err() == nil:
		return err
	case r.watch:
		return nil // the user has seen enough
	}
	return errInterrupted
}

// list prints the locks in batches, so that a million of them needs no more memory than their names.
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
		if rows = append(rows, rowsOf(h, len(p.Stats().Nodes))...); len(rows) >= batch {
			flush()
		}
	}
	flush()
	r.reportSilent(silent)
	if count == 0 && r.format == "text" {
		fmt.Fprintln(r.Out, "no locks")
		r.hint("")
	}
	return nil
}

// row is one holder of one resource.
type row struct {
	*redlock.Holding
	holder   *redlock.Holder
	answered int // nodes
}

func rowsOf(h *redlock.Holding, nodes int) (rows []row) {
	for _, holder := range append(slices.Clip(h.Holders), h.Stragglers...) {
		rows = append(rows, row{h, holder, nodes - len(h.Silent)})
	}
	return rows
}

// print prints rows as a table; as JSON; or, if the terminal is too narrow for the table, as a few lines for each.
func (r *listRun) print(rows []row, first bool) {
	if r.format == "json" {
		for _, row := range rows {
			r.printJSON(row)
		}
		return
	}
	table := [][]string{{"KEY", "HOLDER", "HELD", "LEFT", "NODES", "WAITING", "ID"}}
	for _, row := range rows {
		table = append(table, row.cells())
	}
	widths, total := make([]int, len(table[0])), 0
	for i := range widths {
		for _, cells := range table {
			widths[i] = max(widths[i], len([]rune(cells[i])))
		}
		total += widths[i] + 2
	}
	if most := cli.Width(r.Out); most > 0 && total-2 > most {
		for _, cells := range table[1:] {
			fmt.Fprintf(r.Out, "%s\n", cells[0])
			for i := 1; i < len(cells); i++ {
				fmt.Fprintf(r.Out, "  %-8s %s\n", strings.ToLower(table[0][i]), cells[i])
			}
		}
		return
	}
	if !first {
		table = table[1:]
	}
	for _, cells := range table {
		if len(rows) == 0 {
			break
		}
		var line strings.Builder
		for i, cell := range cells {
			fmt.Fprintf(&line, "%-*s", widths[i]+2, cell)
		}
		fmt.Fprintln(r.Out, strings.TrimRight(line.String(), " "))
	}
}

func (r row) cells() []string {
	held := "-"
	if !r.holder.Since.IsZero() {
		held = age(r.holder.Held)
	}
	id := r.holder.ID
	if r.holder.Revoked {
		id = "revoked"
	}
	return []string{printable(r.Resource), holderName(r.holder), held, age(r.holder.Left), fmt.Sprintf("%d/%d", r.holder.Nodes, r.answered),
		fmt.Sprint(len(r.Waiting)), id}
}

func (r *listRun) printJSON(row row) {
	entry := struct {
		Resource string     `json:"resource"`
		Label    string     `json:"label"`
		Since    *time.Time `json:"since"` // null: not a lock of this library
		Held     float64    `json:"held"`  // seconds
		Left     *float64   `json:"left"`  // seconds; null: it never expires
		Nodes    int        `json:"nodes"`
		Majority bool       `json:"majority"`
		Waiting  []string   `json:"waiting"`
		ID       string     `json:"id"`
	}{Resource: row.Resource, Label: row.holder.Label, Held: row.holder.Held.Seconds(),
		Nodes: row.holder.Nodes, Majority: slices.Contains(row.Holders, row.holder), Waiting: []string{}, ID: row.holder.ID}
	if !row.holder.Since.IsZero() {
		since := row.holder.Since.UTC().Truncate(time.Second) // jq reads no fractions
		entry.Since = &since
	}
	if row.holder.Left >= 0 {
		left := row.holder.Left.Seconds()
		entry.Left = &left
	}
	for _, w := range row.Waiting {
		entry.Waiting = append(entry.Waiting, w.Label)
	}
	line, _ := json.Marshal(entry)
	fmt.Fprintf(r.Out, "%s\n", line)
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
		for _, row := range rowsOf(h, len(p.Stats().Nodes)) {
			r.printJSON(row)
		}
	default:
		for _, line := range describe(h, len(p.Stats().Nodes)) {
			r.wrapped(line)
		}
		if err == nil && len(h.Holders) == 0 {
			r.hint(key)
		}
	}
	if err != nil {
		return cli.ExitWith(cli.ExitIncomplete, err)
	}
	r.reportSilent(h.Silent)
	return nil
}
