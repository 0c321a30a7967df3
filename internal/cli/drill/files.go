package drill

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/report"
	"github.com/redlock/redlock/redlocktest"
)

// The files that a drill writes.

// outcomeJSON is an outcome as --json writes it.
type outcomeJSON struct {
	Name    string  `json:"name"`
	Verdict string  `json:"verdict"` // pass, fail, skipped, incomplete
	Reason  string  `json:"reason,omitempty"`
	Seconds float64 `json:"seconds"`
	account
	Promises []promiseJSON        `json:"promises,omitempty"`
	Numbers  *redlocktest.Summary `json:"numbers,omitempty"`
}

type promiseJSON struct {
	Name string `json:"name"`
	Text string `json:"text"`
	Kept bool   `json:"kept"`
}

func jsonOf(out outcome) outcomeJSON {
	v := outcomeJSON{Name: out.name, Verdict: strings.ToLower(string(out.verdict())), Reason: out.skipped,
		Seconds: out.took.Round(time.Millisecond).Seconds(), account: out.account}
	if out.err != nil {
		v.Reason = cli.Reason(out.err)
	}
	for _, r := range out.results {
		v.Promises = append(v.Promises, promiseJSON{r.name, r.text, r.kept})
	}
	if out.history != nil {
		sum := out.history.Summary()
		v.Numbers = &sum
	}
	return v
}

// outputFile is a file that the user has asked for.
type outputFile struct {
	namedFile
	write func([]outcome) error
}

func (o *drillOptions) outputFiles() []outputFile {
	all := []outputFile{
		{namedFile{"--report", o.report}, o.writeReport},
		{namedFile{"--json", o.json}, o.writeJSON},
		{namedFile{"--history", o.history}, o.writeHistory},
	}
	return slices.DeleteFunc(all, func(f outputFile) bool { return f.path == "" })
}

func (o *drillOptions) write(outcomes []outcome) error {
	for _, f := range o.outputFiles() {
		if err := f.write(outcomes); err != nil {
			return cli.Exitf(cli.ExitIncomplete, "%s: %v", f.name, err)
		}
	}
	return nil
}

// writeReport writes one page with all scenarios.
func (o *drillOptions) writeReport(outcomes []outcome) error {
	page := report.Page{Title: "redlock drill", Text: fmt.Sprintf("What a lock does while nodes fail. TTL %v.", o.ttl),
		Facts: o.evidence.facts(), Warnings: o.evidence.Warnings}
	if !o.evidence.Embedded {
		page.Text += " The promises and pictures are those of the drill's own clients, whose restart delay is not that of your services."
	}
	for _, out := range outcomes {
		opts := report.Options{Title: out.name, Text: out.text, Names: map[string]string{}, Err: out.violation, Skipped: out.skipped, From: out.allVoted}
		if out.history != nil {
			opts.Findings = out.account.findings()
		}
		if out.err != nil {
			opts.Unfinished = oneLine(out.err)
		}
		for i, addr := range out.nodes {
			opts.Names[addr] = fmt.Sprintf("node %d", i+1)
		}
		for _, r := range out.results {
			opts.Promises = append(opts.Promises, report.Promise{Text: r.name + ": " + r.text, Kept: r.kept})
		}
		page.Sections = append(page.Sections, report.Section{History: cmp.Or(out.history, redlocktest.NewHistory()), Options: opts})
	}
	if len(page.Sections) == 1 && len(o.names) > 0 {
		page.Title += ": " + page.Sections[0].Options.Title
	}
	return writeFile(o.report, page.Write)
}

// writeFile creates a file with what write writes.
func writeFile(path string, write func(io.Writer) error) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	return errors.Join(write(w), w.Flush(), f.Close())
}

func (o *drillOptions) writeJSON(outcomes []outcome) error {
	total, _ := verdictOf(outcomes)
	all := struct {
		Verdict string `json:"verdict"`
		*evidence
		Scenarios []outcomeJSON `json:"scenarios"`
	}{Verdict: strings.ToLower(string(total)), evidence: o.evidence}
	for _, out := range outcomes {
		all.Scenarios = append(all.Scenarios, jsonOf(out))
	}
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(o.json, append(text, '\n'), 0o644)
}

// writeHistory writes the records of all scenarios, one scenario after the other.
func (o *drillOptions) writeHistory(outcomes []outcome) error {
	return writeFile(o.history, func(w io.Writer) error {
		lines := json.NewEncoder(w)
		for _, out := range outcomes {
			if out.history == nil {
				continue
			}
			for _, r := range out.history.Records() {
				if err := lines.Encode(r); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
