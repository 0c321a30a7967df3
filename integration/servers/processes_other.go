//go:build !linux

package servers

import "os/exec"

// dieWithParent does nothing: only Linux tells children of their parent's death. If the test binary
// crashes, end its servers by hand.
func dieWithParent(*exec.Cmd) {}

// withChildren returns the server alone, for it has no process group of its own. Its children end
// once they have written their files.
func withChildren(pid int) int { return pid }

// stopped returns nil at once: it trusts the signal.
func stopped(int) error { return nil }
