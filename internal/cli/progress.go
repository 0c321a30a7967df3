package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/redlock/redlock"
)

// On a terminal, the last line shows what the command waits for. It is redrawn in place, and erased
// before any other output. It needs no escape sequence, and goes through the logger's queue, so a
// stopped terminal blocks nobody.

const (
	progressDelay    = 500 * time.Millisecond // a shorter wait shows nothing
	progressInterval = 200 * time.Millisecond
	eraseTimeout     = 50 * time.Millisecond // how long other output waits for the line's erasure
	defaultWidth     = 80
	echoWidth        = len("^C") // what the terminal itself may add to the line
)

// Wait is something that a command waits for.
type Wait struct {
	For    string
	Limit  time.Duration // 0: none is known
	Detail func() string // optional: how things stand. Another goroutine calls it
}

// progress is the state of that line. Logger.mu guards it.
type progress struct {
	wait    *Wait  // nil: none
	shown   string // what is on the screen
	writers int    // writes to stdout under way
}

// OnTerminal returns whether stderr is a terminal.
func (l *Logger) OnTerminal() bool { return l.terminal != nil }

// BeginWait shows a wait until EndWait or the next BeginWait. Off a terminal it does nothing.
func (l *Logger) BeginWait(w Wait) {
	if !l.OnTerminal() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.quiet {
		return
	}
	l.progress.wait = &w
	began := time.Now()
	time.AfterFunc(progressDelay, func() { // ends with the wait
		for l.draw(&w, w.line(time.Since(began))) {
			time.Sleep(progressInterval)
		}
	})
}

// EndWait erases the line of the current wait, if there is one.
func (l *Logger) EndWait() { l.erase(func(p *progress) { p.wait = nil }) }

// erase changes the state, and gives the terminal a moment to clear the line.
func (l *Logger) erase(change func(*progress)) {
	l.mu.Lock()
	change(&l.progress)
	wasShown := l.progress.shown != ""
	l.showLocked("")
	l.mu.Unlock()
	if wasShown {
		l.Flush(eraseTimeout)
	}
}

// draw shows the line of a wait, unless the terminal is in other use. It returns false if that wait
// is over.
func (l *Logger) draw(w *Wait, line string) bool {
	line, background := fit(line, terminalWidth(l.terminal)), inBackground(l.terminal)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.progress.wait != w:
		return false
	case background:
		l.progress.shown = "" // the last line is the shell's now
	case l.drained == nil && l.progress.writers == 0:
		l.showLocked(line)
	}
	return true
}

// showLocked replaces the line on the screen. l.mu must be held.
func (l *Logger) showLocked(line string) {
	if old := l.progress.shown; old != line {
		l.progress.shown = line
		l.enqueueLocked("\r" + strings.Repeat(" ", len(old)+echoWidth) + "\r" + line)
	}
}

func (w *Wait) line(waited time.Duration) string {
	text := "redlock: waiting " + waited.Round(time.Second).String()
	if w.Limit > 0 {
		text += " of " + WholeSeconds(w.Limit).String()
	}
	text += " for " + w.For
	if w.Detail != nil {
		text += ": " + w.Detail()
	}
	return text
}

// fit makes text one line of a terminal. It drops the command's name first, and then the middle,
// because the times are at both ends. It counts bytes: no character takes more columns than that.
func fit(text string, width int) string {
	const gap = "..."
	if width == 0 {
		width = defaultWidth
	}
	text = strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
	room := max(len(gap), width-echoWidth-1)
	if len(text) > room {
		text = strings.TrimPrefix(text, "redlock: ")
	}
	if len(text) <= room {
		return text
	}
	half := (room - len(gap)) / 2
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}

// WholeSeconds rounds a remaining time up.
func WholeSeconds(d time.Duration) time.Duration { return (d + time.Second - 1).Truncate(time.Second) }

// DescribeVotes says in a few words what keeps nodes from voting; "" if all vote.
func DescribeVotes(nodes []redlock.NodeStats) string {
	votes, guard, other := 0, time.Duration(0), "connecting"
	for _, n := range nodes {
		switch {
		case n.Down != "":
			other = n.Node + " is down"
		case n.Votes:
			votes++
		case n.VotesIn > 0:
			guard = max(guard, n.VotesIn)
		case n.NoVote != "":
			other = n.Node + " has no vote"
		}
	}
	switch {
	case votes == len(nodes):
		return ""
	case guard > progressInterval: // or else it waits for the other nodes
		other = "restart delay ends in " + WholeSeconds(guard).String()
	}
	return fmt.Sprintf("%d/%d vote, %s", votes, len(nodes), other)
}

// sharedOutput is stdout beside a terminal that shows waits.
type sharedOutput struct {
	w   io.Writer
	log *Logger
}

func (o sharedOutput) Write(text []byte) (int, error) {
	o.log.erase(func(p *progress) { p.writers++ })
	defer o.log.erase(func(p *progress) { p.writers-- })
	return o.w.Write(text)
}

// TerminalOf returns the controlling terminal if w writes to it, and otherwise nil.
func TerminalOf(w io.Writer) *os.File {
	if shared, ok := w.(sharedOutput); ok {
		w = shared.w
	}
	if f, ok := w.(*os.File); ok && IsTerminal(f) {
		return f
	}
	return nil
}
