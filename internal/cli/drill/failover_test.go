//go:build linux || darwin

package drill

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// failsOver returns a command that fails over one of the nodes. The old master goes on for a while.
func failsOver(t *testing.T, ns *redlocktest.Nodes, goesOn time.Duration) (command string) {
	t.Helper()
	ask, done := filepath.Join(t.TempDir(), "ask"), filepath.Join(t.TempDir(), "done")
	require.NoError(t, syscall.Mkfifo(ask, 0o600))
	require.NoError(t, syscall.Mkfifo(done, 0o600))
	var served sync.WaitGroup
	served.Go(func() {
		which, _ := os.ReadFile(ask) // until the command has written, or the test is over
		i, err := strconv.Atoi(strings.TrimSpace(string(which)))
		if err != nil {
			return
		}
		old, err := ns.Node(i - 1).Failover(nil)
		if err != nil {
			t.Error(err)
			return
		}
		time.AfterFunc(goesOn, func() { _ = old.Demote() })
		_ = os.WriteFile(done, nil, 0)
	})
	t.Cleanup(func() {
		if f, err := os.OpenFile(ask, os.O_RDWR, 0); err == nil {
			_ = f.Close()
		}
		served.Wait()
	})
	return "echo {node} >" + ask + " && cat " + done
}

func TestTheDrillFailsOverTheUsersNode(t *testing.T) {
	needsQuiet(t)
	t.Parallel()
	for _, count := range []int{1, 3} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			t.Parallel()
			ns := redlocktest.Start(t, count)
			last := ns.Node(count - 1)
			runs := []string{ns.Node(0).RunID(), last.RunID()}
			r := clitest.Launch(t, nil, []string{"drill", "failover", "--ttl", "2s", "--nodes", clitest.List(ns), "--failover", "1s",
				"--failover-cmd", failsOver(t, ns, 800*time.Millisecond)})
			if !drillPasses(t, r) {
				return
			}
			require.Contains(t, r.Stdout.String(), "answers at the address of node "+strconv.Itoa(count))
			require.NotContains(t, r.Stdout.String(), "hold back")
			require.NotEqual(t, runs[1], last.RunID())
			if count > 1 {
				require.Equal(t, runs[0], ns.Node(0).RunID(), "a second node failed over")
			}
		})
	}
}

func TestACommandThatFailsNothingOverIsAnError(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	r := clitest.Launch(t, nil, []string{"drill", "failover", "--ttl", "1s", "--nodes", ns.URLs()[0], "--failover", "0", "--failover-cmd", "true", "--cmd-timeout", "300ms"})
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), "node 1 ("+ns.Node(0).Addr()+") has no other master")
}
