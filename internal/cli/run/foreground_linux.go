package run

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A shell runs a trap only once the programs in its foreground have ended. If TERM reached the shell
// alone, the script would finish its step, clean up, and go on. So these programs get TERM, too, but
// their own workers do not. Nor does what the script has started with &, because its trap may wait
// for that, or pass TERM on. A process that could be either is spared.

// findForeground returns a function that sends TERM to the foreground programs of the command; nil
// if it has none. Search before the command's TERM, or the programs of its clean-up would be found.
// Send after it, or the shell could begin its next step.
func (j *job) findForeground() (terminate func() error) {
	if !j.root.isSearchable() {
		return nil
	}
	command, _ := readStat(j.group)
	found := foregroundOf(command, false)
	if len(found) == 0 {
		return nil
	}
	return func() (err error) {
		for _, p := range found {
			j.termed = append(j.termed, p.process)
			if p.su != (process{}) {
				p.su.awaitRelay()
			} else {
				err = cmp.Or(err, p.signal(unix.SIGTERM))
			}
		}
		return err
	}
}

// foregroundProcess is a process that has to end before a trap can run.
type foregroundProcess struct {
	process
	su process // its parent, if that passes TERM on
}

// foregroundOf returns the foreground of p, through further shells, and each shell before its own.
// underTrap says that p is in the foreground of a shell with a trap.
func foregroundOf(p procStat, underTrap bool) (found []foregroundProcess) {
	// bash also catches TERM for a trap on EXIT.
	isScript := p.shell() != "" && (p.catches(unix.SIGTERM) || underTrap && !p.ignores(unix.SIGTERM))
	if !isScript && !p.isSu() {
		return nil
	}
	// The end of a pipeline comes first. Otherwise it could see the end of its input and succeed, and
	// the script would take a part of the data for all.
	for _, pid := range slices.Backward(readChildren(p.pid)) {
		switch child, ok := readStat(pid); {
		case !ok || child.zombie:
		case isScript && child.isInForegroundOf(p):
			found = append(found, foregroundProcess{process: child.process})
			found = append(found, foregroundOf(child, true)...)
		case !isScript && child.shell() != "":
			if steps := foregroundOf(child, underTrap); steps != nil {
				found = append(append(found, foregroundProcess{child.process, p.process}), steps...)
			}
		}
	}
	return found
}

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

// isInForegroundOf returns whether a shell is sure to wait for its child p. See background_linux.go
// for the traces of &.
func (p procStat) isInForegroundOf(shell procStat) bool {
	ownGroup, _ := unix.Getpgid(p.pid)
	shellsGroup, _ := unix.Getpgid(shell.pid)
	switch {
	case p.ignores(unix.SIGINT) && !shell.ignores(unix.SIGINT), p.ignores(unix.SIGQUIT) && p.shell() == "":
		return false
	case ownGroup != shellsGroup && p.session == shell.session && p.program != "timeout":
		return false // after set -m, & leaves no trace
	case p.readsOutputOf(shell.process):
		return false // the clean-up would die of a broken pipe
	case shell.shell() == "zsh": // its & leaves stdin as it is
		return !p.catches(unix.SIGINT)
	case p.catches(unix.SIGINT), shell.ignores(unix.SIGQUIT):
		// Either p has undone the traces in its signals, as servers do, or its shell is bash, which
		// undoes them in a subshell. We may not look at the stdin of another user's process.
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

// accessMode returns whether a descriptor of p is open for reading and for writing, as a file's
// permissions for its owner.
func (p process) accessMode(fd int) fs.FileMode {
	link, err := os.Lstat(p.descriptor(fd))
	if err != nil {
		return 0
	}
	return link.Mode() & 0o600
}

// maxRelay is how long su may take to pass a signal on.
const maxRelay = 100 * time.Millisecond

// awaitRelay returns once su, which a TERM has just woken, has passed that on and sleeps again.
func (p process) awaitRelay() {
	for end := time.Now().Add(maxRelay); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if su, _ := readStat(p.pid); su.process != p || su.sleeping || su.zombie {
			return
		}
	}
}

// terminateOrphans sends TERM to the processes that have had none, unless they descend from a
// living one that has: that passes TERM on as it sees fit. Call it again when some have ended.
func (j *job) terminateOrphans() (err error) {
	members := j.members() // first, or a child that is started meanwhile would not be spared
	spared := map[int]bool{}
	j.termed = slices.DeleteFunc(j.termed, func(p process) bool { now, _ := readStat(p.pid); return now.process != p })
	for _, p := range j.termed {
		if !spared[p.pid] {
			for _, pid := range append(descendants(p.pid, readChildren), p.pid) {
				spared[pid] = true
			}
		}
	}
	for _, m := range members {
		if !spared[m.pid] && !m.hearsFromSu {
			j.termed, err = append(j.termed, m.process), cmp.Or(err, m.signal(unix.SIGTERM))
		}
	}
	return err
}
