// Package clitest is the kit for tests of redlock's commands. It makes the test binary the command,
// so that nothing has to be built.
package clitest

import (
	"bytes"
	"flag"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Patience is how long a test waits for something that must happen.
const Patience = time.Minute

var groups []cli.Group // set by Main, then read-only

// Main is a package's TestMain. In every process that descends from the tests, the binary is
// redlock with these commands.
func Main(m *testing.M, commands ...cli.Group) {
	const envDescendant = "REDLOCK_TEST_DESCENDANT"
	groups = commands
	collectRarely()
	if os.Getenv(envDescendant) != "" {
		os.Exit(cli.Execute(os.Args[1:], os.Stdout, os.Stderr, groups...))
	}
	if err := os.Setenv(envDescendant, "1"); err != nil {
		panic(err)
	}
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		if signal.Ignored(s) {
			// The tests run under nohup or in the background, and redlock would ignore the signal,
			// too.
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	_ = flag.Set("test.parallel", "8") // a default: these tests mostly wait
	os.Exit(m.Run())
}

// collectRarely saves time, for embedded nodes allocate a Lua interpreter for each call. It does
// nothing under the race detector: there the process would grow to a gigabyte, and the page faults
// would cost more than the collections.
func collectRarely() {
	if build, ok := debug.ReadBuildInfo(); ok && !slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		debug.SetGCPercent(1000)
	}
}

// Execute runs redlock in this process, requires an exit code, and returns the output.
func Execute(t *testing.T, code int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	got := cli.Execute(args, &out, &errs, groups...)
	require.Equal(IfSlow(t, got, errs.String()), code, got, "%q\n%s%s", args, &out, &errs)
	return out.String(), errs.String()
}

// IfSlow returns t for an assertion about an exit code. It marks a failure as a matter of timing if
// redlock gave up on slow nodes, and no node's reason says "no vote".
func IfSlow(t *testing.T, got int, stderr string) testing.TB {
	gaveUp := (got == cli.ExitNoQuorum || got == cli.ExitIncomplete) && strings.Contains(stderr, "no quorum")
	if gaveUp && !strings.Contains(stderr, "no vote") {
		return timing.IfSlow(t, stderr)
	}
	return t
}

// Process is a redlock process.
type Process struct {
	t      *testing.T
	Cmd    *exec.Cmd
	Stdout bytes.Buffer
	Stderr bytes.Buffer
	Ended  chan int // its exit code
}

// Setup changes how a process is started.
type Setup func(*exec.Cmd)

func Stdin(r io.Reader) Setup { return func(c *exec.Cmd) { c.Stdin = r } }

func Env(entries ...string) Setup {
	return func(c *exec.Cmd) { c.Env = append(c.Env, entries...) }
}

// InShell runs a script instead of redlock. There "$0" "$@" is redlock with its arguments.
func InShell(script string) Setup {
	return func(c *exec.Cmd) { c.Path, c.Args = "/bin/sh", append([]string{"sh", "-c", script}, c.Args...) }
}

// Launch starts redlock with the nodes in its environment.
func Launch(t *testing.T, ns *redlocktest.Nodes, args []string, with ...Setup) *Process {
	t.Helper()
	r := &Process{t: t, Cmd: exec.Command(os.Args[0], args...), Ended: make(chan int, 1)}
	// Without this, a process under the race detector takes a second to exit.
	r.Cmd.Env = append(os.Environ(), cli.EnvNodes+"=", "GORACE=atexit_sleep_ms=0")
	if ns != nil {
		r.Cmd.Env = append(r.Cmd.Env, cli.EnvNodes+"="+List(ns))
	}
	r.Cmd.Stdout, r.Cmd.Stderr = &r.Stdout, &r.Stderr
	r.Cmd.WaitDelay = time.Second // for output of processes that should have ended
	for _, f := range with {
		f(r.Cmd)
	}
	require.NoError(t, r.Cmd.Start())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = r.Cmd.Wait()
		code := r.Cmd.ProcessState.ExitCode()
		if ws, ok := r.Cmd.ProcessState.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
			code = -int(ws.Signal())
		}
		r.Ended <- code
	}()
	t.Cleanup(func() {
		_ = r.Cmd.Process.Kill()
		<-done
		if t.Failed() {
			t.Logf("%q: %v; stderr:\n%s", args, r.Cmd.ProcessState, &r.Stderr)
		}
	})
	return r
}

// Code waits for the end of redlock. It returns the exit code, or the negative number of the signal
// that ended redlock.
func (r *Process) Code() int {
	r.t.Helper()
	code := Await(r.t, "the end of redlock", r.Ended)
	for _, line := range strings.Split(strings.TrimSpace(r.Stderr.String()), "\n") {
		require.True(r.t, line == "" || strings.HasPrefix(line, "redlock: "), "a message without its prefix: %q", line)
	}
	return code
}

// RequireExit waits for the end of redlock. It requires an exit code, and these texts on stderr.
func (r *Process) RequireExit(code int, says ...string) {
	r.t.Helper()
	got := r.Code()
	require.Equal(IfSlow(r.t, got, r.Stderr.String()), code, got, "%q\n%s%s", r.Cmd.Args[1:], &r.Stdout, &r.Stderr)
	for _, text := range says {
		require.Contains(r.t, r.Stderr.String(), text, r.Cmd.Args[1:])
	}
}

func (r *Process) Signal(s os.Signal) {
	r.t.Helper()
	require.NoError(r.t, r.Cmd.Process.Signal(s))
}

// Await receives from c, or fails the test after Patience.
func Await[T any](t *testing.T, what string, c <-chan T) T {
	t.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(Patience):
		require.FailNow(t, "nothing came: "+what)
		panic("unreachable")
	}
}
