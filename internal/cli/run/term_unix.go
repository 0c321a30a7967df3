//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"os"
	"os/signal"
	"sync"

	"github.com/redlock/redlock/internal/cli"
	"golang.org/x/sys/unix"
)

// terminal is the controlling terminal, or nil if there is none. The system stops a background
// group that reads from the terminal, so the command's group is in the foreground while it runs.
type terminal struct {
	tty      *os.File
	ownGroup int // redlock's process group
	stdin    bool

	mu    sync.Mutex     // guards pager, and whether TTOU is ignored
	pager chan os.Signal // gets TTIN and TTOU during servePager
}

// openTerminal returns nil if there is none.
func openTerminal() *terminal {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil
	}
	return &terminal{tty: tty, ownGroup: unix.Getpgrp(), stdin: cli.IsTerminal(os.Stdin)}
}

// attach gives the terminal to a command that was just started, if the command's input is the
// terminal. detach takes it back.
func (t *terminal) attach(ch *child) (detach func()) {
	if t == nil {
		return func() {}
	}
	// redlock may be in the background now. Ignore SIGTTOU, so that it can still write to the
	// terminal and take it back. Do this after the start, because the command would inherit it.
	signal.Ignore(unix.SIGTTOU)
	detach = func() { t.takeBack(ch) }
	if feedsPipe() {
		detach = t.servePager(ch)
	}
	if t.stdin && t.give(ch) {
		// If the command has read from the terminal before this, the system has stopped it.
		_ = ch.resume()
	}
	return detach
}

// give puts the command's group into the foreground if redlock's group is there. It returns whether
// the command's group is there now.
func (t *terminal) give(ch *child) bool {
	if t == nil {
		return false
	}
	t.catchPagersTTOU()
	return t.transfer(t.ownGroup, ch.job.group)
}

// takeBack puts redlock's group into the foreground again. It returns whether the group is there
// now.
func (t *terminal) takeBack(ch *child) bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	signal.Ignore(unix.SIGTTOU) // or the system refuses the transfer
	return t.transfer(ch.job.group, t.ownGroup)
}

// transfer puts group to into the foreground if group from is there. It returns whether group to is
// there now. It leaves the terminal to any third group.
func (t *terminal) transfer(from, to int) bool {
	fd := int(t.tty.Fd())
	now, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	switch {
	case err != nil:
		return false
	case now == from:
		return unix.IoctlSetPointerInt(fd, unix.TIOCSPGRP, to) == nil
	}
	return now == to
}

// onStop returns what to do after a signal has stopped the command. The shell must see what it
// would see without redlock.
func (t *terminal) onStop(ch *child, by os.Signal) (suspend, proceed bool) {
	switch by {
	case unix.SIGTTIN, unix.SIGTTOU: // it used the terminal in the background
		if t.give(ch) {
			return false, true
		}
		return t.hasShell(), false
	case unix.SIGTSTP: // Ctrl-Z
		return t.hasShell(), !t.hasShell()
	}
	return false, false // SIGSTOP: somebody stopped it on purpose
}

// hasShell returns whether a shell has started redlock as a job, and so can continue it after a
// stop.
func (t *terminal) hasShell() bool {
	sid, err := unix.Getsid(0)
	return t != nil && err == nil && sid != t.ownGroup
}

// isHangUp returns whether a signal says that the terminal is gone. While the terminal is there,
// HUP is somebody's request to reload.
func (t *terminal) isHangUp(sig os.Signal) bool {
	return t != nil && sig == unix.SIGHUP && !cli.IsTerminal(t.tty)
}

// excusable returns the signal that a script may report after we have passed sig on, without being
// taken for cut short. That is not INT while the command has the terminal: Ctrl-C gives the same
// status, and can end a su unseen.
func (t *terminal) excusable(ch *child, sig os.Signal) os.Signal {
	if t != nil && sig == unix.SIGINT {
		if group, _ := unix.IoctlGetInt(int(t.tty.Fd()), unix.TIOCGPGRP); group == ch.job.group {
			return unix.SIGTERM
		}
	}
	return sig
}

// suspend stops redlock's whole job, so that its shell sees the stop. It returns once the shell has
// continued the job.
func (t *terminal) suspend(ch *child) {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, unix.SIGCONT)
	defer signal.Stop(continued)
	t.takeBack(ch)
	t.catchPagersTTOU() // after bg, a pager is quicker than we are
	_ = unix.Kill(0, unix.SIGSTOP)
	// Another thread may get SIGSTOP, and this one may run on for a moment. Wait, so that the
	// command does not.
	<-continued
}
