//go:build !windows

package redlocktest

import "os"

const historyAccess = os.O_WRONLY

// appendLine needs no lock, because Unix does not mix single writes with O_APPEND.
func appendLine(f *os.File, line []byte) error {
	_, err := f.Write(line)
	return err
}
