//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// job is a command and the processes that it has started: its process group, and on Linux every
// descendant of root in our session or in one of suSessions.
type job struct {
	group int // the command's PID
	// root adopts the job's orphans; zero: only the group is known.
	root process
	// rootHasOthers says that root's descendants in our session may be no part of the job.
	rootHasOthers bool
	sessions      *suSessions
	commandIsSu   bool

	groupEnded atomic.Bool // its number may be another group's by now

	mu     sync.Mutex // guards termed
	termed []process  // those besides the command that get TERM one by one
}

// process identifies a process, even after its PID was reused.
type process struct {
	pid     int
	started uint64 // in clock ticks since boot
}

// isSearchable returns whether p's descendants can be found.
func (p process) isSearchable() bool { return p != process{} }

// member is a process of a job.
type member struct {
	process
	// hearsFromSu says that a TERM of ours could be its second. su passes TERM on to its child, and
	// some versions of sudo to the child's whole group.
	hearsFromSu bool
}

// isSu returns whether a program may open a session for a command of another user.
func isSu(program string) bool { return program == "su" || program == "runuser" || program == "sudo" }

// maxFreezes bounds the searches before KILL: a process that we may not signal can go on forking.
const maxFreezes = 3

// kill ends the job. It stops the processes first, so that no su dies before its session is known,
// and none opens a session during the search.
func (j *job) kill() (err error) {
	j.sessions.keep()
	if j.root.isSearchable() {
		_ = j.signalGroup(unix.SIGSTOP)
	}
	others := map[process]bool{}
	for range maxFreezes {
		known := len(others)
		for _, m := range j.others() {
			others[m.process] = true
			_ = m.signal(unix.SIGSTOP)
		}
		if len(others) == known {
			break
		}
	}
	for p := range others {
		err = cmp.Or(err, p.signal(unix.SIGKILL))
	}
	// The group comes last: the death of sudo hangs up its terminal, which continues its session.
	return cmp.Or(j.signalGroup(unix.SIGKILL), err)
}

// signal sends a signal to each process once. The group comes first, because that takes no search.
func (j *job) signal(s unix.Signal) error {
	err := j.signalGroup(s)
	return cmp.Or(err, j.signalOthers(s))
}

// signalOthers sends a signal to the processes outside the command's group.
func (j *job) signalOthers(s unix.Signal) (err error) {
	for _, m := range j.others() {
		if s != unix.SIGTERM || !m.hearsFromSu {
			err = cmp.Or(err, m.signal(s))
		}
	}
	return err
}

// others returns the processes outside the command's group.
func (j *job) others() []member {
	return slices.DeleteFunc(j.members(), func(m member) bool {
		group, _ := unix.Getpgid(m.pid)
		return group == j.group && !j.groupEnded.Load()
	})
}

// signalGroup sends a signal to the command's process group. It is no error if the group has ended.
func (j *job) signalGroup(s unix.Signal) error {
	if j.groupEnded.Load() {
		return nil
	}
	err := killGroup(unix.Kill, j.group, s, zombieWait)
	if errors.Is(err, unix.ESRCH) {
		j.groupEnded.Store(true)
		return nil
	}
	return err
}

// killGroup repeats a signal that is refused, for up to wait. Signal 0 is a poll, and never waits.
func killGroup(kill func(int, unix.Signal) error, group int, s unix.Signal, wait time.Duration) error {
	for end := time.Now().Add(wait); ; time.Sleep(time.Millisecond) {
		if err := kill(-group, s); s == 0 || !errors.Is(err, unix.EPERM) || !time.Now().Before(end) {
			return err
		}
	}
}

// signalLeader sends a signal to the command. It is no error if the command has just ended.
func (j *job) signalLeader(s unix.Signal) error {
	if err := unix.Kill(j.group, s); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

// hasGroup returns whether a process of the command's group is left. Once the command has exited,
// call it often enough to notice the group's end before its number is reused.
func (j *job) hasGroup() bool {
	_ = j.signalGroup(0)
	return !j.groupEnded.Load()
}

// reap collects this process's dead children, and returns whether the job has ended. Only root may
// call it, after the command's exit.
//
// The search cannot miss a process that forks and exits meanwhile: it or one of its ancestors is
// our child, and stays visible until the next call.
func (j *job) reap() (ended bool) {
	for {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		if pid <= 0 && !errors.Is(err, unix.EINTR) {
			return !j.hasGroup() && (errors.Is(err, unix.ECHILD) || len(j.members()) == 0)
		}
	}
}

// waitFor waits until a child stops or ends. Meanwhile it collects the other children that end:
// orphans that we have adopted.
func waitFor(child int) (unix.WaitStatus, error) {
	for {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(-1, &ws, unix.WUNTRACED, nil)
		if pid == child || err != nil && !errors.Is(err, unix.EINTR) {
			return ws, err
		}
	}
}
