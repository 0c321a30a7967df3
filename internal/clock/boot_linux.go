package clock

import (
	"syscall"
	"time"
	"unsafe"
)

// clockBoottime is CLOCK_BOOTTIME of <linux/time.h>: it is monotonic, and runs on while the machine
// is suspended.
const clockBoottime = 7

// readBootTime never fails on Linux 2.6.39 or newer; where it is forbidden it returns 0, which
// leaves the monotonic clock to decide.
func readBootTime() time.Duration {
	var ts syscall.Timespec
	if _, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		return 0
	}
	return time.Duration(ts.Nano())
}
