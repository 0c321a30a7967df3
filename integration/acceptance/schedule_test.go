//go:build linux

package acceptance

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// schedule is a site whose only client is redlock run -n.
type schedule struct {
	*site
	set *servers.Set
}

// restartedSchedule returns a schedule on n servers that have run a job, and have all restarted since.
func restartedSchedule(t *testing.T, binary string, n int, restart func(*servers.Server)) schedule {
	set := servers.Start(t, n, servers.WithClock(), servers.WithAOF())
	s := schedule{&site{t: t, binary: binary, urls: set.URLs()}, set}
	out, err := s.command("init", "--yes").CombinedOutput()
	require.NoError(t, err, "%s", out)
	s.runsAfter(0)
	for _, server := range set.All() {
		restart(server)
	}
	return s
}

func (s schedule) runsAfter(pause time.Duration) {
	s.t.Helper()
	time.Sleep(pause)
	out, err := s.run("-n", jobKey, "--", "true").CombinedOutput()
	require.NoError(s.t, err, "%s", out)
}

func (s schedule) isRefusedAfter(pause time.Duration) {
	s.t.Helper()
	time.Sleep(pause)
	out, err := s.run("-n", jobKey, "--", "true").CombinedOutput()
	require.Error(s.t, err, "the wait was cut short")
	require.Contains(s.t, string(out), "lock in ", "refused for another reason")
}

// waitsInFull checks that the default wait of 45 s begins now.
func (s schedule) waitsInFull() {
	s.t.Helper()
	s.isRefusedAfter(0)
	s.isRefusedAfter(40 * time.Second)
	s.runsAfter(20 * time.Second)
}

// ageStamps damages the stamps, so that both times lie decades back.
func (s schedule) ageStamps() {
	for _, server := range s.set.All() {
		words := strings.Fields(server.Client().HGet(s.t.Context(), "lock:redlock:node", "since").Val())
		require.Len(s.t, words, 4)
		words[1], words[2] = "10"+words[1][2:], "10"+words[2][2:]
		require.NoError(s.t, server.Client().HSet(s.t.Context(), "lock:redlock:node", "since", strings.Join(words, " ")).Err())
	}
}

func TestScheduledRunsOutlastARestartOfAllServers(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_DEFAULTS") == "" || servers.Providers(t)[0] != servers.Processes {
		t.Skip("takes two minutes, on redis-server processes: make acceptance")
	}
	oneIsRefused := func(s schedule) {
		s.isRefusedAfter(0)
		s.runsAfter(time.Minute)
	}
	clockJumps := func(s schedule) {
		s.isRefusedAfter(0)
		s.set.Server(0).StepClock(8 * time.Hour)
		s.waitsInFull()
	}
	binary, empty := buildCommand(t), (*servers.Server).Restart
	var cases sync.WaitGroup // they mostly sleep, so -parallel should not limit them
	for name, c := range map[string]struct {
		nodes   int
		restart func(*servers.Server)
		then    func(schedule)
	}{
		"empty":                            {5, empty, oneIsRefused},
		"with their data":                  {5, (*servers.Server).RestartKeeping, oneIsRefused},
		"one hangs":                        {5, empty, func(s schedule) { s.set.Server(0).Freeze(); oneIsRefused(s) }},
		"a clock is 8 h ahead":             {5, empty, func(s schedule) { s.set.Server(0).StepClock(8 * time.Hour); s.waitsInFull() }},
		"a clock jumps by 8 h":             {5, empty, clockJumps},
		"a clock of a bare majority jumps": {3, empty, func(s schedule) { s.set.Server(2).Kill(); clockJumps(s) }},
		"the only node's clock jumps":      {1, empty, clockJumps},
		"the stamps are damaged": {5, empty, func(s schedule) {
			s.isRefusedAfter(0)
			time.Sleep(20 * time.Second)
			s.ageStamps()
			s.waitsInFull()
		}},
	} {
		cases.Go(func() {
			t.Run(name, func(t *testing.T) { c.then(restartedSchedule(t, binary, c.nodes, c.restart)) })
		})
		time.Sleep(2 * time.Second) // one case's setup must not slow down another's runs
	}
	cases.Wait()
}

func buildCommand(t *testing.T) string {
	binary := filepath.Join(t.TempDir(), "redlock")
	build := exec.Command("go", "build", "-o", binary, "./cmd/redlock")
	build.Dir = "../.."
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return binary
}
