package run

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// Survivors are the processes of a job that KILL does not end: they belong to another user, or
// hang in the kernel. They keep the lock until it is lost, or the operator has redlock give up.
//
//	--|-- killTimeout --|-- the lock is renewed --|-- the lock expires --|
//	KILL        redlock names them           TERM or INT

// errGaveUp stands in for a loss in the last message of a redlock that was told to give up.
var errGaveUp = errors.New("a signal has ended the wait for the job, and the lock is left to expire")

// survivors is what the supervisor knows of them.
type survivors struct {
	since   time.Time // the first KILL, for whatever reason
	named   bool      // the operator has been told
	givenUp bool      // and has had redlock give up on them
}

// noteKill records a KILL, and returns whether the processes that are left are survivors.
func (v *survivors) noteKill() bool {
	if v.since.IsZero() {
		v.since = time.Now()
	}
	return time.Since(v.since) > killTimeout
}

// noteSignal records a signal to redlock. An early signal does not count: its sender could not
// know that the job would outlive its lock.
func (v *survivors) noteSignal(sig os.Signal) {
	v.givenUp = v.givenUp || v.named && (sig == os.Interrupt || sig == syscall.SIGTERM)
}

// killJob sends KILL to the job, and names its survivors.
func (s *supervisor) killJob() error {
	err := s.child.kill()
	if s.survivors.noteKill() && !s.survivors.named {
		s.nameSurvivors(nameProcesses(s.child.processNames(), s.child.pid()))
	}
	return err
}

// nameSurvivors tells the operator, once.
func (s *supervisor) nameSurvivors(names string) {
	if s.survivors.named {
		return
	}
	s.survivors.named = true
	outlook := "The lock is kept for them, within any --max-hold. TERM or INT now ends redlock, and they run on without the lock"
	if s.loss() != nil {
		outlook = "The lock is lost"
	}
	s.log.Printf("KILL has not ended %s within %v: end these processes by hand. %s", names, killTimeout, outlook)
}

// givesUp returns whether to stop waiting for the survivors. Until the deadline of a lost lock,
// its remaining keys may keep others out.
func (s *supervisor) givesUp() bool {
	lost := s.loss()
	return s.survivors.givenUp || s.survivors.named && lost != nil && time.Now().After(lost.Deadline)
}
