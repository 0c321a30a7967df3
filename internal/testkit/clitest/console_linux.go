package clitest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// Console is the other end of a terminal: its keyboard and its screen.
type Console struct {
	t      *testing.T
	master *os.File
	screen []byte // as far as Shows has read it
}

// OnConsole starts a process in its own session, with its own terminal.
func OnConsole(t *testing.T) (*Console, Setup) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	c := &Console{t: t, master: master}
	var n int
	c.control(func(fd int) (err error) {
		if err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err == nil {
			n, err = unix.IoctlGetInt(fd, unix.TIOCGPTN)
		}
		return err
	})
	c.control(keepOutputOnSignal)
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = slave.Close()
		_ = master.Close() // closes the terminal, which ends its processes
	})
	return c, func(cmd *exec.Cmd) {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	}
}

// keepOutputOnSignal sets NOFLSH. Otherwise Ctrl-C discards what a process has written and the
// kernel has not yet passed to the screen.
func keepOutputOnSignal(fd int) error {
	mode, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return err
	}
	mode.Lflag |= unix.NOFLSH
	return unix.IoctlSetTermios(fd, unix.TCSETS, mode)
}

// control runs an ioctl. It does not use Fd, because after that reads would have no deadline.
func (c *Console) control(f func(fd int) error) {
	c.t.Helper()
	raw, err := c.master.SyscallConn()
	require.NoError(c.t, err)
	var failed error
	require.NoError(c.t, raw.Control(func(fd uintptr) { failed = f(int(fd)) }))
	require.NoError(c.t, failed)
}

// Foreground waits until a process's group has the terminal.
func (c *Console) Foreground(pid int) {
	c.t.Helper()
	pgid := 0
	for end := time.Now().Add(Patience); pgid != pid; time.Sleep(time.Millisecond) {
		require.True(c.t, time.Now().Before(end), "the terminal belongs to group %d, not to %d", pgid, pid)
		c.control(func(fd int) (err error) {
			pgid, err = unix.IoctlGetInt(fd, unix.TIOCGPGRP)
			return err
		})
	}
}

// HangUp closes the terminal, as when its window is closed.
func (c *Console) HangUp() {
	c.t.Helper()
	require.NoError(c.t, c.master.Close())
}

func (c *Console) Types(s string) {
	c.t.Helper()
	_, err := c.master.WriteString(s)
	require.NoError(c.t, err)
}

// Shows waits for a text on the screen.
func (c *Console) Shows(s string) {
	c.t.Helper()
	require.NoError(c.t, c.master.SetReadDeadline(time.Now().Add(Patience)))
	for buf := make([]byte, 4096); !bytes.Contains(c.screen, []byte(s)); {
		n, err := c.master.Read(buf)
		require.NoError(c.t, err, "%q is not on the screen:\n%s", s, c.screen)
		c.screen = append(c.screen, buf[:n]...)
	}
}

// HasErased requires that the last line with a text was erased. Call it after the process has
// ended.
func (c *Console) HasErased(s string) {
	c.t.Helper()
	const end = "<end>" // its echo follows all output
	c.Shows(s)
	c.Types(end)
	c.Shows(end)
	require.Contains(c.t, string(c.screen[bytes.LastIndex(c.screen, []byte(s)):]), " \r")
}
