package run

import (
	"cmp"
	"os"
	"slices"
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
			j.termed = append(append(j.termed, p.process), p.relaysTo()...)
			err = cmp.Or(err, p.terminate())
		}
		return err
	}
}

// foregroundProcess is a process that has to end before a trap can run.
type foregroundProcess struct {
	procStat
	su      process   // its parent, if that passes TERM on
	writers []process // of a filter in a pipeline: the programs before it that handle TERM
}

// foregroundOf returns the foreground of p, through further shells, and each parent before its
// children. underTrap says that p is in the foreground of a shell with a trap.
func foregroundOf(p procStat, underTrap bool) (found []foregroundProcess) {
	diesOfTerm := underTrap && !p.catches(unix.SIGTERM) && !p.ignores(unix.SIGTERM)
	switch {
	case p.shell() != "" && (p.catches(unix.SIGTERM) || diesOfTerm): // bash catches it for EXIT, too
		return pipelineOf(p.foregroundChildren())
	case p.isSu():
		for _, child := range p.children() {
			if steps := foregroundOf(child, underTrap); child.shell() != "" && steps != nil {
				found = append(append(found, foregroundProcess{procStat: child, su: p.process}), steps...)
			}
		}
	case diesOfTerm: // as xargs and flock do, whose work would go on beside the clean-up
		for _, child := range p.children() {
			if child.session == p.session {
				found = append(append(found, foregroundProcess{procStat: child}), foregroundOf(child, true)...)
			}
		}
	}
	return found
}

// pipelineOf returns the stages of a pipeline, each with its foreground. The last stage comes first.
// Otherwise it could see the end of its input and succeed, and the script would take a part of the
// data for all.
func pipelineOf(stages []procStat) (found []foregroundProcess) {
	var writers []process
	for _, stage := range stages {
		all := append([]foregroundProcess{{procStat: stage}}, foregroundOf(stage, true)...)
		if len(all) == 1 && !stage.catches(unix.SIGTERM) && stage.hasPipe(unix.Stdin) {
			all[0].writers = writers
		}
		for _, p := range all {
			if p.catches(unix.SIGTERM) {
				writers = append(writers, p.process)
			}
		}
		found = append(all, found...)
	}
	return found
}

// relaysTo returns the processes to which p will pass TERM on, although they may outlast it. timeout
// signals its whole group.
func (p procStat) relaysTo() (reached []process) {
	if p.program != "timeout" {
		return nil
	}
	for _, pid := range descendants(p.pid, readChildren) {
		if group, _ := unix.Getpgid(pid); group == p.pid {
			reached = append(reached, findProcess(pid))
		}
	}
	return reached
}

// terminate sees to it that p gets TERM.
//
// A filter such as tee gets it only after its writers have stopped, or their last words would kill
// them with a broken pipe. We keep its input open until then, so that it cannot end with a success.
// That goroutine ends soon after the job, at the latest.
func (p foregroundProcess) terminate() error {
	if p.su != (process{}) {
		p.su.awaitRelay()
		return nil
	}
	if p.writers != nil {
		if input, err := os.OpenFile(p.descriptor(unix.Stdin), os.O_WRONLY|unix.O_NONBLOCK, 0); err == nil {
			go func() {
				defer input.Close()
				for slices.ContainsFunc(p.writers, process.runs) {
					time.Sleep(jobInterval)
				}
				time.Sleep(lastWords)
				_ = p.signal(unix.SIGTERM)
			}()
			return nil
		}
	}
	return p.signal(unix.SIGTERM)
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
	j.termed = slices.DeleteFunc(j.termed, func(p process) bool { return !p.runs() })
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
