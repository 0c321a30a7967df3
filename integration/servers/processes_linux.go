package servers

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// dieWithParent makes the kernel kill the process when the thread that forks it ends. It also keeps
// a Ctrl-C at the terminal away from the process. Redis would shut down at once, before the program
// that started it could end in order.
func dieWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

// withChildren returns the target of a signal for a server and its children: the process group that
// dieWithParent has given it.
func withChildren(pid int) int { return -pid }

// stopped returns nil if every thread of the process has stopped.
func stopped(pid int) error {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return err
	}
	for _, thread := range threads {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/stat", pid, thread.Name()))
		if err != nil {
			return err
		}
		// pid (name) state ...; the name may have spaces and brackets.
		rest := stat[bytes.LastIndexByte(stat, ')')+1:]
		if state := bytes.Fields(rest)[0]; state[0] != 'T' {
			return fmt.Errorf("thread %s is in state %s", thread.Name(), state)
		}
	}
	return nil
}
