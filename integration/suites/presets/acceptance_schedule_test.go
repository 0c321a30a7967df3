//go:build linux

package presets

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

const jobKey = "nightly-report"

// schedule is a deployment whose only client is redlock run -n. A workload beside it would start
// the wait that these tests are about.
type schedule struct{ *deployment }

// restartedSchedule returns a schedule on n servers that have run a job, and have all restarted
// since.
func restartedSchedule(t *testing.T, n int, restart func(*servers.Server)) schedule {
	s := schedule{newDeployment(t, harness.Standalone{Timing: harness.Defaults, Nodes: n, Clocks: true, Options: []servers.Option{servers.WithAOF()}})}
	mustRun(t, nodesEnv(s.URLs), command(t), "init", "--yes")
	s.runsAfter(0)
	for _, node := range s.Nodes {
		restart(node.Server())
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
	for _, node := range s.Nodes {
		server := node.Server()
		words := strings.Fields(server.Client().HGet(s.t.Context(), "lock:redlock:node", "since").Val())
		require.Len(s.t, words, 4)
		words[1], words[2] = "10"+words[1][2:], "10"+words[2][2:]
		require.NoError(s.t, server.Client().HSet(s.t.Context(), "lock:redlock:node", "since", strings.Join(words, " ")).Err())
	}
}

func TestScheduledRunsOutlastARestartOfAllServers(t *testing.T) {
	if os.Getenv("REDLOCK_TEST_DEFAULTS") == "" {
		t.Skip("takes two minutes: make acceptance")
	}
	oneIsRefused := func(s schedule) {
		s.isRefusedAfter(0)
		s.runsAfter(time.Minute)
	}
	clockJumps := func(s schedule) {
		s.isRefusedAfter(0)
		s.server(0).StepClock(8 * time.Hour)
		s.waitsInFull()
	}
	command(t) // the build must not fall between two cases
	empty := (*servers.Server).Restart
	var cases sync.WaitGroup // they mostly sleep, so -parallel should not limit them
	for name, c := range map[string]struct {
		nodes   int
		restart func(*servers.Server)
		then    func(schedule)
	}{
		"empty":                            {5, empty, oneIsRefused},
		"with their data":                  {5, (*servers.Server).RestartKeeping, oneIsRefused},
		"one hangs":                        {5, empty, func(s schedule) { s.server(0).Freeze(); oneIsRefused(s) }},
		"a clock is 8 h ahead":             {5, empty, func(s schedule) { s.server(0).StepClock(8 * time.Hour); s.waitsInFull() }},
		"a clock jumps by 8 h":             {5, empty, clockJumps},
		"a clock of a bare majority jumps": {3, empty, func(s schedule) { s.server(2).Kill(); clockJumps(s) }},
		"the only node's clock jumps":      {1, empty, clockJumps},
		"the stamps are damaged": {5, empty, func(s schedule) {
			s.isRefusedAfter(0)
			time.Sleep(20 * time.Second)
			s.ageStamps()
			s.waitsInFull()
		}},
	} {
		cases.Go(func() {
			t.Run(name, func(t *testing.T) { c.then(restartedSchedule(t, c.nodes, c.restart)) })
		})
		time.Sleep(2 * time.Second) // one case's setup must not slow down another's runs
	}
	cases.Wait()
	if !t.Failed() {
		t.Log("RESULT: A restart of all servers refuses one run of a job that runs every minute.")
	}
}
