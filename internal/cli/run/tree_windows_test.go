package run

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"
)

// The test binary is also the programs that a batch file starts. Their argument is the test's
// address.
const (
	asWorker   = "as-worker"
	asLauncher = "as-launcher" // starts a worker, asks that it leave the job object, and exits
)

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) == 3 && os.Args[1] == asWorker:
		echo(os.Args[2])
	case len(os.Args) == 3 && os.Args[1] == asLauncher:
		worker := exec.Command(os.Args[0], asWorker, os.Args[2])
		worker.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_BREAKAWAY_FROM_JOB}
		if err := worker.Start(); err != nil {
			panic(err)
		}
	default:
		clitest.Main(m, CommandsWith(redlock.WithNodeTimeout(time.Second)))
	}
}

// echo answers the test until the test closes the connection.
func echo(addr string) {
	if conn, err := net.Dial("tcp", addr); err == nil {
		_, _ = io.Copy(conn, conn)
	}
}

func isWorking(t *testing.T, worker net.Conn) bool {
	require.NoError(t, worker.SetDeadline(time.Now().Add(clitest.Patience)))
	_, _ = worker.Write([]byte{0})
	_, err := worker.Read([]byte{0})
	return err == nil
}

// batchFile returns a file that runs these programs in turn. next returns the next worker.
func batchFile(t *testing.T, programs ...string) (path string, next func() net.Conn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	self, err := os.Executable()
	require.NoError(t, err)
	var text []byte
	for _, program := range programs {
		text = fmt.Appendf(text, "@\"%s\" %s %s\r\n", self, program, l.Addr())
	}
	path = filepath.Join(t.TempDir(), "job.bat")
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path, func() net.Conn {
		require.NoError(t, l.SetDeadline(time.Now().Add(clitest.Patience)))
		conn, err := l.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}

func TestTheWorkersOfABatchFileEndWithItsLock(t *testing.T) {
	for args, end := range map[string]func(*clitest.Process, *redlocktest.Nodes){
		"run --max-hold 12s --grace 3s": func(*clitest.Process, *redlocktest.Nodes) {},
		"run --ttl 9s":                  func(r *clitest.Process, _ *redlocktest.Nodes) { r.Signal(os.Kill) },
		"lead --ttl 9s": func(_ *clitest.Process, ns *redlocktest.Nodes) {
			clitest.SetAll(ns, "lock:k", "a rival", 9*time.Second)
		},
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			ns := redlocktest.Start(t, 3)
			path, next := batchFile(t, asLauncher, asWorker)
			r := clitest.Launch(t, ns, append(strings.Fields(args), "k", "--", path))
			workers := []net.Conn{next(), next()}
			end(r, ns)
			clitest.Launch(t, ns, []string{"run", "k", "--", path})
			next() // of the next owner, which may be lead's next term
			for _, w := range workers {
				require.False(t, isWorking(t, w), "a worker runs beside the next owner's")
			}
		})
	}
}

func TestTheNameOfABatchFileMayHaveSlashes(t *testing.T) {
	path, _ := batchFile(t)
	require.NoError(t, os.WriteFile(path, []byte("@exit 7\r\n"), 0o600))
	inDir := func(c *exec.Cmd) { c.Dir = filepath.Dir(path) }
	clitest.Launch(t, redlocktest.Start(t, 3), []string{"run", "k", "--", "./job.bat"}, inDir).RequireExit(7)
}

func TestWhatABatchFileLeavesAfterANormalExitLivesOn(t *testing.T) {
	path, next := batchFile(t, asLauncher)
	clitest.Launch(t, redlocktest.Start(t, 3), []string{"run", "k", "--", path}).RequireExit(cli.ExitOK)
	require.True(t, isWorking(t, next()))
}

func TestWhatABatchFileLeavesAfterAnInterruptEnds(t *testing.T) {
	path, next := batchFile(t, asWorker)
	ch, err := start(command{path: path, args: []string{path}, env: os.Environ()}, func() time.Time { return time.Now().Add(time.Minute) })
	require.NoError(t, err)
	worker := next()
	require.NoError(t, ch.signal(os.Interrupt))
	require.True(t, isWorking(t, worker), "the worker has had no time to clean up")
	require.NoError(t, ch.tree.command.Kill())
	clitest.Await(t, "the job's end", ch.events)
	require.False(t, isWorking(t, worker))
}
