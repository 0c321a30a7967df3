//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// job is a command and the processes that it has started: its process group, and on Linux every
// descendant of root in our session.
type job struct {
	group int // the command's PID
	// root adopts the job's orphans, and has no other children; zero: only the group is known.
	root process

	groupEnded atomic.Bool // its number may be another group's by now
}

// process identifies a process, even after its PID was reused.
type process struct {
	pid     int
	started uint64 // in clock ticks since boot
}

// signal sends a signal to each process once. The group comes first, because that takes no search.
func (j *job) signal(s unix.Signal) error {
	err := j.signalGroup(s)
	return cmp.Or(err, j.signalOthers(s))
}

// signalOthers sends a signal to the processes outside the command's group.
func (j *job) signalOthers(s unix.Signal) (err error) {
	for _, p := range j.root.descendants() {
		if group, _ := unix.Getpgid(p.pid); group != j.group || j.groupEnded.Load() {
			err = cmp.Or(err, p.signal(s))
		}
	}
	return err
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
			return !j.hasGroup() && (errors.Is(err, unix.ECHILD) || len(j.root.descendants()) == 0)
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
