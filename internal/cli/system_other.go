//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package cli

import (
	"os"
	"syscall"
)

// This system has no controlling terminal and no process groups.

func IsTerminal(*os.File) bool        { return false }
func hasScreen(*os.File) bool         { return false }
func inBackground(*os.File) bool      { return false }
func terminalWidth(*os.File) int      { return 0 }
func GroupAttr() *syscall.SysProcAttr { return nil }
