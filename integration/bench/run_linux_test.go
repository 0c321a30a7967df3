package bench

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const commandPackage = "github.com/redlock/redlock/cmd/redlock"

// BenchmarkRunStart measures the CPU time of redlock run for an empty job, with that of its child
// processes. The peer has no watcher, and neither renews the lock nor checks the servers.
func BenchmarkRunStart(b *testing.B) {
	command, peer := build(b, commandPackage), build(b, "./testdata/redsyncrun")
	urls := strings.Join(startNodes(b).URLs(), ",")
	cpuOf := func(program string, args ...string) func() time.Duration {
		return func() time.Duration {
			cmd := exec.Command(program, args...)
			out, err := cmd.CombinedOutput()
			require.NoError(b, err, "%s", out)
			return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		}
	}
	used := medians(roundsOr(b, 200), cpuOf(peer, urls, "theirs", "true"),
		cpuOf(command, "run", "--nodes", urls, "ours", "--", "true"), cpuOf(command, "--version"))
	t := newTable("program", "CPU time", "vs redsync")
	for i, name := range []string{"a program on redsync", "`redlock run k -- true`", "`redlock --version`"} {
		t.add(name, used[i], versus(used[i], used[0]))
	}
	t.print()
}

// BenchmarkRunIdle measures the CPU time of redlock run while its job sleeps. The floor is a job of
// one process, which leaves the renewals and the pool's upkeep.
func BenchmarkRunIdle(b *testing.B) {
	const watched = 10 * time.Second
	command, urls := build(b, commandPackage), strings.Join(startNodes(b).URLs(), ",")
	t := newTable("processes", "% of a core")
	for _, processes := range []int{1, 200, 2000} {
		b.Run(fmt.Sprint(processes), func(b *testing.B) {
			job := fmt.Sprintf("for i in $(seq %d); do sleep 60 & done; echo; wait", processes)
			cmd := exec.Command(command, "run", "--nodes", urls, freeResources(1)[0], "--", "sh", "-c", job)
			out, err := cmd.StdoutPipe()
			require.NoError(b, err)
			require.NoError(b, cmd.Start())
			defer cmd.Wait()
			defer cmd.Process.Signal(syscall.SIGTERM)
			_, err = bufio.NewReader(out).ReadString('\n')
			require.NoError(b, err)
			before := runTime(b, cmd.Process.Pid)
			time.Sleep(watched)
			t.add(processes, decimal(100*(runTime(b, cmd.Process.Pid)-before).Seconds()/watched.Seconds()))
		})
	}
	t.print()
}

// build builds a program as a release does, and returns its path.
func build(b *testing.B, pkg string) string {
	path := filepath.Join(b.TempDir(), filepath.Base(pkg))
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", path, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	require.NoError(b, err, "%s", out)
	return path
}

// runTime returns how long the threads of a process have run.
func runTime(b *testing.B, pid int) (sum time.Duration) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	require.NotEmpty(b, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(b, err)
		nanos, err := strconv.ParseInt(strings.Fields(string(text))[0], 10, 64)
		require.NoError(b, err)
		sum += time.Duration(nanos)
	}
	return sum
}
