package cli

import (
	"context"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
)

// Exit codes. redlock run also exits with the command's own code, so its codes avoid those that
// commands often use: 1 and 2, sysexits (64 to 78), xargs and timeout (123, 124), signals (128 and
// above) and systemd (200 and above). 125 to 127 have the same meaning as for env, nohup and
// timeout.
const (
	ExitOK         = 0
	ExitFailed     = 1   // drill: a promise was broken; ready: not ready
	ExitIncomplete = 2   // drill, init: not finished
	ExitHeld       = 117 // not acquired: another client holds it
	ExitNoQuorum   = 118 // not acquired: too few nodes answered to know
	ExitLost       = 119 // the lock was lost or about to be, or a part of the job outlives it
	ExitUsage      = 125 // wrong arguments or configuration; nothing was run
	ExitCannotExec = 126 // the command exists, but cannot be executed
	ExitNotFound   = 127 // the command was not found
	ExitSignal     = 128 // plus the signal's number

	ExitInterrupted = ExitSignal + int(syscall.SIGINT) // for every signal of Interruptible
)

// ExitError ends the program with a code. It prints no message if text is empty.
type ExitError struct {
	Code int
	text string
}

func (e *ExitError) Error() string { return e.text }

// Exitf returns an ExitError with a message.
func Exitf(code int, format string, args ...any) error {
	return &ExitError{code, fmt.Sprintf(format, args...)}
}

// Usagef returns an ExitError for wrong arguments or configuration.
func Usagef(format string, args ...any) error { return Exitf(ExitUsage, format, args...) }

// ExitWith returns an ExitError whose message is that of err.
func ExitWith(code int, err error) error { return &ExitError{code, Reason(err)} }

// Reason returns an error's text without "redlock: " and with flags for options, to be part of a
// sentence.
func Reason(err error) string {
	return NameFlags(strings.TrimPrefix(err.Error(), "redlock: "))
}

// Explain returns why the nodes did not grant the lock.
func Explain(err error) string {
	// Whoever gave a --wait knows that it is over.
	return strings.Replace(Reason(err), context.DeadlineExceeded.Error()+": ", "", 1)
}

// Interruptible returns a context that INT, TERM or HUP ends.
func Interruptible() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
}
