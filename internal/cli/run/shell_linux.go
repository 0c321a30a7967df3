package run

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Linux does not record for which children a shell waits. This file tells them by the traces of &,
// see background_linux.go. A child that could be in the background counts as being there.

// shell returns one of shells, or "" if p is no shell. The name of a script's process is the
// script's own, but its first argument is the interpreter.
func (p process) shell() string {
	for arg := range strings.SplitSeq(readProc(fmt.Sprintf("/proc/%d/cmdline", p.pid)), "\x00") {
		// A login shell has a - in front.
		if name := strings.TrimPrefix(filepath.Base(arg), "-"); slices.Contains(shells, name) {
			return name
		} else if name != "busybox" {
			break
		}
	}
	return ""
}

// foregroundChildren returns the children for which a shell waits, in the order of their start. They
// are one pipeline, so all but the last feed a pipe.
func (p procStat) foregroundChildren() (stages []procStat) {
	candidates := slices.DeleteFunc(p.children(), func(child procStat) bool { return !child.looksForegroundTo(p) })
	for i, child := range candidates {
		last := candidates[len(candidates)-1]
		feeds := func(fd int) bool { return child.hasPipe(fd) && !child.hasOpen(fd, p.descriptor(fd)) }
		switch {
		case i == len(candidates)-1, feeds(unix.Stdout), feeds(unix.Stderr):
			stages = append(stages, child)
		case child.hasOpen(unix.Stdin, last.descriptor(unix.Stdin)):
			// The & of child has left no trace, as under bash in a loop with redirected input. The last
			// one was started in the same way.
			return nil
		}
	}
	return stages
}

// looksForegroundTo returns whether p, the child of a shell, has no trace of &.
func (p procStat) looksForegroundTo(shell procStat) bool {
	ownGroup, _ := unix.Getpgid(p.pid)
	shellsGroup, _ := unix.Getpgid(shell.pid)
	switch {
	case p.ignores(unix.SIGINT) && !shell.ignores(unix.SIGINT):
		return false
	case p.ignores(unix.SIGQUIT) && (p.onlyForked || p.shell() == ""): // a new bash always ignores it
		return false
	case ownGroup != shellsGroup && p.session == shell.session && p.program != "timeout":
		return false // after set -m, & leaves no trace
	case p.readsOutputOf(shell.process):
		return false // the clean-up would die of a broken pipe
	case shell.shell() == "zsh": // its & leaves stdin as it is
		return !p.catches(unix.SIGINT)
	case p.catches(unix.SIGINT), shell.shell() == "bash", shell.ignores(unix.SIGQUIT):
		// Either p has undone the traces in its signals, as servers do, or its shell is bash, under
		// any name, which undoes them in a subshell. We may not look at the stdin of another user's process.
		mode := p.accessMode(unix.Stdin)
		reopened := p.hasOpen(unix.Stdin, os.DevNull) && mode != shell.accessMode(unix.Stdin)
		_, err := os.Stat(p.descriptor(unix.Stdin))
		return err == nil && !reopened && !p.hasOwnNullStdin(shell)
	}
	return true
}

// readsOutputOf returns whether a shell writes to p's stdin, as after exec > >(tee log).
func (p process) readsOutputOf(shell process) bool {
	const writeOnly = 0o200
	return slices.ContainsFunc(numberedEntries(fmt.Sprintf("/proc/%d/fd", shell.pid)), func(fd int) bool {
		return shell.accessMode(fd) == writeOnly && shell.hasOpen(fd, p.descriptor(unix.Stdin)) && !shell.hasOpen(fd, os.DevNull)
	})
}

func (p process) hasPipe(fd int) bool {
	file, err := os.Stat(p.descriptor(fd))
	return err == nil && file.Mode()&fs.ModeNamedPipe != 0
}

// accessMode returns whether a descriptor of p is open for reading and for writing, as a file's
// permissions for its owner.
func (p process) accessMode(fd int) fs.FileMode {
	link, err := os.Lstat(p.descriptor(fd))
	if err != nil {
		return 0
	}
	return link.Mode() & 0o600
}
