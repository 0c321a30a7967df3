//go:build linux || darwin

package drill

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clitest.Main(m, drill.Commands, admin.Commands) }

// roomy gives a scenario's nodes so much time that a busy machine does not matter.
const roomy = " --ttl 4s --node-timeout 1s "

// launch starts a drill. The words of line are arguments, and each of more is one.
func launch(t *testing.T, line string, more ...string) *clitest.Process {
	t.Helper()
	return clitest.Launch(t, nil, append(strings.Fields("drill "+line), more...))
}

// play runs a drill in this process, with an option for its pools. It requires an exit code, and
// returns the output.
func play(t *testing.T, code int, opt redlock.Option, line string) string {
	t.Helper()
	var out, errs strings.Builder
	require.Equal(t, code, cli.Execute(strings.Fields("drill "+line), &out, &errs, drill.CommandsWith(opt)), "%s%s", &out, &errs)
	return out.String()
}

func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long drill")
	}
}

// outcome is what --json says of a scenario.
type outcome struct {
	Name, Verdict string
	Promises      []promise
	Numbers       redlocktest.Summary
}

type promise struct {
	Name string
	Kept bool
}

// readPlayed reads what --json wrote.
func readPlayed(t *testing.T, path string) []outcome {
	t.Helper()
	var all struct{ Scenarios []outcome }
	require.NoError(t, json.Unmarshal([]byte(clitest.ReadFile(t, path)), &all))
	return all.Scenarios
}
