package cli

import "syscall"

// GroupAttr makes the command a process group. If its parent is killed, the kernel kills the
// command, too, but not its children.
func GroupAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
