//go:build !linux

package databases

import "syscall"

// attributes are the defaults: only Linux tells children of their parent's death. If the test
// binary crashes, end its servers by hand.
func attributes(syscall.Signal) *syscall.SysProcAttr { return nil }

func handOver(string) error { return nil }
