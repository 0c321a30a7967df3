package servers

import (
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// Clocks that a test can set. A process gets a library that replaces the C library's clock; a file
// tells that library which time to show. The redis-server in a container cannot get one.

//go:embed clockshim.c
var clockShim []byte

// clockMissing returns nil if processes can have their own clocks here, and otherwise an error that
// says why not.
func clockMissing() error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("a clock of its own (WithClock) needs LD_PRELOAD as on Linux, not %s", runtime.GOOS)
	}
	if _, err := exec.LookPath("cc"); err != nil {
		return fmt.Errorf("a clock of its own (WithClock) needs a C compiler (%w): install one (apt-get install gcc libc6-dev)", err)
	}
	return nil
}

// requireClock skips the test if the servers cannot have their own clocks. With CI=true it fails
// the test instead: there, everything must be tested.
func requireClock(t testing.TB) {
	t.Helper()
	switch err := clockMissing(); {
	case err == nil:
	case os.Getenv("CI") == "true":
		t.Fatalf("servers: %v", err)
	default:
		t.Skipf("servers: %v", err)
	}
}

// buildShim compiles the library into a directory and returns its path.
func buildShim(dir string) (string, error) {
	source, library := filepath.Join(dir, "clockshim.c"), filepath.Join(dir, "clockshim.so")
	if err := os.WriteFile(source, clockShim, 0o644); err != nil {
		return "", err
	}
	if out, err := exec.Command("cc", "-shared", "-fPIC", "-O2", "-Wall", "-o", library, source).CombinedOutput(); err != nil {
		return "", fmt.Errorf("cc: %w:\n%s", err, out)
	}
	return library, nil
}

// processClock controls the clock of one process. It outlives the process, as a machine's clock
// does.
type processClock struct {
	library, path string // set by newProcessClock, then read-only

	version, offset, ppm, since int64 // as in clockshim.c; changed by one fault at a time
}

func newProcessClock(library, dir string) (*processClock, error) {
	c := &processClock{library: library, path: filepath.Join(dir, "clock")}
	return c, os.WriteFile(c.path, make([]byte, 4*8), 0o644)
}

// env returns the environment variables that a server gets in addition to the test's own.
func (c *processClock) env() []string {
	return []string{"LD_PRELOAD=" + c.library, "REDLOCK_CLOCK=" + c.path}
}

func (c *processClock) step(d time.Duration) error {
	c.offset += d.Microseconds()
	return c.write()
}

// rate changes the clock's speed, starting from the time that it shows now.
func (c *processClock) rate(share float64) error {
	now := time.Now().UnixMicro()
	c.offset += (now - c.since) * c.ppm / 1_000_000
	c.ppm, c.since = int64(share*1_000_000), now
	return c.write()
}

// write never shows the process a half-written state: the process does not use the file while its
// version is odd.
func (c *processClock) write() error {
	file, err := os.OpenFile(c.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	version := func() error {
		c.version++
		_, err := file.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(c.version)), 0)
		return err
	}
	var rest []byte
	for _, v := range []int64{c.offset, c.ppm, c.since} {
		rest = binary.NativeEndian.AppendUint64(rest, uint64(v))
	}
	err = version()
	if err == nil {
		_, err = file.WriteAt(rest, 8)
	}
	return errors.Join(err, version(), file.Close())
}
