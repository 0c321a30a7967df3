//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package drill

import (
	"errors"
	"os/exec"
	"syscall"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"golang.org/x/sys/unix"
)

// setOwnGroup makes a command a process group in a new session, so that it has no terminal: it gets
// no Ctrl-C, and a prompt fails instead of stopping it. The whole group is killed if the command's
// context ends.
func setOwnGroup(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	c.Cancel = func() error { return unix.Kill(-c.Process.Pid, unix.SIGKILL) }
	c.WaitDelay = time.Second
}

// canPause says that this system can stop and continue a process.
const canPause = true

// pause stops a process. It returns once the process has stopped, which is a moment after the
// signal.
func pause(pid int) error {
	if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
		return err
	}
	for {
		var ws unix.WaitStatus
		switch _, err := unix.Wait4(pid, &ws, unix.WUNTRACED, nil); {
		case err != nil && !errors.Is(err, unix.EINTR):
			return err
		case err == nil && cli.StoppedBy(ws) != 0:
			return nil
		case err == nil && (ws.Exited() || ws.Signaled()):
			return errors.New("it has ended")
		}
	}
}

func resume(pid int) error { return unix.Kill(pid, unix.SIGCONT) }
