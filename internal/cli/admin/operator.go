// Package admin has the commands for operators, a file for each. None of them takes a lock.
package admin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
	"github.com/spf13/cobra"
)

// Commands makes the commands of this package.
func Commands(s cli.Streams) []*cobra.Command {
	return []*cobra.Command{newInit(s), newList(s), newInspect(s), newRelease(s), newDoctor(s)}
}

// operator is what the commands share that look at the nodes: list, inspect, release and doctor.
type operator struct {
	nodes  cli.NodeFlags
	prefix string
	cli.Streams

	group protocol.Agreement // what the services that use the nodes have agreed on; set by checkGroup
	used  bool               // there is such an agreement
}

func (o *operator) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	o.nodes.UseEnv = true
	o.nodes.Register(f)
	f.StringVar(&o.prefix, "prefix", cli.DefaultPrefix, "text before each key in Redis, as in WithKeyPrefix")
	cmd.DisableFlagsInUseLine = true
}

// oneKey checks that there is one argument.
func oneKey(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return cli.Usagef("%d keys: give one, as in redlock %s", len(args), cmd.Use)
	}
	return nil
}

// checkGroup returns an error if the user has not named all nodes of a group: the others could hold another lock.
func (o *operator) checkGroup(ctx context.Context, nodes *cli.Nodes) error {
	o.group, o.used = voters.Agreed(ctx, nodes.Clients, o.prefix)
	if o.used && o.group.Nodes != nodes.Len() {
		return cli.Usagef("these nodes belong to a group of %d, and you have named %d: name all of them", o.group.Nodes, nodes.Len())
	}
	return nil
}

// hint says what the user may have meant if there is no lock.
func (o *operator) hint(key string) {
	switch {
	case !o.used:
		o.Log.Printf("nothing shows that a service has ever taken a lock on these nodes: are they the right ones?")
	case strings.ContainsAny(key, "*?["):
		o.Log.Printf("this is the lock of exactly %q: for patterns use redlock list", key)
	case o.prefix != "" && strings.HasPrefix(key, o.prefix):
		o.Log.Printf("leave out %q: it is added to every key", o.prefix)
	}
}

// open makes clients for the nodes, and a pool that takes no part in locks. Close both.
func (o *operator) open(opts ...redlock.Option) (*cli.Nodes, *redlock.Pool, error) {
	list, err := o.nodes.Read()
	if err != nil {
		return nil, nil, err
	}
	nodes, err := cli.NewNodes(list)
	if err != nil {
		return nil, nil, err
	}
	logging.Disable() // the returned errors have the reason
	// People wait longer for an answer than locks.
	opts = append([]redlock.Option{redlock.WithKeyPrefix(o.prefix), redlock.WithLogger(nil), redlock.WithNodeTimeout(2 * time.Second)}, opts...)
	pool, err := redlock.New(nodes.Clients, opts...)
	if err != nil {
		nodes.Close()
		return nil, nil, cli.ExitWith(cli.ExitUsage, err)
	}
	return nodes, pool, nil
}

// errInterrupted is returned instead of a verdict, because a look that was cut short knows nothing.
var errInterrupted = cli.Exitf(cli.ExitInterrupted, "interrupted")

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

// printable returns a key or a label as it is, or quoted if it has characters that a terminal does not show, or obeys. Anybody who can write to
// a node can write such a label.
func printable(text string) string {
	if quoted := strconv.Quote(text); strings.Contains(quoted, `\`) {
		return quoted
	}
	return text
}

// wrapped prints a line, in several ones if the terminal is narrow.
func (o *operator) wrapped(line string) {
	lines := []string{line}
	if most := cli.Width(o.Out); most > 0 {
		lines = cli.Wrap(line, most)
	}
	for _, l := range lines {
		fmt.Fprintln(o.Out, l)
	}
}

// describe returns what there is to say about a resource.
func describe(h *redlock.Holding, nodes int) (lines []string) {
	answered := nodes - len(h.Silent)
	if len(h.Holders) == 0 {
		lines = append(lines, printable(h.Resource)+" is free")
	}
	verb := "held"
	if len(h.Holders) > 1 {
		verb = "read"
	}
	for _, holder := range h.Holders {
		lines = append(lines, printable(h.Resource)+" is "+verb+" by "+sentence(holder, answered))
	}
	for _, holder := range h.Stragglers {
		lines = append(lines, "on too few nodes to keep anybody out: "+sentence(holder, answered))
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
		text += "; it expires in " + age(h.Left) + " unless it is renewed"
	}
	if h.ID != "" {
		text += "; ID " + h.ID
	}
	return text
}

// reportSilent says which nodes did not answer.
func (o *operator) reportSilent(nodes []*redlock.NodeError) {
	for _, n := range nodes {
		o.Log.Printf("%s", cli.Reason(n))
	}
}

// confirm asks the user. It returns nil if the answer is yes. noTerminal says what to do where nobody can answer.
func confirm(ctx context.Context, in *os.File, out io.Writer, question, noTerminal string) error {
	if !cli.IsTerminal(in) {
		return cli.Usagef("there is no terminal to ask: %s", noTerminal)
	}
	fmt.Fprintf(out, "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // ends after one line, or with the process
		line, _ := bufio.NewReader(in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case said := <-answer:
		if said == "y" || said == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(out)
		return cli.Exitf(cli.ExitInterrupted, "interrupted: nothing was changed")
	}
	return cli.Exitf(cli.ExitIncomplete, "nothing was changed")
}
