package run

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// Linux does not record whether a process is a daemon, or work that somebody expects to be done.
// This file reads the traces of how it was started. A script's & has the process ignore INT and
// QUIT, and read from /dev/null. nohup has it ignore HUP. A program can undo any of these, so
// several traces count.

// isInBackgroundOf returns whether a shell has started p with &. QUIT says nothing here, because
// bash always ignores it.
func (p procStat) isInBackgroundOf(shell procStat) bool {
	return p.hasBegunToIgnoreInt() || p.hasOwnNullStdin(shell)
}

// hasOwnNullStdin returns whether p reads from /dev/null, and has not inherited that from a shell.
func (p process) hasOwnNullStdin(shell procStat) bool {
	inherited := shell.hasOpen(syscall.Stdin, os.DevNull) && !p.hasReopenedStdinOf(shell.process)
	return p.hasOpen(syscall.Stdin, os.DevNull) && !inherited
}

// hasReopenedStdinOf returns whether the stdin of two processes stems from two calls of open; false
// if we may not compare them, as in most containers.
func (p process) hasReopenedStdinOf(parent process) bool {
	const kcmpFile = 0
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(p.pid), uintptr(parent.pid), kcmpFile, 0, 0, 0)
	return errno == 0 && order != 0
}

// isBackgroundWork returns whether p was started with & and without nohup. A daemon has left our
// stderr, and usually was not started with &. If redlock itself runs under nohup, any process may be
// a daemon.
func (p procStat) isBackgroundWork() bool {
	hasOurStderr := p.hasOpen(syscall.Stderr, "/proc/self/fd/2") && !p.hasOpen(syscall.Stderr, os.DevNull)
	ignoresBoth := p.ignores(syscall.SIGINT) && p.ignores(syscall.SIGQUIT)
	return !p.ignores(syscall.SIGHUP) && (p.hasBegunToIgnoreInt() || ignoresBoth || hasOurStderr)
}

// mayHideNohup returns whether p handles HUP and INT, as servers do. That leaves no trace of nohup.
// The runtimes of Go and Java handle HUP in any program, but leave an ignored INT alone.
func (p procStat) mayHideNohup() bool {
	return p.catches(syscall.SIGHUP) && !p.ignores(syscall.SIGINT)
}

func (p procStat) ignores(s syscall.Signal) bool { return p.ignored&(1<<(s-1)) != 0 }
func (p procStat) catches(s syscall.Signal) bool { return p.caught&(1<<(s-1)) != 0 }

// hasBegunToIgnoreInt is false if p may have inherited that from redlock's caller. QUIT is never
// inherited, because Go resets it.
func (p procStat) hasBegunToIgnoreInt() bool {
	return p.ignores(syscall.SIGINT) && !signal.Ignored(syscall.SIGINT)
}

// hasOpen returns whether a descriptor of p is the file at path; false if we may not look.
func (p process) hasOpen(fd int, path string) bool {
	its, err := os.Stat(p.descriptor(fd))
	file, _ := os.Stat(path)
	return err == nil && os.SameFile(its, file)
}

func (p process) descriptor(fd int) string { return fmt.Sprintf("/proc/%d/fd/%d", p.pid, fd) }

func (p process) hasOtherUser() bool {
	var dir syscall.Stat_t
	return syscall.Stat(fmt.Sprintf("/proc/%d", p.pid), &dir) == nil && int(dir.Uid) != os.Geteuid()
}
