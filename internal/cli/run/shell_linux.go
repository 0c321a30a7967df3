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

// foregroundChildren returns the children for which a shell waits, in the order of their start: its
// latest child, and those that feed it through pipes. If one of them is in doubt, so are all.
func (p procStat) foregroundChildren() (stages []procStat) {
	var inputs pipes
	var others []procStat
	shellsInputs, inherited := p.pipes(readOnly), p.pipes(writeOnly)
	for _, child := range slices.Backward(p.children()) {
		// Any descriptor counts, because a subshell moves its stdout aside for a redirection.
		outputs := slices.DeleteFunc(child.pipes(writeOnly), inherited.has)
		switch {
		case stages != nil && slices.ContainsFunc(outputs, shellsInputs.has):
			// The shell does not wait for <(task).
		case stages != nil && !slices.ContainsFunc(outputs, inputs.has):
			others = append(others, child)
		case !child.looksForegroundTo(p):
			return nil
		default:
			stages, inputs = slices.Insert(stages, 0, child), append(inputs, child.pipes(readOnly)...)
		}
	}
	// The other children are in the background. One that has no trace of that, as under bash in a loop
	// with redirected input, may have been started just like the latest.
	if slices.ContainsFunc(others, func(other procStat) bool {
		return other.looksForegroundTo(p) && other.hasOpen(unix.Stdin, stages[0].descriptor(unix.Stdin))
	}) {
		return nil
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
	case shell.pipes(writeOnly).has(p.file(unix.Stdin)):
		return false // after exec > >(tee log), the clean-up would die of a broken pipe
	case isOfType(p.file(unix.Stdin), fs.ModeSocket) && !p.hasOpen(unix.Stdin, shell.descriptor(unix.Stdin)):
		return false // ksh joins a pipeline by sockets, whose other end does not show
	case shell.shell() == "zsh": // its & leaves stdin as it is
		return !p.catches(unix.SIGINT)
	case p.catches(unix.SIGINT), shell.shell() == "bash", shell.ignores(unix.SIGQUIT):
		// Either p has undone the traces in its signals, as servers do, or its shell is bash, under
		// any name, which undoes them in a subshell. We may not look at the stdin of another user's
		// process.
		mode := p.accessMode(unix.Stdin)
		reopened := p.hasOpen(unix.Stdin, os.DevNull) && mode != shell.accessMode(unix.Stdin)
		return p.file(unix.Stdin) != nil && !reopened && !p.hasOwnNullStdin(shell)
	}
	return true
}

// The access modes of a descriptor, as its link in /proc shows them.
const readOnly, writeOnly fs.FileMode = 0o400, 0o200

func (p process) accessMode(fd int) fs.FileMode {
	link, err := os.Lstat(p.descriptor(fd))
	if err != nil {
		return 0
	}
	return link.Mode() & (readOnly | writeOnly)
}

type pipes []fs.FileInfo

func (all pipes) has(file fs.FileInfo) bool {
	return slices.ContainsFunc(all, func(pipe fs.FileInfo) bool { return os.SameFile(pipe, file) })
}

// pipes returns those that p has open in one mode.
func (p process) pipes(mode fs.FileMode) (found pipes) {
	for _, fd := range numberedEntries(fmt.Sprintf("/proc/%d/fd", p.pid)) {
		if file := p.file(fd); isOfType(file, fs.ModeNamedPipe) && p.accessMode(fd) == mode {
			found = append(found, file)
		}
	}
	return found
}

// file returns what a descriptor of p leads to; nil if we may not look.
func (p process) file(fd int) fs.FileInfo {
	file, _ := os.Stat(p.descriptor(fd))
	return file
}

func isOfType(file fs.FileInfo, t fs.FileMode) bool { return file != nil && file.Mode()&t != 0 }
