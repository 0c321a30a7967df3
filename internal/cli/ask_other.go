//go:build !windows

package cli

import "os"

// CanAsk returns whether a user may type an answer into f.
func CanAsk(f *os.File) bool { return IsTerminal(f) }
