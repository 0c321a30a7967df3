//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"golang.org/x/sys/unix"
)

// sessionInterval is how often redlock searches for sessions, in case something else ends their su.
// After TERM or Ctrl-C, su stays for two seconds.
const sessionInterval = time.Second

// session is a session with processes of a job.
type session struct {
	ID     int
	BySudo bool // sudo has opened it
}

// suSessions are the sessions that a job's process has opened for a child that it waits for, as su,
// runuser, sudo and setsid -w do. That parent is called su here. Only a living su tells its session
// from a daemon's, so a search has to note the session before su ends.
//
// A session leaves the job soon after its su has ended, because scripts start servers with
// su -c 'nohup server &'; but see job.isLeftBySu. A kept session stays for as long as it has
// processes.
type suSessions struct {
	mu    sync.Mutex // guards the fields below
	seen  map[session]sighting
	since time.Time   // earlier searches no longer count
	kept  bool        // all sessions are kept
	stops []os.Signal // with which redlock has told the job to stop
}

// sighting is what searches have found out about a session.
type sighting struct {
	at   time.Time // the start of the last search that has noted the session
	kept bool
}

// findings are the sessions that one search has found.
type findings struct {
	began       time.Time
	open        []session // with their su
	interrupted []session // with a su that a signal is ending
	inhabited   []session // with any process
}

func (s *suSessions) list() []session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.seen))
}

// note records a search.
func (s *suSessions) note(f findings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.began.Before(s.since) {
		return
	}
	if s.seen == nil {
		s.seen = map[session]sighting{}
	}
	for _, found := range slices.Concat(f.open, f.inhabited) {
		last := s.seen[found]
		last.kept = last.kept || slices.Contains(f.interrupted, found)
		if s.kept || last.kept || slices.Contains(f.open, found) {
			if f.began.After(last.at) {
				last.at = f.began
			}
			s.seen[found] = last
		}
	}
}

// forgetBefore drops the sessions that no search has noted since t.
func (s *suSessions) forgetBefore(t time.Time) {
	s.forget(t, func(sighting) bool { return true })
}

// forgetUnkeptBefore is forgetBefore, but spares kept sessions: one search can miss their work.
func (s *suSessions) forgetUnkeptBefore(t time.Time) {
	s.forget(t, func(last sighting) bool { return !last.kept })
}

func (s *suSessions) forget(t time.Time, may func(sighting) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.After(s.since) {
		s.since = t
	}
	maps.DeleteFunc(s.seen, func(_ session, last sighting) bool { return last.at.Before(t) && may(last) })
}

// adopt gives the watcher the sessions that redlock knows, in place of its own.
func (s *suSessions) adopt(known []session) {
	now := time.Now()
	s.note(findings{began: now, open: known})
	if !s.isKept() {
		s.forgetBefore(now)
	}
}

// keep keeps all sessions, and later ones, too.
func (s *suSessions) keep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = true
}

func (s *suSessions) isKept() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept
}

// keepForStop keeps the sessions that are known now. A later su misses the signal, and may belong
// to a clean-up that starts a server again.
func (s *suSessions) keepForStop(sig os.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.stops, sig) {
		s.stops = append(s.stops, sig)
	}
	for known, last := range s.seen {
		last.kept = true
		s.seen[known] = last
	}
}

// reportsOurStop returns whether the command's status is that of a stop signal from redlock. TERM
// stands for any of them, because one trap often serves several signals.
func (s *suSessions) reportsOurStop(exit status) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	reported := unix.Signal(exit.exitCode() - cli.ExitSignal)
	return slices.ContainsFunc(s.stops, func(sent os.Signal) bool { return reported == sent || reported == unix.SIGTERM })
}

// keepSessions has the work under su stay in the job when su ends. Call it before each signal that
// may end su, and signalled after it, because a session may have opened in between. sig is what
// the command may report of that signal, see reportsOurStop.
func (ch *child) keepSessions(sig os.Signal) (signalled func()) {
	keep := func() {
		ch.job.members()
		ch.job.sessions.keepForStop(sig)
		ch.shareSessions()
	}
	keep()
	return keep
}

// followSessions searches the job periodically, until done is closed. A session outlasts one search
// without its su, so that settleSessions can still keep it.
func (ch *child) followSessions(done <-chan struct{}) {
	tick := time.NewTicker(sessionInterval)
	defer tick.Stop()
	var previous time.Time
	for {
		select {
		case now := <-tick.C:
			ch.job.noteSessions()
			ch.job.sessions.forgetBefore(previous)
			ch.shareSessions()
			previous = now
		case <-done:
			return
		}
	}
}

// settleSessions decides, once the command has exited, whether a su that has just ended has left
// work or daemons.
func (ch *child) settleSessions(exit status) {
	sessions := ch.job.sessions
	// A script reports our own signal after its clean-up, which says nothing about a su in there.
	byUs := sessions.reportsOurStop(exit)
	switch {
	case exit.wasCutShort() && !byUs:
		sessions.keep()
	case !sessions.isKept() && len(sessions.list()) > 0:
		now := time.Now()
		ch.job.members()
		sessions.forgetUnkeptBefore(now)
		ch.shareSessions()
	}
}

// shareSessions has the sessions sent to the watcher. It never blocks.
func (ch *child) shareSessions() {
	select {
	case ch.searched <- struct{}{}:
	default:
	}
}

// wasCutShort returns whether the command was told to stop or killed, or a shell or timeout reports
// that of its child.
func (s status) wasCutShort() bool {
	const timedOut = 124
	code := s.exitCode()
	stops := []unix.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGKILL, unix.SIGTERM}
	return code == timedOut || slices.Contains(stops, unix.Signal(code-cli.ExitSignal))
}
