package databases

import (
	"os"
	"syscall"
)

// nobody is the user and group of the servers if the test is root's: they refuse to run as root.
const nobody = 65534

// attributes make the kernel send stop when the thread that forks the process ends.
func attributes(stop syscall.Signal) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Pdeathsig: stop, Setpgid: true}
	if os.Geteuid() == 0 {
		a.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return a
}

// handOver gives a directory to the servers' user.
func handOver(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Chown(dir, nobody, nobody)
}
