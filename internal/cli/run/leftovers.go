package run

import (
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
//	-- command --|-- one grace, or --wait-children --|-- one grace --|
//	            exit                                TERM            KILL
//
// The lock's own grace or a stop signal brings TERM forward, and its deadline brings KILL forward.

// maxNamed is how many leftovers a message names.
const maxNamed = 5

// leftovers is what the supervisor knows once the command has exited.
type leftovers struct {
	since  time.Time // the command's exit
	killAt time.Time // zero while they may finish
}

// pollInterval returns how soon to look again for leftovers that have lasted for so long. Most end
// within moments, but a wait of hours must be cheap.
func pollInterval(lasted time.Duration) time.Duration {
	return min(max(lasted/100, jobInterval), 10*jobInterval)
}

// superviseLeftovers does what is due to them. ending says that the work under the lock must stop.
func (s *supervisor) superviseLeftovers(ending bool) {
	stopped := s.stopSignal != nil || s.isStop(s.status.Signal) // Ctrl-C reaches the command, but not us
	overdue := !s.waitChildren && time.Since(s.leftovers.since) >= s.grace
	switch {
	case !s.leftovers.killAt.IsZero():
		if time.Now().After(s.leftovers.killAt) {
			_ = s.killJob()
		}
	case !ending && !stopped && !overdue: // they may finish
	case s.child.isEmpty(): // the watcher has yet to learn that a session of su has left the job
	case ending:
		s.noteCutByLock()
		s.terminateLeftovers("the lock is ending: " + s.reason(s.lock))
	case stopped:
		s.noteCutBySignal(s.stopSignal)
		s.terminateLeftovers("the job was told to stop")
	default:
		s.terminateLeftovers(fmt.Sprintf(
			"they have not ended within the --grace of %v. To wait for them, give --wait-children",
			s.grace.Round(time.Millisecond)))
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

// noteCutBySignal records that a signal ends awaited children, so that the job is no success.
func (s *supervisor) noteCutBySignal(sig os.Signal) {
	if s.waitChildren && s.status.exitCode() == 0 {
		s.status.Signal, _ = sig.(syscall.Signal)
	}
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
