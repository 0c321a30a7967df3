package run

import (
	"cmp"
	"io/fs"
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
	return func() error {
		j.noteTerm(found)
		return j.terminate(found)
	}
}

// noteTerm records that processes get TERM, so that they get no other as leftovers.
func (j *job) noteTerm(f foreground) {
	reached := f.reached()
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, p := range reached {
		j.termed = append(j.termed, p.process)
	}
}

// foreground is the processes that have to end before a trap can run, in the order of their TERM.
type foreground []foregroundProcess

type foregroundProcess struct {
	procStat
	su      process    // its parent, if that passes TERM on
	writers []process  // of a filter in a pipeline: the programs before it that handle TERM
	below   foreground // its own
}

// foregroundOf returns the foreground of p. underTrap says that p is itself in the foreground of a
// shell with a trap.
func foregroundOf(p procStat, underTrap bool) (found foreground) {
	diesOfTerm := underTrap && !p.catches(unix.SIGTERM) && !p.ignores(unix.SIGTERM)
	switch {
	case p.shell() != "" && (p.catches(unix.SIGTERM) || diesOfTerm): // bash catches it for EXIT, too
		return pipelineOf(p.foregroundChildren())
	case p.isSu():
		for _, child := range p.children() {
			if steps := foregroundOf(child, underTrap); child.shell() != "" && steps != nil {
				found = append(found, foregroundProcess{procStat: child, su: p.process, below: steps})
			}
		}
	case diesOfTerm: // as xargs and flock do, whose work would go on beside the clean-up
		for _, child := range p.children() {
			if child.session == p.session {
				found = append(found, foregroundProcess{procStat: child, below: foregroundOf(child, true)})
			}
		}
	}
	return found
}

// pipelineOf puts the last stage of a pipeline first. Otherwise it could see the end of its input
// and succeed, and the script would take a part of the data for all.
func pipelineOf(stages []procStat) (found foreground) {
	var writers []process
	for _, stage := range stages {
		p := foregroundProcess{procStat: stage, below: foregroundOf(stage, true)}
		if isOfType(stage.file(unix.Stdin), fs.ModeNamedPipe) && (stage.onlyForked || !stage.catches(unix.SIGTERM)) {
			p.writers = writers
		}
		for _, each := range (foreground{p}).reached() {
			if each.catches(unix.SIGTERM) {
				writers = append(writers, each.process)
			}
		}
		found = slices.Insert(found, 0, p)
	}
	return found
}

// reached returns all processes that job.terminate reaches. timeout passes TERM on to its whole group,
// which may outlast it.
func (f foreground) reached() (all []procStat) {
	for _, p := range f {
		all = append(append(all, p.procStat), p.below.reached()...)
		if p.program != "timeout" {
			continue
		}
		for _, pid := range descendants(p.pid, readChildren) {
			if group, _ := unix.Getpgid(pid); group == p.pid {
				stat, _ := readStat(pid)
				all = append(all, stat)
			}
		}
	}
	return all
}

// terminate sees to it that each process gets TERM, and a parent before its children.
func (j *job) terminate(f foreground) (err error) {
	for _, p := range f {
		switch {
		case p.su != process{}:
			p.su.awaitRelay()
		case j.postpone(p):
			continue
		default:
			err = cmp.Or(err, p.signal(unix.SIGTERM))
		}
		err = cmp.Or(err, j.terminate(p.below))
	}
	return err
}

// postpone returns whether p is a filter, such as tee, that will get its TERM later. Its writers
// would die of a broken pipe with their last words. We keep its input open meanwhile, so that it
// cannot end with a success. The wait, and its goroutine, end soon after the writers have, or once p
// leaves its input unread: such a stage does work of its own, and its writers may be waiting for it.
func (j *job) postpone(p foregroundProcess) bool {
	if p.writers == nil {
		return false
	}
	input, err := unix.Open(p.descriptor(unix.Stdin), unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	go func() {
		defer unix.Close(input)
		// The pauses are added up, because the clock runs on while a busy machine stalls p, too.
		for paused := time.Duration(0); paused < lastWords; paused += jobInterval {
			time.Sleep(jobInterval)
			if unread, _ := unix.IoctlGetUint32(input, unix.TIOCINQ); unread == 0 && slices.ContainsFunc(p.writers, process.runs) {
				paused = 0
			}
		}
		if now, _ := readStat(p.pid); now.process == p.process { // a loop may be at a later step
			due := foreground{{procStat: now, below: foregroundOf(now, true)}}
			j.noteTerm(due)
			_ = j.terminate(due)
		}
	}()
	return true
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
	j.mu.Lock()
	defer j.mu.Unlock()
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
