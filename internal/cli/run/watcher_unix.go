//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"encoding/gob"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/clock"
	"golang.org/x/sys/unix"
)

// The watcher is a second process of this program. It kills the job if redlock cannot, because
// redlock was killed or stopped.
//
//	redlock --- watchOrder, then each new time to kill ---> watcher ---> command ---> ...
//	        <-- ready, startReport, then childEvents ------
//
// It is the command's parent and adopts the job's orphans, so its descendants are exactly the job.
// redlock's own are not: it inherits the children of a shell that execs it. The watcher has a
// process group and a name of its own, so that a signal for redlock misses it.
const watcherName = "job-watcher"

// watchOrder is redlock's first message. The command's environment is the watcher's own.
type watchOrder struct {
	Path   string
	Args   []string
	KillAt time.Duration // by clock.Machine
	// Sessions says that a list of suSessions follows each later time. After an upgrade in place, a
	// redlock that sends none may start this watcher.
	Sessions bool
}

// startReport is the watcher's answer.
type startReport struct {
	PID   int // 0: not started
	Errno unix.Errno
	Late  bool // the time to kill had come
}

// The watcher runs in init, which keeps the main thread: Linux kills the command when the thread
// that started it ends.
func init() {
	if len(os.Args) != 3 || os.Args[1] != watcherName {
		return
	}
	if fd, err := strconv.Atoi(os.Args[2]); err == nil {
		unix.CloseOnExec(fd)
		conn := os.NewFile(uintptr(fd), "redlock")
		w := &watcher{in: gob.NewDecoder(conn), out: gob.NewEncoder(conn), job: job{sessions: new(suSessions)}}
		os.Exit(w.run())
	}
}

type watcher struct {
	in      *gob.Decoder
	out     *gob.Encoder // errors mean that redlock has ended, which in shows, too
	job     job
	overdue atomic.Bool // it has begun to kill the job
}

// run returns the watcher's exit code once the job has ended. Its goroutines end with the process.
func (w *watcher) run() int {
	// 1. Start the command.
	catchSignals(endingSignals) // and drop them: systemd, say, signals all processes of a service
	setProcessName(watcherName)
	adoptOrphans()
	_ = w.out.Encode(true) // ready
	var order watchOrder
	if w.in.Decode(&order) != nil {
		return cli.ExitUsage
	}
	started := order.start()
	_ = w.out.Encode(started)
	if started.PID == 0 {
		return cli.ExitOK
	}
	w.job.group, w.job.root, w.job.commandIsSu = started.PID, findProcess(os.Getpid()), isSu(filepath.Base(order.Path))
	go w.killWhenDue(order)

	// 2. Report its stops and its exit.
	ws, err := waitFor(started.PID)
	for ; err == nil && cli.StoppedBy(ws) != 0; ws, err = waitFor(started.PID) {
		if !w.overdue.Load() { // or the stop is a part of job.kill
			_ = w.out.Encode(childEvent{Stopped: cli.StoppedBy(ws)})
		}
	}
	if err != nil {
		return cli.ExitFailed
	}
	exit := childEvent{Stage: commandExited, Status: status{Code: ws.ExitStatus()}, Overdue: w.overdue.Load()}
	if ws.Signaled() {
		exit.Status = status{Signal: ws.Signal()}
	}

	// 3. Wait for what it has left behind.
	if !w.job.reap() {
		_ = w.out.Encode(exit)
		w.awaitLeftovers()
		exit.Overdue = w.overdue.Load()
	}
	exit.Stage = jobEnded
	_ = w.out.Encode(exit)
	return cli.ExitOK
}

func (o watchOrder) start() startReport {
	if clock.Machine() >= o.KillAt {
		return startReport{Late: true}
	}
	attr := &os.ProcAttr{Files: stdio(), Sys: cli.GroupAttr()}
	p, err := os.StartProcess(o.Path, o.Args, attr)
	if errors.Is(err, unix.ENOEXEC) && isPlainScript(o.Path) { // as execvp does
		const shell = "/bin/sh"
		p, err = os.StartProcess(shell, append([]string{shell, "--", o.Path}, o.Args[1:]...), attr)
	}
	if err != nil {
		failed := startReport{Errno: unix.EINVAL}
		errors.As(err, &failed.Errno)
		return failed
	}
	defer p.Release() // os.Process.Wait does not report a stop, so we wait ourselves
	return startReport{PID: p.Pid}
}

// awaitLeftovers returns once the job has ended.
func (w *watcher) awaitLeftovers() {
	deaths := make(chan os.Signal, 1)
	signal.Notify(deaths, unix.SIGCHLD)
	exitedAt := time.Now()
	for !w.job.reap() {
		select {
		case <-deaths:
		case <-time.After(pollInterval(time.Since(exitedAt))): // a process may also leave the job
		}
	}
}

// killWhenDue kills the job at the last time that redlock has sent. If redlock ends, it does so at
// once, because nobody would notice an early loss of the lock. It ends the watcher if the job has
// survivors, and redlock has ended.
func (w *watcher) killWhenDue(order watchOrder) {
	times := make(chan time.Duration)
	go w.listen(order, times)
	for due, connected := order.KillAt, true; connected && clock.Machine() < due; {
		select {
		case due, connected = <-times:
		case <-time.After(min(due-clock.Machine(), deadlineInterval)):
		}
	}
	w.overdue.Store(true)
	repeatKill(w.job.kill, times)
	os.Exit(cli.ExitFailed)
}

// repeatKill calls kill again and again, because a process may have forked during the search. It
// returns once redlock has closed times, and killTimeout has passed: only survivors are left then.
// A redlock that is still there would take the watcher's exit for a crash.
func repeatKill(kill func() error, times <-chan time.Duration) {
	var paused time.Duration // not by the clock, which runs on while the watcher is stopped
	for pause := time.Millisecond; times != nil || paused < killTimeout; pause = min(2*pause, killInterval) {
		_ = kill()
		time.Sleep(pause)
		paused += pause
		select {
		case _, connected := <-times:
			if !connected {
				times = nil
			}
		default:
		}
	}
}

// listen reads redlock's later messages, and closes times once redlock has ended.
func (w *watcher) listen(order watchOrder, times chan<- time.Duration) {
	defer close(times)
	for next := order.KillAt; w.in.Decode(&next) == nil; {
		times <- next
		var sessions []session
		if order.Sessions && w.in.Decode(&sessions) == nil {
			w.job.sessions.adopt(sessions)
		}
	}
}
