package run

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// Leftovers are the processes of a job that outlast its command. Some still have work to finish,
// like the gzip of tee >(gzip), and others never end, like a tunnel. The next owner of the lock
// must meet neither.
//
//	-- command --|-- as the leftoverRule says --|-- one grace --|
//	            exit                           TERM            KILL
//
// The lock's own grace or a stop signal brings TERM forward, and its deadline brings KILL forward.

// leftoverRule says how long leftovers may go on, and whether a job succeeds without them.
type leftoverRule int

const (
	// limitLeftovers gives them one grace, and the job fails if they are cut short. It is the default
	// of lead, where they would keep the standbys out.
	limitLeftovers leftoverRule = iota
	// awaitLeftovers counts them as much as the command. It is the default of run.
	awaitLeftovers
	// dropLeftovers gives them one grace, and the user has said that they do not matter.
	dropLeftovers
)

// awaitIf returns what an explicit --wait-children means.
func awaitIf(waitChildren bool) leftoverRule {
	if waitChildren {
		return awaitLeftovers
	}
	return dropLeftovers
}

const (
	maxNamed = 5 // how many leftovers a message names
	// quietWait is how long leftovers are awaited without a message. A filter of the command's output
	// ends within that time, and cron would mail the message after each run.
	quietWait = time.Second
	// lastWords is how long such a filter has after the command has obeyed a stop signal.
	lastWords = 250 * time.Millisecond
)

// leftovers is what the supervisor knows once the command has exited.
type leftovers struct {
	rule   leftoverRule
	since  time.Time      // the command's exit
	named  bool           // the user has been told of the wait
	killAt time.Time      // zero while they may finish
	cutBy  syscall.Signal // what has cut them short, if that fails the job; otherwise 0
}

// pollInterval returns how soon to look again for leftovers that have lasted for so long. Most end
// within moments, but a wait of hours must be cheap.
func pollInterval(lasted time.Duration) time.Duration {
	return min(max(lasted/100, jobInterval), 10*jobInterval)
}

// superviseLeftovers sends TERM, and later KILL, to leftovers whose time is over. ending says that
// the work under the lock must stop.
func (s *supervisor) superviseLeftovers(ending bool) {
	l, lasted := &s.leftovers, time.Since(s.leftovers.since)
	stopped := s.stopSignal != nil && lasted >= lastWords ||
		s.isStop(s.status.Signal) || s.stopsLeftovers(s.status.Signal) // Ctrl-C reaches the command, but not us
	overdue := l.rule != awaitLeftovers && lasted >= s.grace
	switch {
	case !l.killAt.IsZero():
		if time.Now().After(l.killAt) {
			_ = s.killJob()
		} else if s.termed == reachForeground {
			_ = s.child.terminateOrphans()
		}
	case !ending && !stopped && !overdue: // they may finish
		if l.rule == awaitLeftovers && !l.named && lasted >= quietWait {
			s.announceWait()
		}
	case s.child.isEmpty(): // the watcher has yet to learn that a session has left the job
	case ending:
		s.noteCutByLock()
		s.terminateLeftovers("the lock is ending: " + s.reason(s.lock))
	case stopped:
		s.noteCutBySignal(s.stopSignal)
		s.terminateLeftovers("the job was told to stop")
	default:
		s.noteCutBySignal(syscall.SIGTERM)
		s.terminateLeftovers(fmt.Sprintf(
			"they have not ended within the --grace of %v. To wait for them, give --wait-children",
			s.grace.Round(time.Millisecond)))
	}
}

// announceWait says which processes keep the lock, because one that never ends looks like a hang.
func (s *supervisor) announceWait() {
	if s.leftovers.named = true; !s.child.isEmpty() {
		s.log.Notef("the command has exited; keeping the lock until the rest of the job has ended: %s. "+
			"Let the command stop its helpers, and start a daemon with setsid -f nohup PROGRAM >>LOG 2>&1", nameProcesses(s.child.processNames(), s.child.pid()))
	}
}

// terminateLeftovers ends the wait for them.
func (s *supervisor) terminateLeftovers(why string) {
	s.leftovers.killAt = time.Now().Add(s.grace)
	signalled := s.child.keepSessions(syscall.SIGTERM)
	defer signalled()
	what := "TERM"
	switch s.termed {
	case reachJob:
		return
	case reachForeground:
		what = fmt.Sprintf("TERM, except to a program that is stopping, and KILL in %v", s.grace.Round(time.Millisecond))
	case reachGroup:
		what = fmt.Sprintf("KILL in %v", s.grace.Round(time.Millisecond))
	}
	s.log.Printf("the command has exited and left processes behind: %s to %s, because %s",
		what, nameProcesses(s.child.processNames(), s.child.pid()), why)
	s.terminateJob()
	_ = s.child.wake()
}

// awaitsLeftovers returns whether the command has exited, and the rest of the job may finish.
func (s *supervisor) awaitsLeftovers() bool {
	return s.stage == commandExited && s.leftovers.killAt.IsZero()
}

// stopsLeftovers returns whether a signal ends the wait for them, though a command might survive
// it.
func (s *supervisor) stopsLeftovers(sig os.Signal) bool {
	return sig == syscall.SIGQUIT || sig == syscall.SIGHUP && !s.routing.reloads
}

// noteCutBySignal records that a signal ends the leftovers, so that the job is no success.
func (s *supervisor) noteCutBySignal(sig os.Signal) {
	if s.leftovers.rule != dropLeftovers && s.leftovers.cutBy == 0 {
		s.leftovers.cutBy, _ = sig.(syscall.Signal)
	}
}

// exitCode returns the command's. If that is 0 although leftovers were cut short, it names the
// signal instead.
func (s *supervisor) exitCode() int {
	return cmp.Or(s.status.exitCode(), status{Signal: s.leftovers.cutBy}.exitCode())
}

// nameProcesses lists the first few names, or names the process group if there are none.
func nameProcesses(names []string, group int) string {
	switch {
	case len(names) == 0:
		return fmt.Sprintf("process group %d", group)
	case len(names) > maxNamed:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
	}
	return strings.Join(names, ", ")
}
