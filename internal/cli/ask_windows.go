package cli

import (
	"os"
	"syscall"
)

// CanAsk returns whether a user may type an answer into f. A console will do for that, although it
// is no terminal: it may not know escape sequences.
func CanAsk(f *os.File) bool {
	return syscall.GetConsoleMode(syscall.Handle(f.Fd()), new(uint32)) == nil
}
