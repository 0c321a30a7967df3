package redlocktest

import (
	"os"
	"sync"

	"golang.org/x/sys/windows"
)

const historyAccess = os.O_RDWR // a handle that may only append cannot lock

// appending keeps a goroutine that waits for a file's lock from blocking the holder's handle.
var appending sync.Mutex

// appendLine takes turns with other processes, whose appends Wine would mix. Locks are mandatory
// here, so it locks a byte that no reader reaches.
func appendLine(f *os.File, line []byte) error {
	appending.Lock()
	defer appending.Unlock()
	file, farAway := windows.Handle(f.Fd()), &windows.Overlapped{OffsetHigh: 1 << 30}
	if windows.LockFileEx(file, windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, farAway) == nil { // a device has no locks
		defer windows.UnlockFileEx(file, 0, 1, 0, farAway)
	}
	_, err := f.Write(line)
	return err
}
