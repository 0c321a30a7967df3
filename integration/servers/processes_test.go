package servers

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func startOneProcess(t *testing.T) *process {
	t.Helper()
	return Start(t, 1, WithProvider(NeedsProcesses(t))).Server(0).node.(*process)
}

func TestServerIsNotMistakenForAnotherOneOnItsPort(t *testing.T) {
	first := startOneProcess(t)
	second := &process{binary: first.binary, dir: t.TempDir(), port: first.port}
	require.ErrorIs(t, second.run(t.Context(), false), errPortTaken)
}

// The kernel refuses the claim, so another process fares no better than this one.
func TestNoOtherTestGetsThePortOfADeadServer(t *testing.T) {
	p := startOneProcess(t)
	require.NoError(t, p.kill(t.Context()))
	require.ErrorIs(t, claimPort(p.port), syscall.EADDRINUSE)
}

func TestServerComesBackOnceItsPortIsFree(t *testing.T) {
	p := startOneProcess(t)
	require.NoError(t, p.kill(t.Context()))
	squatter, err := net.Listen("tcp", p.addr())
	require.NoError(t, err)

	up := make(chan error, 1)
	go func() { up <- p.up(context.Background(), false) }()
	refused := func(context.Context) error {
		// This is the log of the second try after the first start.
		_, err := os.Stat(filepath.Join(p.dir, "redis-3.log"))
		return err
	}
	require.NoError(t, await(t.Context(), nil, refused))
	require.NoError(t, squatter.Close())
	require.NoError(t, <-up)
}

func TestServerThatDoesNotStartShowsItsLog(t *testing.T) {
	NeedsProcesses(t)
	_, err := startProcesses(t, 1, config{args: []string{"--no-such-setting", "1"}})
	require.ErrorIs(t, err, errEnded)
	require.Contains(t, err.Error(), "no-such-setting")
}

func TestACrashIsReportedEvenAfterARestart(t *testing.T) {
	NeedsProcesses(t)
	nodes, err := startProcesses(t, 1, config{})
	require.NoError(t, err)
	p := nodes[0].(*process)

	require.NoError(t, p.signal(p.pid, syscall.SIGSEGV))
	<-p.exited
	require.NoError(t, p.up(t.Context(), false))

	require.ErrorContains(t, p.close(t.Context()), "crashed by signal: 11")
}

func TestTailIsTheEnd(t *testing.T) {
	require.Equal(t, "b\nc", tail([]byte("a\nb\nc\n"), 2))
	require.Equal(t, "a", tail([]byte("a\n"), 2))
	require.Empty(t, tail(nil, 2))
	require.Len(t, strings.Split(tail([]byte(strings.Repeat("x\n", 100)), 20), "\n"), 20)
}
