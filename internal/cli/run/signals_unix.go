//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"os"

	"golang.org/x/sys/unix"
)

// endingSignals end the wait for the lock. A running command gets them, too.
var endingSignals = []os.Signal{unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGQUIT, unix.SIGUSR1, unix.SIGUSR2}

// reloadSignals are those of endingSignals that ask a service to reload its configuration or reopen
// its logs.
var reloadSignals = []os.Signal{unix.SIGHUP, unix.SIGUSR1, unix.SIGUSR2}

// otherSignals are forwarded to a running command only. SIGTSTP is among them because a stop of
// redlock alone would leave the command without a supervisor.
var otherSignals = []os.Signal{unix.SIGWINCH, unix.SIGTSTP, unix.SIGCONT}

// whileAttached is ignored from when a command was started, see terminal.attach.
var whileAttached = []os.Signal{unix.SIGTTOU}

// brokenPipe comes if redlock writes a message and nobody reads it.
const brokenPipe = unix.SIGPIPE

func isContinue(s os.Signal) bool { return s == unix.SIGCONT }
func isSuspend(s os.Signal) bool  { return s == unix.SIGTSTP }
