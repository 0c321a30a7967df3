package run

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// findProcess returns zero if the process has ended, or if /proc is missing or belongs to another
// PID namespace.
func findProcess(pid int) process {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return process{}
	}
	stat, _ := readStat(pid)
	return stat.process
}

// descendants returns p's descendants in our session. Of the zombies it returns only p's own
// children: a parent that has left the session may never collect its own.
func (p process) descendants() (found []process) {
	if p == (process{}) {
		return nil
	}
	ours, _ := unix.Getsid(0)
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		// Getsid is far cheaper than a file in /proc, and never blocks.
		if session, err := unix.Getsid(pid); err == nil && session != ours {
			continue
		}
		if stat, ok := readStat(pid); ok && stat.session == ours && (!stat.zombie || stat.parent == p.pid) && p.isAncestorOf(stat) {
			found = append(found, stat.process)
		}
	}
	return found
}

func (p process) isAncestorOf(descendant procStat) bool {
	for at := descendant; at.started >= p.started && at.parent != 0; {
		parent, ok := readStat(at.parent)
		if !ok {
			// Either we may not see the parent, or it has just ended and its children have a new
			// one.
			if again, ok := readStat(at.pid); ok && again.parent == at.parent {
				return false
			}
			if parent, _ = readStat(descendant.pid); parent.process != descendant.process {
				return false
			}
		} else if parent.process == p {
			return true
		}
		at = parent
	}
	return false
}

// signal sends a signal. It is no error if the process has ended.
func (p process) signal(s unix.Signal) error {
	// The handle is a pidfd, so the process that we check is the one that we signal.
	handle, err := os.FindProcess(p.pid)
	if err != nil {
		return err
	}
	defer handle.Release()
	if now, _ := readStat(p.pid); now.process != p {
		return nil
	}
	if err := handle.Signal(s); !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

func (p process) isStopped() bool {
	now, _ := readStat(p.pid)
	return now.process == p && now.stopped
}

// name returns "" if the process has ended. It leaves out the arguments, which may have passwords.
func (p process) name() string {
	name, _ := os.ReadFile("/proc/" + strconv.Itoa(p.pid) + "/comm")
	return strings.TrimSuffix(string(name), "\n")
}

// procStat is a part of /proc/PID/stat.
type procStat struct {
	process
	parent, session int
	zombie          bool // all its threads have exited
	stopped         bool // by a signal
}

func readStat(pid int) (procStat, bool) {
	// The fields are counted from behind the name, which may have any character.
	const state, ppid, session, threads, starttime = 0, 1, 3, 17, 19
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	// A process without threads is being collected.
	if err != nil || len(fields) <= starttime || fields[threads] == "0" {
		return procStat{}, false
	}
	stat := procStat{process: process{pid: pid}, zombie: fields[state] == "Z" && fields[threads] == "1", stopped: fields[state] == "T"}
	stat.parent, _ = strconv.Atoi(fields[ppid])
	stat.session, _ = strconv.Atoi(fields[session])
	stat.started, _ = strconv.ParseUint(fields[starttime], 10, 64)
	return stat, true
}
