//go:build linux

package presets

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

const (
	files    = "../../../docs/deploy/"
	password = "5f0c2e7a91d34b68"
)

// brief is a timing whose waits take seconds, with room for a busy machine.
var brief = harness.Timing{TTL: 4 * time.Second, Guard: 4 * time.Second, Failover: 100 * time.Millisecond, NodeTimeout: time.Second}

// deployment is new servers, and an operator who has the built command.
type deployment struct {
	*harness.Site
	t *testing.T
}

func newDeployment(t *testing.T, topology harness.Standalone) *deployment {
	topology.Provider, topology.Fresh = servers.NeedsProcesses(t), true
	command(t) // the build must not count against a test's time limits
	return &deployment{topology.Start(t), t}
}

// deployed returns n servers with a password, at the round-trip time in REDLOCK_TEST_RTT.
func deployed(t *testing.T, timing harness.Timing, n int, args ...string) *deployment {
	roundTrip, err := time.ParseDuration(cmp.Or(os.Getenv("REDLOCK_TEST_RTT"), "0"))
	require.NoError(t, err, "REDLOCK_TEST_RTT")
	return newDeployment(t, harness.Standalone{Timing: timing.OrDefaults(), Nodes: n, RoundTrip: roundTrip,
		Options: []servers.Option{servers.WithPassword(password), servers.WithArgs(args...)}})
}

func (f *deployment) server(node int) *servers.Server { return f.Nodes[node].Server() }

// addr returns the address at which clients reach a node.
func (f *deployment) addr(node int) string { return harness.Host(f.URLs[node]) }

// command returns a call of redlock on the deployment's nodes.
func (f *deployment) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(f.t.Context(), command(f.t), args...)
	cmd.Env = append(os.Environ(), nodesEnv(f.URLs)...)
	return cmd
}

// keyspaceFlags returns the flags that go with the deployment's timing.
func (f *deployment) keyspaceFlags() string {
	if f.Timing == harness.Defaults {
		return ""
	}
	return fmt.Sprintf("--ttl=%v --guard=%v --failover=%v", f.TTL, f.Guard, f.Failover)
}

// run returns a call of redlock run with the deployment's timing.
func (f *deployment) run(args ...string) *exec.Cmd {
	flags := strings.Fields(f.keyspaceFlags())
	if len(flags) > 0 {
		flags = append(flags, "--grace=300ms")
	}
	return f.command(slices.Concat([]string{"run"}, flags, args)...)
}

// found gives the new servers their votes without a wait.
func (f *deployment) found() {
	mustRun(f.t, nodesEnv(f.URLs), command(f.t), "init", "--yes")
	mustRun(f.t, nodesEnv(f.URLs), append([]string{command(f.t), "ready", "--wait=1m"}, strings.Fields(f.keyspaceFlags())...)...)
}

// marker returns a node's marker, and whether that gives it a vote.
func (f *deployment) marker(node int) (marker string, votes bool) {
	marker = f.server(node).Client().HGet(f.t.Context(), protocol.Keyspace("lock:").State(), "marker").Val()
	return marker, strings.HasSuffix(marker, " votes")
}

// requireVote checks that a node votes, and that it has waited for that since it was started.
func (f *deployment) requireVote(node int, started time.Time) {
	f.t.Helper()
	marker, votes := f.marker(node)
	require.True(f.t, votes, "ready without a vote: %s", marker)
	require.Greater(f.t, time.Since(started), f.Wait(), "ready too early")
}

// paced shortens a downtime or the period of a probe, unless the timing is the default one.
func (f *deployment) paced(d time.Duration) time.Duration {
	if f.Timing == harness.Defaults {
		return d
	}
	return d / 10
}

// awaitOutput runs redlock until its output matches. A busy machine can make any one call miss its
// node timeout.
func awaitOutput(t *testing.T, pattern string, call func() (string, error)) (exit error) {
	t.Helper()
	require.NoError(t, harness.Poll(time.Minute, func() error {
		var out string
		if out, exit = call(); !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("no match for %q in: %s", pattern, out)
		}
		return nil
	}))
	return exit
}

func urlOf(addr string) string { return "redis://:" + password + "@" + addr }

func read(t *testing.T, name string) string {
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}
