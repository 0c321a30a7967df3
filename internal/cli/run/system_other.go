//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package run

import (
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/redlock/redlock/internal/cli"
)

const seesChildren = false

// child is a started command. This system has no TERM: terminate and kill do the same.
type child struct {
	tree   *tree
	events chan childEvent // the only one says that the job has ended
}

// start starts the command.
func start(c command, killAt func() time.Time) (*child, error) {
	if time.Until(killAt()) <= 0 {
		return nil, errStartedLate
	}
	t, err := startTree(c)
	if err != nil {
		return nil, startError(c.args[0], err)
	}
	ch := &child{tree: t, events: make(chan childEvent, 1)}
	go ch.wait()
	return ch, nil
}

// wait reports the job's end.
func (ch *child) wait() {
	exit := status{Code: cli.ExitFailed}
	if s, err := ch.tree.command.Wait(); err == nil {
		exit.Code = s.ExitCode()
	}
	ch.tree.finish(exit)
	ch.events <- childEvent{Stage: jobEnded, Status: exit}
}

func lookPath(name string) (string, error) { return exec.LookPath(name) }
func checkProgram(string) error            { return nil }
func runsAsAnother(string) bool            { return false }

// signal and signalCommand send nothing: a console sends an interrupt to all its processes by itself.
func (ch *child) signal(os.Signal) error {
	ch.tree.noteStop()
	return nil
}

func (ch *child) signalCommand(s os.Signal) error { return ch.signal(s) }

func (ch *child) terminateCommand() error { return ch.tree.kill() }
func (ch *child) terminate() error        { return ch.tree.kill() }
func (ch *child) kill() error             { return ch.tree.kill() }
func (ch *child) terminateOthers() error  { return nil }
func (ch *child) terminateOrphans() error { return nil }
func (ch *child) resume() error           { return nil }
func (ch *child) wake() error             { return nil }

func (ch *child) findForeground() (terminate func() error) { return nil }

func (ch *child) pid() int               { return ch.tree.command.Pid }
func (ch *child) processNames() []string { return nil }
func (ch *child) isEmpty() bool          { return false }
func (ch *child) findStopped() (pid int) { return 0 }

// setKillTime and killWatcher do nothing: there is no watcher.
func (ch *child) killWatcher()                  {}
func (ch *child) setKillTime(time.Time)         {}
func (ch *child) keepSessions(os.Signal) func() { return func() {} }
func (ch *child) checkGroup()                   {}

// terminal does nothing on this system.
type terminal struct{}

func openTerminal() *terminal { return nil }

func (t *terminal) attach(*child) (detach func())                    { return func() {} }
func (t *terminal) give(*child) bool                                 { return false }
func (t *terminal) takeBack(*child)                                  {}
func (t *terminal) onStop(*child, os.Signal) (suspend, proceed bool) { return false, false }
func (t *terminal) isHangUp(os.Signal) bool                          { return false }
func (t *terminal) excusable(_ *child, sig os.Signal) os.Signal      { return sig }
func (t *terminal) suspend(*child)                                   {}

var (
	endingSignals = []os.Signal{os.Interrupt, syscall.SIGTERM}
	reloadSignals []os.Signal
	otherSignals  []os.Signal
	whileAttached []os.Signal
)

const brokenPipe = syscall.SIGPIPE

func isContinue(os.Signal) bool { return false }
func isSuspend(os.Signal) bool  { return false }
