package run

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// adoptOrphans makes this process the parent of its orphaned descendants, so that it can find them
// and wait for them. A dead process looks alive until its parent waits for it, and in some
// containers the first process never does.
func adoptOrphans() {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// ownExecutable returns the path of this program. With /proc it stays right after an upgrade has
// replaced the file.
func ownExecutable() (string, error) {
	const self = "/proc/self/exe"
	if path, err := os.Readlink(self); err != nil || strings.HasPrefix(filepath.Base(path), "ld-") {
		// In the second case the program was started through the dynamic loader.
		return exec.LookPath(os.Args[0])
	}
	return self, nil
}

// setProcessName sets the name that top shows.
func setProcessName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }

// zombieWait is 0, because a group of zombies takes signals here.
const zombieWait = 0
