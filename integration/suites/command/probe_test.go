//go:build linux || darwin

package command

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The test binary is also the commands that run under a lock.
const (
	asChild  = "as-child"
	envProbe = "REDLOCK_TEST_PROBE"
)

var forwardedSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH}

// childMain is a command to run under a lock.
func childMain(args []string) int {
	switch args[0] {
	case "env":
		for _, e := range os.Environ() {
			fmt.Printf("%q\n", e)
		}
	case "args":
		fmt.Printf("%q\n", args[1:])
	case "line":
		line, err := bufio.NewReader(os.Stdin).ReadString('\n')
		fmt.Printf("line %q %v\n", line, err)
	case "exit":
		code, _ := strconv.Atoi(args[1])
		return code
	case "die":
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	case "probe":
		return probeMain(args[1:])
	}
	return 0
}

// probeMain runs in a process that reports each signal to the test. The test also sees when the
// process ends. The arguments are its role, "stubborn" if no signal may end it, and the role of a
// child that it starts in the same way.
func probeMain(args []string) int {
	stubborn := len(args) > 1 && args[1] == "stubborn"
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, forwardedSignals...)
	conn, err := net.Dial("unix", os.Getenv(envProbe))
	if err != nil {
		return 99
	}
	if len(args) > 2 {
		c := exec.Command(os.Args[0], asChild, "probe", args[2], args[1])
		if c.Start() != nil {
			return 98
		}
	}
	fmt.Fprintf(conn, "%s %d\n", args[0], os.Getpid())
	orders := make(chan string)
	go func() {
		for in := bufio.NewScanner(conn); in.Scan(); {
			orders <- in.Text()
		}
		orders <- "97" // the test has ended, so end this process, too
	}()
	for {
		select {
		case s := <-signals:
			fmt.Fprintf(conn, "%v\n", s)
			if s == syscall.SIGTERM && !stubborn {
				return 0
			}
		case code := <-orders:
			n, _ := strconv.Atoi(code)
			return n
		}
	}
}

// probes receives the reports of these processes.
type probes struct {
	t    *testing.T
	path string
	new  chan *probe
}

type probe struct {
	role  string
	pid   int
	conn  net.Conn
	said  chan string    // each signal
	death chan time.Time // when the connection ended
}

func startProbes(t *testing.T) *probes {
	dir, err := os.MkdirTemp("", "redlock") // t.TempDir can be too long for a socket's path
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	ws := &probes{t: t, path: dir + "/s", new: make(chan *probe, 16)}
	l, err := net.Listen("unix", ws.path)
	require.NoError(t, err)
	var served sync.WaitGroup
	t.Cleanup(served.Wait)
	ended, end := context.WithCancel(context.Background())
	t.Cleanup(func() { _ = l.Close(); end() })
	served.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(ended, func() { _ = conn.Close() }) // ends the process
			served.Go(func() { ws.serve(conn) })
		}
	})
	return ws
}

func (ws *probes) serve(conn net.Conn) {
	in := bufio.NewScanner(conn)
	if !in.Scan() {
		return
	}
	w := &probe{conn: conn, said: make(chan string, 64), death: make(chan time.Time, 1)}
	_, _ = fmt.Sscan(in.Text(), &w.role, &w.pid)
	ws.new <- w
	for in.Scan() {
		w.said <- in.Text()
	}
	w.death <- time.Now()
	close(w.said)
	_ = conn.Close()
}

// next returns the next process that reports, by whatever role.
func (ws *probes) next() *probe { ws.t.Helper(); return clitest.Await(ws.t, "a probe", ws.new) }

func (ws *probes) byRole(count int) map[string]*probe {
	all := map[string]*probe{}
	for range count {
		w := ws.next()
		all[w.role] = w
	}
	return all
}

// pair returns a command and its child, in this order.
func (ws *probes) pair(first string) (a, b *probe) {
	ws.t.Helper()
	a, b = ws.next(), ws.next()
	if a.role != first {
		a, b = b, a
	}
	return a, b
}

func (w *probe) exit(code int) { fmt.Fprintln(w.conn, code) }

// logFile is redlock's stderr in a file, which a test can read while redlock runs.
type logFile struct {
	t    *testing.T
	path string
}

func toLogFile(t *testing.T) (*logFile, clitest.Setup) {
	f, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return &logFile{t, f.Name()}, func(c *exec.Cmd) { c.Stderr = f }
}

func (l *logFile) text() string { return clitest.ReadFile(l.t, l.path) }

// await waits until the log matches a pattern.
func (l *logFile) await(pattern string) {
	l.t.Helper()
	require.EventuallyWithT(l.t, func(c *assert.CollectT) { assert.Regexp(c, pattern, l.text()) }, clitest.Patience, 5*time.Millisecond)
}

func notCalled(t *testing.T, ws *probes) {
	t.Helper()
	require.Empty(t, ws.new, "the command ran")
}

func withProbes(ws *probes) clitest.Setup { return clitest.Env(envProbe + "=" + ws.path) }

// launchProbed starts nodes, and redlock with a job whose probes report to the test.
func launchProbed(t *testing.T, nodes int, args []string, with ...clitest.Setup) (*redlocktest.Nodes, *probes, *clitest.Process) {
	t.Helper()
	ns, ws := redlocktest.Start(t, nodes), startProbes(t)
	return ns, ws, clitest.Launch(t, ns, args, append(with, withProbes(ws))...)
}

// requireEndedBy fails if a process outlives the deadline.
func requireEndedBy(t *testing.T, deadline time.Time, w *probe) {
	t.Helper()
	select {
	case died := <-w.death:
		require.False(t, died.After(deadline), "%s outlived its lock by %v", w.role, died.Sub(deadline))
	case <-time.After(max(0, time.Until(deadline)) + 5*time.Second):
		require.FailNow(t, w.role+" outlived its lock")
	}
}
