package topologies

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryCommandWorksWithTLSAndTheLeastPermissions(t *testing.T) {
	t.Parallel()
	long(t)
	c := startSecured(t, 0, 0)
	binary := filepath.Join(t.TempDir(), "redlock")
	out, err := exec.Command("go", "build", "-C", "../../..", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, "./cmd/redlock").CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, votes := range []int{1, 3} {
		t.Run(fmt.Sprint("votes=", votes), func(t *testing.T) {
			t.Parallel()
			s := &site{Cluster: c, Timing: calm, t: t, ctx: t.Context(), prefix: fmt.Sprint("lock:", votes, ":"), votes: votes}
			testCommands(t, s, binary)
		})
	}
}

func testCommands(t *testing.T, s *site, binary string) {
	nodes := fmt.Sprintf("REDLOCK_NODES=rediss+cluster://%s:%s@%s?votes=%d", user, password, s.Addrs()[0], s.votes)
	settings := fmt.Sprintf(" --guard %v --failover %v ", s.TTL, s.Failover)
	run := func(code int, line string) string {
		t.Helper()
		args := strings.Fields(line)
		cmd := exec.CommandContext(s.ctx, binary, append([]string{args[0], "--prefix", s.prefix, "--cacert", s.CAFile()}, args[1:]...)...)
		cmd.Env = append(os.Environ(), nodes)
		out, _ := cmd.CombinedOutput()
		require.NotContains(t, string(out), password)
		got := cmd.ProcessState.ExitCode()
		require.Equal(clitest.IfSlow(t, got, string(out)), code, got, "redlock %s: %s", line, out)
		return string(out)
	}

	run(2, "doctor"+settings)
	run(0, "init --yes")
	run(0, "ready --wait 5s"+settings)
	run(0, "doctor")
	require.Contains(t, run(0, "run {a} --ttl 5s"+settings+"-- printenv REDLOCK_KEYS"), "{a}\n")

	l := s.got(s.pool().Lock(s.ctx, "{a}", redlock.WithLabel("holder")))
	run(117, "run -n {a} --ttl 5s"+settings+"-- true")
	require.Contains(t, run(0, "init --yes"), "not changed: it is initialised already")
	require.Contains(t, run(0, "inspect {a}"), "holder")
	var listed struct{ Resource, Label, ID string }
	require.NoError(t, json.Unmarshal([]byte(run(0, "list -o json")), &listed))
	require.Equal(t, []string{"{a}", "holder"}, []string{listed.Resource, listed.Label})

	run(0, "release {a} --yes --id "+listed.ID)
	select {
	case <-l.Lost():
		assert.ErrorContains(t, l.Err(), "revoked")
	case <-time.After(s.TTL + patience):
		t.Error("the holder keeps a lock that was revoked")
	}
}
