//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package run

import (
	"os"
	"syscall"
)

var (
	endingSignals = []os.Signal{os.Interrupt, syscall.SIGTERM}
	otherSignals  []os.Signal
	whileAttached []os.Signal
)

const brokenPipe = syscall.SIGPIPE

func isContinue(os.Signal) bool { return false }
