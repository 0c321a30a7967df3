package drill

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/report"
)

// Columns of a timeline.
const (
	timeWidth = 7
	whatWidth = 26
	textWidth = 76
)

// timeline prints events in three columns: seconds since the start, what happened, and the details.
type timeline struct {
	w      io.Writer
	log    *cli.Logger // shows waits; may be nil
	start  time.Time
	colour bool
}

func newTimeline(w io.Writer, log *cli.Logger) *timeline {
	return &timeline{w: w, log: log, start: time.Now(), colour: wantsColour(w)}
}

// await shows on a terminal what the drill waits for, until end is called.
func (t *timeline) await(what string, limit time.Duration) (end func()) {
	if t.log == nil {
		return func() {}
	}
	t.log.BeginWait(cli.Wait{For: what, Limit: limit})
	return t.log.EndWait
}

// wantsColour returns whether w is a terminal that shows colours.
func wantsColour(w io.Writer) bool {
	return cli.TerminalOf(w) != nil && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// The styles of a terminal.
const (
	plain  = ""
	bold   = "1"
	dim    = "2"
	red    = "31"
	green  = "32"
	yellow = "33"
)

func (t *timeline) paint(style, s string) string {
	if !t.colour || style == plain || s == "" {
		return s
	}
	return "\x1b[" + style + "m" + s + "\x1b[0m"
}

// text prints a line without a time.
func (t *timeline) text(style, format string, args ...any) {
	fmt.Fprintln(t.w, t.paint(style, fmt.Sprintf(format, args...)))
}

// facts prints findings, after an empty line.
func (t *timeline) facts(facts []report.Fact) {
	fmt.Fprintln(t.w)
	for _, f := range facts {
		for _, part := range cli.Wrap(f.Value, textWidth) {
			t.text(plain, "%*s  %-*s  %s", timeWidth, "", whatWidth, f.Name, part)
			f.Name = ""
		}
	}
}

// header prints the columns' names.
func (t *timeline) header(time, what, says string) {
	t.text(dim, "%*s  %-*s  %s", timeWidth, time, whatWidth, what, says)
}

// step prints what the drill does next, after an empty line.
func (t *timeline) step(what, format string, args ...any) {
	fmt.Fprintln(t.w)
	t.row(time.Now(), bold, what, fmt.Sprintf(format, args...))
}

// event prints what happens after a step.
func (t *timeline) event(at time.Time, style, what, format string, args ...any) {
	t.row(at, style, "  "+what, fmt.Sprintf(format, args...))
}

// row prints one entry. It wraps the last column; a line break in says begins an indented line.
func (t *timeline) row(at time.Time, style, what, says string) {
	when := fmt.Sprintf("%*.3f", timeWidth, max(0, at.Sub(t.start).Seconds()))
	for i, line := range cli.Wrap(says, textWidth) {
		if i > 0 {
			when, what = strings.Repeat(" ", timeWidth), ""
		}
		cell := fmt.Sprintf("%-*s", whatWidth, what)
		fmt.Fprintln(t.w, strings.TrimRight(t.paint(dim, when)+"  "+t.paint(style, cell)+"  "+line, " "))
	}
}
