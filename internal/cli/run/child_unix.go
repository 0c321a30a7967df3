//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/clock"
	"golang.org/x/sys/unix"
)

// seesChildren says that a job lasts until the processes that its command starts have ended.
const seesChildren = true

// child is a started command, the leader of a process group of its own, and redlock's side of the
// connection to its watcher.
type child struct {
	job      job
	watcher  *watcherProcess
	events   chan childEvent    // the last one says that the job has ended
	killAt   chan time.Duration // the latest time that the watcher has not got yet
	searched chan struct{}      // the watcher has not got the sessions of the last search yet
}

// start starts the command under a watcher, which kills the job at killAt.
func start(c command, killAt func() time.Time) (*child, error) {
	w, err := startWatcher(c.env)
	if err != nil {
		return nil, cli.Exitf(cli.ExitCannotExec, "%s was not started, because redlock cannot start its %s: %v", c.args[0], watcherName, err)
	}
	started, err := w.order(c, killAt)
	if started.PID != 0 {
		ch := &child{job: job{group: started.PID, root: w.process, sessions: new(suSessions), commandIsSu: isSu(filepath.Base(c.path))}, watcher: w,
			events: make(chan childEvent, 16), killAt: make(chan time.Duration, 1), searched: make(chan struct{}, 1)}
		go ch.send(w)
		go ch.receive(w)
		go ch.followSessions(w.exited)
		return ch, nil
	}
	w.close()
	switch {
	case err != nil:
		return nil, cli.Exitf(cli.ExitCannotExec, "redlock's %s ended while it started %s: %v", watcherName, c.args[0], err)
	case started.Late:
		return nil, errStartedLate
	}
	return nil, startError(c.args[0], explainStart(started.Errno))
}

// setKillTime moves the time at which the watcher kills the job. It never blocks.
func (ch *child) setKillTime(at time.Time) {
	select {
	case <-ch.killAt:
	default:
	}
	ch.killAt <- onSharedClock(at)
}

// onSharedClock converts a time. A pause between its two readings makes the result earlier, never
// later.
func onSharedClock(t time.Time) time.Duration { return clock.Machine() + time.Until(t) }

// send passes the times to kill and the sessions on, until the watcher has exited. receive notices
// a broken connection.
func (ch *child) send(w *watcherProcess) {
	var at time.Duration
	var searched <-chan struct{} // nil until there is a time to send with the sessions
	for {
		select {
		case at = <-ch.killAt:
			searched = ch.searched
		case <-searched:
		case <-w.exited:
			return
		}
		_ = w.out.Encode(at)
		if w.isSearchable() {
			_ = w.out.Encode(ch.job.sessions.list())
		}
	}
}

// receive passes the watcher's events on, until the job has ended. If the watcher dies first, it
// kills the job.
func (ch *child) receive(w *watcherProcess) {
	last := ch.relay(w)
	w.close()
	// The watcher may also have ended just before it would have learned of a session.
	if last.Unwatched || len(ch.job.sessions.list()) > 0 {
		rest := &job{group: ch.job.group, root: findProcess(os.Getpid()), rootHasOthers: w.hasSiblings, sessions: ch.job.sessions,
			commandIsSu: ch.job.commandIsSu}
		rest.groupEnded.Store(!ch.job.hasGroup())
		ch.killRest(rest)
	}
	ch.events <- last
}

// killRest kills what the watcher has left, and returns once all of it has ended.
func (ch *child) killRest(rest *job) {
	for v := new(survivors); !rest.reap(); time.Sleep(jobInterval) {
		_ = rest.kill()
		if v.noteKill() && !v.named {
			v.named = true
			ch.events <- childEvent{Survivors: nameProcesses(rest.processNames(), rest.group)}
		}
	}
}

// relay passes the watcher's events on, except for the last, which it returns.
func (ch *child) relay(w *watcherProcess) childEvent {
	for {
		var ev childEvent
		if w.in.Decode(&ev) != nil {
			ev = childEvent{Stage: jobEnded, Status: status{Signal: unix.SIGKILL}, Unwatched: true}
		}
		if ev.Stage != commandRuns {
			ch.settleSessions(ev.Status)
		}
		if ev.Stage == jobEnded {
			return ev
		}
		ch.events <- ev
	}
}

// signal sends a signal to the command's group only, as a terminal does. A program that makes a
// group of its own passes signals on, and many take a second one as an order to skip their
// clean-up.
func (ch *child) signal(s os.Signal) error { return ch.job.signalGroup(s.(unix.Signal)) }
func (ch *child) resume() error            { return ch.signal(unix.SIGCONT) }

// signalCommand and terminateCommand reach the command alone. Do not call them once it has exited,
// for its PID may be reused.
func (ch *child) signalCommand(s os.Signal) error { return ch.job.signalLeader(s.(unix.Signal)) }
func (ch *child) terminateCommand() error         { return ch.signalCommand(unix.SIGTERM) }

// terminate, wake and kill reach the whole job.
func (ch *child) terminate() error { return ch.job.signal(unix.SIGTERM) }
func (ch *child) wake() error      { return ch.job.signal(unix.SIGCONT) }
func (ch *child) kill() error      { return ch.job.kill() }

// killWatcher ends the watcher of a job that has survivors, and returns once it has exited.
func (ch *child) killWatcher() {
	select {
	case <-ch.watcher.exited: // its PID may be reused
	default:
		_ = unix.Kill(ch.watcher.pid, unix.SIGKILL)
		<-ch.watcher.exited
	}
}

// terminateOthers reaches the processes outside the command's group.
func (ch *child) terminateOthers() error { return ch.job.signalOthers(unix.SIGTERM) }

// findForeground and terminateOrphans reach processes one by one, see foreground_linux.go.
func (ch *child) findForeground() (terminate func() error) { return ch.job.findForeground() }
func (ch *child) terminateOrphans() error                  { return ch.job.terminateOrphans() }

func (ch *child) pid() int { return ch.job.group }

// findStopped returns a process of the job that a signal has stopped; 0 if none is known.
func (ch *child) findStopped() (pid int) {
	for _, p := range ch.job.members() {
		if p.isStopped() {
			return p.pid
		}
	}
	return 0
}

func (ch *child) processNames() []string { return ch.job.processNames() }

// processNames returns the name and PID of each process of the job that is known.
func (j *job) processNames() (names []string) {
	for _, p := range j.members() {
		if name := p.name(); name != "" {
			names = append(names, fmt.Sprintf("%q (%d)", name, p.pid))
		}
	}
	return names
}

// isEmpty returns whether the job has no process left.
func (ch *child) isEmpty() bool { return !ch.job.hasGroup() && len(ch.job.members()) == 0 }

// checkGroup notices the end of the command's group, see job.hasGroup.
func (ch *child) checkGroup() { ch.job.hasGroup() }

// watcherProcess is a started watcher.
type watcherProcess struct {
	process // zero if its descendants cannot be found
	pid     int
	// hasSiblings says that redlock has other descendants. If the watcher dies, redlock adopts the
	// job, and cannot tell them from the job's.
	hasSiblings bool
	conn        *os.File
	in          *gob.Decoder
	out         *gob.Encoder
	exited      chan struct{}
}

func startWatcher(env []string) (*watcherProcess, error) {
	path, err := ownExecutable()
	if err != nil {
		return nil, err
	}
	// The watcher inherits its end under the same number. As a fourth of ProcAttr.Files it would
	// replace a descriptor that is meant for the command. Nothing else in this process forks
	// meanwhile.
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(ends[1])
	unix.CloseOnExec(ends[0])
	conn := os.NewFile(uintptr(ends[0]), watcherName)
	w := &watcherProcess{conn: conn, in: gob.NewDecoder(conn), out: gob.NewEncoder(conn), exited: make(chan struct{})}
	adoptOrphans()
	inherited := job{root: findProcess(os.Getpid()), sessions: new(suSessions)}
	w.hasSiblings = len(inherited.members()) > 0
	files := stdio()
	if null := writableNullStdin(); null != nil {
		defer null.Close()
		files[0] = null
	}
	p, err := os.StartProcess(path, []string{watcherName, watcherName, strconv.Itoa(ends[1])},
		&os.ProcAttr{Env: env, Files: files, Sys: &syscall.SysProcAttr{Setpgid: true}})
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	w.process, w.pid = findProcess(p.Pid), p.Pid
	go func() {
		defer close(w.exited)
		defer p.Release()
		for ws, err := waitFor(p.Pid); err == nil && cli.StoppedBy(ws) != 0; ws, err = waitFor(p.Pid) {
			_ = p.Signal(unix.SIGCONT) // or we would never learn that the job has ended
		}
	}()
	return w, nil
}

// writableNullStdin opens /dev/null for reading and writing, if that is our stdin; otherwise it
// returns nil. A script's & opens it only for reading, which then shows even without kcmp.
func writableNullStdin() *os.File {
	stdin, _ := os.Stdin.Stat()
	if null, _ := os.Stat(os.DevNull); !os.SameFile(stdin, null) {
		return nil
	}
	null, _ := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	return null
}

// order has the watcher start the command. It reads killAt once the watcher is ready: on a busy
// machine the lock may have been renewed or lost by then.
func (w *watcherProcess) order(c command, killAt func() time.Time) (started startReport, err error) {
	var ready bool
	if err = w.in.Decode(&ready); err != nil {
		return started, err
	}
	if err = w.out.Encode(watchOrder{Path: c.path, Args: c.args, KillAt: onSharedClock(killAt()), Sessions: w.isSearchable()}); err == nil {
		err = w.in.Decode(&started)
	}
	return started, err
}

// close returns once the watcher has exited.
func (w *watcherProcess) close() {
	_ = w.conn.Close()
	<-w.exited
}

// runsAsAnother returns whether a program changes its user, as sudo does. We may have no right to
// signal it then.
func runsAsAnother(path string) bool {
	var file unix.Stat_t
	us := os.Geteuid()
	return us != 0 && unix.Stat(path, &file) == nil && uint32(file.Mode)&unix.S_ISUID != 0 && int(file.Uid) != us
}
