package drill

import (
	"errors"
	"os/exec"
	"syscall"
)

// setOwnGroup makes a command a process group, so that neither it nor a server that it starts gets
// the console's Ctrl-C.
func setOwnGroup(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

const canPause = false

func pause(int) error  { return errors.ErrUnsupported }
func resume(int) error { return errors.ErrUnsupported }
