package servers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const crashEnv = "REDLOCK_TEST_CRASH"

func TestServersDieWithACrashedTest(t *testing.T) {
	NeedsProcesses(t)

	// 1. Another run of this binary starts servers and says which.
	victim := exec.Command(os.Args[0], "-test.run=^TestCrashVictim$")
	victim.Env = append(os.Environ(), crashEnv+"=1", "TMPDIR="+t.TempDir())
	out, err := victim.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, victim.Start())
	defer func() { _ = victim.Process.Kill() }()
	var pids []int
	for lines := bufio.NewScanner(out); len(pids) < 2 && lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), "pid "); ok {
			pid, err := strconv.Atoi(text)
			require.NoError(t, err)
			require.NoError(t, syscall.Kill(pid, 0))
			pids = append(pids, pid)
		}
	}
	require.Len(t, pids, 2)

	// 2. It has no time to clean up.
	require.NoError(t, victim.Process.Kill())
	_ = victim.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for _, pid := range pids {
		require.NoError(t, await(ctx, nil, func(context.Context) error { return gone(pid) }))
	}
}

// TestCrashVictim is the test that TestServersDieWithACrashedTest kills.
func TestCrashVictim(t *testing.T) {
	if os.Getenv(crashEnv) == "" {
		return
	}
	set := Start(t, 2, WithProvider(Processes))
	set.Server(1).Freeze()
	for _, s := range set.servers {
		fmt.Println("pid", s.node.(*process).pid)
	}
	<-t.Context().Done()
}

// gone returns nil if the process does not run. A zombie does not run: its parent has only not
// waited for it yet.
func gone(pid int) error {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil && strings.Contains(string(stat), ") Z ") {
		return nil
	}
	return errors.Join(err, fmt.Errorf("process %d is still there", pid))
}

// The child would otherwise go on writing to the data directory, while that is removed or the next
// run uses it.
func TestAServerThatIsKilledTakesItsChildAlong(t *testing.T) {
	server := Start(t, 1, WithProvider(NeedsProcesses(t)), WithArgs("--rdb-key-save-delay", "10000000")).Server(0)
	require.NoError(t, server.Client().Set(t.Context(), "slow to save", "v", 0).Err())
	require.NoError(t, server.Client().BgSave(t.Context()).Err())
	p := server.node.(*process)
	log, err := os.ReadFile(filepath.Join(p.dir, "redis-1.log"))
	require.NoError(t, err)
	started := regexp.MustCompile(`saving started by pid (\d+)`).FindSubmatch(log)
	require.NotNil(t, started, "%s", log)
	child, err := strconv.Atoi(string(started[1]))
	require.NoError(t, err)
	require.Error(t, gone(child))

	server.Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	require.NoError(t, await(ctx, nil, func(context.Context) error { return gone(child) }))
}
