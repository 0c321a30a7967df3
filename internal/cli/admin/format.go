package admin

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
)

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

// print prints rows as a table; as JSON; or, if the terminal is too narrow for the table, as a few
// lines for each.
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
	if !first || len(rows) == 0 {
		table = table[1:]
	}
	for _, cells := range table {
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
	name := holderName(r.holder)
	if isSemaphore(r.Holding) {
		name += fmt.Sprintf(" (permit %d)", r.holder.Permit)
	}
	return []string{printable(r.Resource), name, held, age(r.holder.Left), fmt.Sprintf("%d/%d", r.holder.Nodes, r.answered),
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
		Permit   int        `json:"permit"`
		Revoked  bool       `json:"revoked"`
	}{Resource: row.Resource, Label: row.holder.Label, Held: row.holder.Held.Seconds(), Permit: row.holder.Permit, Revoked: row.holder.Revoked,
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

// describe returns what there is to say about a resource. guard is that of the nodes' clients; 0 if
// they have none.
func describe(h *redlock.Holding, nodes int, guard time.Duration) (lines []string) {
	answered := nodes - len(h.Silent)
	straggles := "on too few nodes to block other clients: "
	switch {
	case len(h.Holders) > 0:
	case isSemaphore(h):
		lines = append(lines, printable(h.Resource)+" has no holder")
	case blockTogether(h.Stragglers, nodes):
		straggles = "on a minority: "
		lines = append(lines, printable(h.Resource)+" has no holder, but these entries together keep it locked until they expire; redlock release shortens a minimum hold")
	default:
		lines = append(lines, printable(h.Resource)+" is free")
	}
	for _, holder := range h.Holders {
		verb := "held"
		if holder.Reads && len(h.Holders) > 1 {
			verb = "read"
		}
		lines = append(lines, lockName(h, holder)+" is "+verb+" by "+sentence(holder, answered))
	}
	if slices.ContainsFunc(h.Holders, func(who *redlock.Holder) bool { return cli.MayBeHold(who, guard) }) {
		lines = append(lines, "its job may be done: --once and --min-hold keep a lock after the job, and the nodes do not show whether it still runs")
	}
	for _, holder := range h.Stragglers {
		lines = append(lines, straggles+sentence(holder, answered))
	}
	for _, w := range h.Waiting {
		what := "waits"
		if w.Reads {
			what = "waits to read"
		}
		lines = append(lines, fmt.Sprintf("%s %s, for %s", printable(w.Label), what, age(max(0, time.Since(w.Since)))))
	}
	return lines
}

// isSemaphore returns whether the nodes show that. Permit 0 alone looks like any lock.
func isSemaphore(h *redlock.Holding) bool {
	hasPermit := func(who *redlock.Holder) bool { return who.Permit > 0 }
	return slices.ContainsFunc(h.Holders, hasPermit) || slices.ContainsFunc(h.Stragglers, hasPermit)
}

// lockName returns what a holder has: the resource, or one of its permits.
func lockName(h *redlock.Holding, who *redlock.Holder) string {
	if isSemaphore(h) {
		return fmt.Sprintf("permit %d of %s", who.Permit, printable(h.Resource))
	}
	return printable(h.Resource)
}

// blockTogether returns whether entries leave no majority free. Readers do not count, as several
// may be on one node.
func blockTogether(entries []*redlock.Holder, nodes int) bool {
	free := nodes
	for _, e := range entries {
		if !e.Reads {
			free -= e.Nodes
		}
	}
	return free <= nodes/2
}

// sentence says who holds a lock, since when, and until when.
func sentence(h *redlock.Holder, answered int) string {
	text := holderName(h)
	if !h.Since.IsZero() {
		text += fmt.Sprintf(" since %s (%s)", h.Since.Local().Format(time.DateTime), age(h.Held))
	}
	text += fmt.Sprintf(", on %d of %d nodes", h.Nodes, answered)
	switch {
	case h.Left < 0:
		text += "; it never expires"
	case h.Revoked:
		text += "; revoked, and free within " + age(h.Left)
	default:
		text += "; " + age(h.Left) + " left"
	}
	if h.ID != "" {
		text += "; ID " + h.ID
	}
	return text
}

// holderName returns the label of a holder.
func holderName(h *redlock.Holder) string {
	switch {
	case h.Since.IsZero():
		return "(another library or program)"
	case h.Label == "":
		return "(no label)"
	case h.Reads:
		return printable(h.Label) + " (reads)"
	}
	return printable(h.Label)
}

// printable returns a key or a label as it is, or quoted if it has characters that a terminal does
// not show, or obeys. Anybody who can write to a node can write such a label.
func printable(text string) string {
	if quoted := strconv.Quote(text); strings.Contains(quoted, `\`) {
		return quoted
	}
	return text
}

// age returns a duration with the two units that matter.
func age(d time.Duration) string {
	switch {
	case d < 0:
		return "never"
	case d < time.Minute:
		return d.Truncate(time.Second / 10).String()
	case d < time.Hour:
		return d.Truncate(time.Second).String()
	case d < 48*time.Hour:
		return strings.TrimSuffix(d.Truncate(time.Minute).String(), "0s")
	}
	return fmt.Sprintf("%dd%dh", d/(24*time.Hour), d%(24*time.Hour)/time.Hour)
}
