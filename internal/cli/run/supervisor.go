package run

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
)

const (
	// jobInterval is how often to check whether the job has ended, after the command has.
	jobInterval = 10 * time.Millisecond
	// deadlineInterval is how often to check the deadline: timers stop while the machine is
	// suspended.
	deadlineInterval = time.Second
	// killInterval is how often to repeat KILL, because the job may have new processes.
	killInterval = 50 * time.Millisecond
	// killTimeout is how long a process may take to die of KILL. After that it is a survivor.
	killTimeout = 10 * time.Second
	// echoWindow is how long a repeated stop signal counts as the same request. timeout signals its
	// child and then its group, and many programs skip their clean-up after a second TERM.
	echoWindow = 200 * time.Millisecond
)

// supervisor ends a whole job before the deadline of its lock. Its loop never waits for a server or
// for stderr.
type supervisor struct {
	lock    *redlock.Lock // set by run, then read-only, like the others of this group
	child   *child
	term    *terminal
	signals <-chan os.Signal
	routing routing
	stalls  *stallWatch
	grace   time.Duration
	guarded bool                       // the pool has a restart guard
	reason  func(*redlock.Lock) string // why its grace has begun
	log     *cli.Logger

	stage      stage
	leftovers  leftovers
	survivors  survivors
	status     status
	stopSignal os.Signal // that has told the job to stop; nil if none has
	stoppedAt  time.Time // when stopSignal came
	endedByUs  bool      // we ended it, because its lock had expired or was about to
	termed     reach     // how much of the job has had TERM, our own or a forwarded one
	lostAt     time.Time // when we learned of a loss that leaves a grace
	killedAt   time.Time // when KILL was first sent
}

// reach is a part of a job. Each reach includes those before it.
type reach int

const (
	reachNone reach = iota
	reachCommand
	reachForeground // the programs for which the command, a script with a trap, was waiting
	reachGroup      // the command's process group
	reachJob
)

// watch returns once the whole job has ended, or redlock has given up on its survivors.
func (s *supervisor) watch() {
	detach := s.term.attach(s.child)
	defer detach()
	ending, lost := s.lock.Context().Done(), s.lock.Lost()
	timer := time.NewTimer(deadlineInterval)
	defer timer.Stop()
	for s.stage != jobEnded {
		if s.givesUp() {
			s.child.killWatcher()
			return
		}
		timer.Reset(s.enforce())
		select {
		case ev := <-s.child.events:
			s.handleEvent(ev)
		case sig := <-s.signals:
			s.forward(sig)
		case <-ending:
			ending = nil
		case <-lost:
			lost = nil
		case <-timer.C:
		}
	}
}

// action is what the supervisor does to the job. Each action includes those before it.
type action int

const (
	actNone action = iota
	actTerm
	actKill
)

// nextAction returns what to do if the lock ends in left, and when to check again. ending says that
// the lock's ctx has ended, which WithGrace times. A renewal during the grace takes no TERM back,
// but it puts the KILL off.
//
//	------ actNone ------|----- actTerm -----|--- actKill ---|
//	                   grace              grace/3        deadline
func nextAction(ending bool, left, grace time.Duration) (action, time.Duration) {
	untilKill := left - grace/3
	switch {
	case untilKill <= 0:
		return actKill, killInterval
	case ending:
		return actTerm, min(untilKill, deadlineInterval)
	}
	return actNone, min(untilKill, deadlineInterval)
}

// isEnding returns whether the work under a lock must stop. The timer of its grace stands still
// while the machine is suspended, but Err reads the clocks, and begins a grace that is due.
func isEnding(lock *redlock.Lock) bool { return lock.Err() != nil || lock.Context().Err() != nil }

// enforce does what is due now, and returns how long to wait before the next call.
func (s *supervisor) enforce() time.Duration {
	// 1. How long is the lock still held?
	ending := isEnding(s.lock) // first, or a loss between the two readings would look like a grace
	deadline := s.deadline()
	left := time.Until(deadline)
	next, wait := nextAction(ending, left, s.grace)
	if !s.killedAt.IsZero() {
		next, wait = actKill, killInterval // a late renewal does not save the rest of a job
	}
	if next != actKill {
		s.child.setKillTime(s.killTime(deadline))
		// The watcher must learn of a renewal well before its old time to kill.
		wait = min(wait, left/8)
	}

	// 2. The command has exited, and processes of the job are left.
	if s.stage == commandExited {
		s.child.checkGroup()
		wait = min(wait, pollInterval(time.Since(s.leftovers.since)))
		if next != actKill {
			s.superviseLeftovers(next == actTerm)
			return wait
		}
	}

	// 3. End the job before the deadline.
	switch next {
	case actTerm:
		s.terminate(left)
	case actKill:
		s.kill()
	}
	return wait
}

// deadline returns by when the job must have ended. After a loss that leaves a grace, the job has
// all of it before killTime, if that fits.
func (s *supervisor) deadline() time.Time {
	// Read ValidUntil first, or a loss between the two readings would look like an expiry.
	valid := s.lock.ValidUntil()
	lost := s.loss()
	if lost == nil || !s.leavesGrace(lost.Reason) {
		return valid
	}
	now := time.Now()
	if s.lostAt.IsZero() {
		s.lostAt = now
	}
	// Only the wall clock counts a suspend.
	left := min(lost.Deadline.Sub(now), lost.Deadline.Round(0).Sub(now))
	return now.Add(min(left, s.grace+s.grace/3-now.Sub(s.lostAt)))
}

// leavesGrace returns whether the job gets time to stop after a loss. The keys of a revoked lock
// keep others out until they expire. Without a restart guard, a rival may have had the lock ever
// since the nodes lost it, so KILL at once would only cost the job its clean-up.
func (s *supervisor) leavesGrace(why redlock.LossReason) bool {
	return why == redlock.LossRevoked || why == redlock.LossTaken && !s.guarded
}

// loss returns nil unless the lock is lost.
func (s *supervisor) loss() *redlock.LostError {
	var lost *redlock.LostError
	errors.As(s.lock.Err(), &lost)
	return lost
}

// killTime returns when actKill begins.
func (s *supervisor) killTime(deadline time.Time) time.Time { return deadline.Add(-s.grace / 3) }

// firstKillTime is killTime for a command that has yet to start. In a grace that time has come: it
// would get TERM at once.
func (s *supervisor) firstKillTime() time.Time {
	if isEnding(s.lock) {
		return time.Now()
	}
	return s.killTime(s.lock.ValidUntil())
}

// terminate sends TERM to the job while the command runs, once.
func (s *supervisor) terminate(left time.Duration) {
	if s.endedByUs {
		return
	}
	s.endedByUs = true
	signalled := s.child.keepSessions(syscall.SIGTERM)
	untilKill := (left - s.grace/3).Round(time.Millisecond)
	if s.termed != reachNone {
		s.log.Printf("KILL in %v to the command, which has had TERM: %s", untilKill, s.reason(s.lock))
	} else if lost := s.loss(); lost != nil {
		s.log.Printf("TERM to the command, and KILL in %v: %s", untilKill, cli.Reason(lost))
	} else {
		s.log.Printf("TERM to the command, because its lock ends in %v: %s", left.Round(time.Millisecond), s.reason(s.lock))
	}
	if !s.routing.isDirect(syscall.SIGTERM) {
		s.terminateJob()
	} else if s.termed == reachNone {
		s.reportSignalError(s.withForeground(s.child.terminateCommand))
		s.termed = max(s.termed, reachCommand)
	}
	signalled() // soon, or it finds the su of a clean-up
	s.stalls.noteTerm()
	_ = s.child.wake() // a stopped process does not handle TERM
}

// withForeground calls terminateCommand. If the command is a script with a trap, it then sends TERM
// to the programs in its foreground. Only the first TERM does, for a later one would hit the
// clean-up.
func (s *supervisor) withForeground(terminateCommand func() error) error {
	var terminateForeground func() error
	if s.routing.direct == allButInterrupt && s.stage == commandRuns && s.termed == reachNone {
		terminateForeground = s.child.findForeground()
	}
	if err := terminateCommand(); err != nil || terminateForeground == nil {
		return err
	}
	s.termed = max(s.termed, reachForeground)
	return terminateForeground()
}

// terminateJob sends TERM to the processes that have had none, because many programs take a second
// TERM as an order to skip their clean-up. A process that has joined the command's group since the
// group's TERM gets none either: it is likely a part of that clean-up.
//
// The command must have exited if it alone has had TERM.
func (s *supervisor) terminateJob() {
	switch s.termed {
	case reachNone, reachCommand:
		s.reportSignalError(s.child.terminate())
	case reachForeground:
		s.reportSignalError(s.child.terminateOrphans())
		return // the workers of a program that is still stopping have had none
	case reachGroup:
		s.reportSignalError(s.child.terminateOthers())
	}
	s.termed = reachJob
}

// kill sends KILL to the job. If TERM was not sent yet, it sends that first, so that a process that
// is quick can still write a message.
func (s *supervisor) kill() {
	if s.termed == reachNone {
		_ = s.send(syscall.SIGTERM) // not to the whole job: a search would delay KILL
	}
	if err := s.killJob(); s.noteKill() {
		s.reportSignalError(err)
	}
}

// noteKill records a KILL, ours or the watcher's, and returns whether it is the first.
func (s *supervisor) noteKill() bool {
	if !s.killedAt.IsZero() {
		return false
	}
	s.killedAt = time.Now()
	s.noteCutByLock()
	if lost := s.loss(); lost != nil {
		s.log.Printf("KILL to %s: %s", s.remainder(), cli.Reason(lost))
	} else {
		s.log.Printf("KILL to %s, because its lock was about to expire", s.remainder())
	}
	return true
}

// noteCutByLock records that the lock ends the job. Leftovers count as the job only if they are
// awaited: a leader whose command has exited must not campaign again for their sake.
func (s *supervisor) noteCutByLock() {
	s.endedByUs = s.endedByUs || s.stage == commandRuns || s.leftovers.rule == awaitLeftovers
	s.noteCutBySignal(syscall.SIGTERM)
}

// remainder names what still runs, for a message.
func (s *supervisor) remainder() string {
	if s.stage == commandRuns {
		return "the command"
	}
	return "the rest of the job"
}

// reportSignalError says that a signal could not be sent.
func (s *supervisor) reportSignalError(err error) {
	if err != nil {
		s.log.Printf("cannot signal the command: %v", err)
	}
}

// handleEvent handles a stop or the exit of the command, the end of the job, or its survivors.
func (s *supervisor) handleEvent(ev childEvent) {
	if ev.Survivors != "" {
		s.nameSurvivors(ev.Survivors)
		return
	}
	if ev.Stage == commandRuns {
		s.handleStop(ev.Stopped)
		return
	}
	if ev.Unwatched {
		s.log.Printf("KILL to %s, because redlock's helper process, job-watcher, has died", s.remainder())
		s.noteCutBySignal(ev.Status.Signal)
	}
	if ev.Overdue {
		s.noteKill()
	}
	if s.stage == commandRuns {
		s.leftovers.since, s.status = time.Now(), ev.Status
		s.term.takeBack(s.child) // so that Ctrl-C ends the wait for leftovers
	}
	s.stage = ev.Stage
}

// handleStop stops redlock with its command, if a shell expects that. Meanwhile only the watcher
// keeps the deadline.
func (s *supervisor) handleStop(by os.Signal) {
	suspend, proceed := s.term.onStop(s.child, by)
	if suspend {
		s.log.Printf("%s is stopped, and its lock is not renewed: continue it within %v", s.remainder(),
			time.Until(s.killTime(s.lock.ValidUntil())).Truncate(time.Second))
		s.log.Flush(killInterval)
		s.term.suspend(s.child)
		// The shell has continued redlock. If the lock was lost meanwhile, the command stays
		// stopped, and enforce kills it.
		proceed = s.lock.Err() == nil
		if proceed && s.stage == commandRuns {
			s.term.give(s.child)
		}
	}
	if proceed {
		_ = s.child.resume()
	} else if !suspend && s.killedAt.IsZero() { // our own KILL begins with a stop
		s.stalls.noteStop(s.child.pid())
	}
}

// forward passes a signal from outside on. The terminal sends Ctrl-C to the command's group only,
// so the command never gets it twice.
func (s *supervisor) forward(sig os.Signal) {
	if isContinue(sig) && s.lock.Err() != nil {
		return // the command must not run without its lock
	}
	if sig == s.stopSignal && time.Since(s.stoppedAt) < echoWindow {
		return
	}
	s.survivors.noteSignal(sig)
	if sig == syscall.SIGTERM {
		s.stalls.noteTerm()
	}
	if s.isStop(sig) || s.awaitsLeftovers() && s.stopsLeftovers(sig) {
		signalled := s.child.keepSessions(s.term.excusable(s.child, sig))
		defer signalled()
		s.stopSignal, s.stoppedAt = sig, time.Now()
		if s.awaitsLeftovers() {
			return // enforce sends them TERM, which must not come twice
		}
	} else if s.stage == commandExited && slices.Contains(reloadSignals, sig) {
		return // it is for the command, and would kill leftovers unnoticed
	}
	if sig == syscall.SIGTERM {
		s.reportSignalError(s.withForeground(func() error { return s.send(sig) }))
	} else {
		s.reportSignalError(s.send(sig))
	}
	if isSuspend(sig) && s.stage == commandExited {
		s.handleStop(sig) // the watcher reports only the stops of the command
	}
}

// isStop returns whether a signal tells the job to end.
func (s *supervisor) isStop(sig os.Signal) bool {
	return sig == os.Interrupt || sig == syscall.SIGTERM || s.term.isHangUp(sig)
}

// send sends a signal to the command's group, or to the command alone.
func (s *supervisor) send(sig os.Signal) (err error) {
	reached := reachCommand
	switch {
	case !s.routing.isDirect(sig):
		reached, err = reachGroup, s.child.signal(sig)
	case s.stage == commandRuns:
		err = s.child.signalCommand(sig)
	}
	if sig == syscall.SIGTERM {
		s.termed = max(s.termed, reached)
	}
	return err
}
