//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly || windows)

package drill

import (
	"errors"
	"os/exec"
)

func setOwnGroup(*exec.Cmd) {}

const canPause = false

func pause(int) error  { return errors.ErrUnsupported }
func resume(int) error { return errors.ErrUnsupported }
