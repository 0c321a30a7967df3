package redlocktest

import (
	"syscall"
	"time"
	"unsafe"
)

const clockBoottime = 7 // CLOCK_BOOTTIME of <linux/time.h>

// machineTime returns the time since the machine's boot, the same for all processes. It runs on
// while a process is frozen or the machine is suspended, as the servers' clocks do, and nobody can
// set it. Go's own monotonic clock stops while the machine is suspended.
func machineTime() time.Duration {
	var ts syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		return time.Duration(time.Now().UnixNano())
	}
	return time.Duration(ts.Nano())
}
