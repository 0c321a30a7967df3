package clitest

import (
	"io"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCtrlCDiscardsNoOutput(t *testing.T) {
	c, attach := OnConsole(t)
	var cmd exec.Cmd
	attach(&cmd)
	write := func(s string) {
		_, err := io.WriteString(cmd.Stderr, s)
		require.NoError(t, err)
	}
	for range 200 { // the kernel handles the key in the background, so it races with the write
		c.screen = nil
		c.Types("\x03")
		write("output")
		c.Shows("^C")
		write("end")
		c.Shows("end")
		require.Contains(t, string(c.screen), "output")
	}
}
