//go:build darwin || freebsd || netbsd || openbsd || dragonfly

package run

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// adoptOrphans does nothing: on this system, the first process adopts them. So descendants cannot
// be traced, and the job is the command's process group.
func adoptOrphans() {}

func findProcess(int) process               { return process{} }
func (*job) members() []member              { return nil }
func (*job) noteSessions()                  {}
func (*job) findForeground() func() error   { return nil }
func (*job) terminateOrphans() error        { return nil }
func (process) name() string                { return "" }
func (process) isStopped() bool             { return false }
func (process) signal(syscall.Signal) error { return errors.ErrUnsupported }

func ownExecutable() (string, error) { return os.Executable() }
func setProcessName(string)          {}

// zombieWait is how long a group may refuse a signal before that is believed. macOS answers EPERM
// for a group that has only zombies, until their parents have collected them.
const zombieWait = 100 * time.Millisecond
