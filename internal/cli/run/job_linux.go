package run

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"time"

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

// members returns root's descendants in our session and in the job's others, which it notes. Of
// the zombies it returns only root's own children: a parent that has left the job may never collect
// its own.
func (j *job) members() []member { return j.search(true) }

// noteSessions notes what members would, at a lower cost.
func (j *job) noteSessions() { j.search(false) }

// search is members. Unless everyone is wanted, it skips the processes in our session that have
// opened no other: reading their state is most of the cost.
func (j *job) search(everyone bool) (found []member) {
	if !j.root.isSearchable() {
		return nil
	}
	f := findings{began: time.Now()}
	all := bySession(j.root.candidates())
	leaders := leadersOf(all)
	ours, _ := unix.Getsid(0)
	sessions := j.sessions.list()
	if !j.rootHasOthers {
		sessions = append(sessions, session{ID: ours})
	}
	for id, pids := range all {
		if s := (session{ID: id}); id != ours && !j.rootHasOthers && !slices.Contains(sessions, s) && j.isLeftBySu(id, pids) {
			sessions = append(sessions, s)
		}
	}
	for i := 0; i < len(sessions); i++ { // the list grows
		s := sessions[i]
		for _, pid := range all[s.ID] {
			if !everyone && s.ID == ours && !slices.ContainsFunc(leaders, func(leader procStat) bool { return leader.parent == pid }) {
				continue
			}
			stat, ok := readStat(pid)
			if !ok || stat.session != s.ID || stat.zombie && stat.parent != j.root.pid || !j.root.isAncestorOf(stat) {
				continue
			}
			m := member{process: stat.process}
			if s.ID != ours {
				parent, _ := readStat(stat.parent)
				m.hearsFromSu, f.inhabited = s.BySudo || parent.isSu(), append(f.inhabited, s)
			}
			found = append(found, m)
			for _, opened := range stat.openedSessions(leaders) {
				f.open = append(f.open, opened)
				if stat.isSu() && !opened.BySudo && stat.hasAbandoned(opened.ID) {
					f.interrupted = append(f.interrupted, opened)
				}
				if !slices.Contains(sessions, opened) {
					sessions = append(sessions, opened)
				}
			}
		}
	}
	j.sessions.note(f)
	return found
}

func bySession(pids []int) map[int][]int {
	all := map[int][]int{}
	for _, pid := range pids {
		// Getsid is far cheaper than a file in /proc, and never blocks.
		if session, err := unix.Getsid(pid); err == nil {
			all[session] = append(all[session], pid)
		} else if stat, ok := readStat(pid); ok {
			all[stat.session] = append(all[stat.session], pid)
		}
	}
	return all
}

// openedSessions returns the sessions whose leader is a child that p may be waiting for, as su and
// setsid -w do. A daemon's parent exits at once, or is a shell that has started it with &.
func (p procStat) openedSessions(leaders []procStat) (opened []session) {
	for _, leader := range leaders {
		if leader.parent == p.pid && (p.isSu() || !leader.isInBackgroundOf(p)) {
			opened = append(opened, session{ID: leader.pid, BySudo: p.program == "sudo"})
		}
	}
	return opened
}

// leadersOf returns the leaders of those sessions that still have one.
func leadersOf(all map[int][]int) (leaders []procStat) {
	for id := range all {
		if leader, ok := readStat(id); ok {
			leaders = append(leaders, leader)
		}
	}
	return leaders
}

// isLeftBySu returns whether a session has the background work of a su that has ended, as after
// su -c 'task &'. Such a su may be gone before any search sees it. Its session has lost its leader,
// like that of a daemon that forks twice, so the processes in there have to tell. A script's su
// mostly starts a server, so there a doubt makes it a daemon.
func (j *job) isLeftBySu(id int, pids []int) bool {
	if leader, ok := readStat(id); ok && !leader.zombie {
		return false
	}
	return slices.ContainsFunc(pids, func(pid int) bool {
		stat, ok := readStat(pid)
		return ok && !stat.zombie && (j.commandIsSu || stat.hasOtherUser() && !stat.mayHideNohup()) &&
			stat.isBackgroundWork() && j.root.isAncestorOf(stat)
	})
}

// hasAbandoned returns whether p sleeps although its child has exited. su collects its child at
// once, except in the two seconds between a signal and its own end.
func (p process) hasAbandoned(child int) bool {
	before, _ := readStat(child)
	parent, _ := readStat(p.pid)
	after, _ := readStat(child)
	return before.zombie && parent.sleeping && after.zombie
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
	now, _ := readStat(p.pid)
	return now.program
}
