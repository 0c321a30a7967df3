package drill

import (
	"io"
	"os"
	"strings"
)

// The output of the user's commands may have any password. So it goes only to stderr, and never
// into an error, which the drill's files repeat: those are made to be passed on.

// commandOutput is what one of the user's commands has printed.
type commandOutput struct {
	flag string // that has the command
	node int
	text string // its end, without the nodes' passwords
}

// readOutput returns the end of a file, in which redact has hidden the nodes' passwords.
func readOutput(f *os.File, redact func(string) string) string {
	// Hide before cutting, or the cut could leave the end of a password.
	const read, shown = 16 << 10, 2000
	size, _ := f.Seek(0, io.SeekEnd)
	end, _ := io.ReadAll(io.NewSectionReader(f, max(0, size-read), read))
	text := redact(string(end))
	return strings.TrimSpace(strings.ToValidUTF8(text[max(0, len(text)-shown):], "?"))
}

// showOutput prints the output of a command that has failed, or has had no effect.
func (o *userNodes) showOutput(out commandOutput) {
	if out == o.shown { // the drill tries again to start a node
		return
	}
	o.shown = out
	text := "nothing"
	if lines := strings.FieldsFunc(out.text, func(r rune) bool { return r == '\n' || r == '\r' }); len(lines) > 0 {
		text = `"` + strings.Join(lines, " | ") + `"`
	}
	o.commands.log.Printf("%s for node %d printed %s", out.flag, out.node+1, text)
}
