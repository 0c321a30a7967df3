//go:build darwin || freebsd || netbsd || openbsd || dragonfly

package cli

import "syscall"

// GroupAttr makes the command a process group.
func GroupAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
