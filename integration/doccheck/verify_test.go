//go:build linux

package doccheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	resultsPage = "docs/internals/results.md"
	oldResults  = "above\n<!-- make verify -->\nold\n<!-- end -->\n" +
		"between\n<!-- make table -->\nold\n<!-- end -->\nbelow\n"

	steps = `
count: ; @echo x >>bin/count; echo "RESULT: $$(wc -l <bin/count) $(UNIT) & no more."
table: ; @printf '    | a |\n    |---|\n    x_test.go:1: RESULT: One.\nRESULT: Two.\n'
flaky: ; @echo RESULT: Fine.; test -e bin/tried || { touch bin/tried; false; }
silent: ; @true
`
)

// verifying changes to a new repository with .ci/verify, the steps and the page.
func verifying(t *testing.T, page string) {
	script, err := os.ReadFile(".ci/verify")
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		".ci/verify": string(script), "Makefile": steps, resultsPage: page,
		".ci/verify-steps": "# comment\ncount UNIT=runs\ntable\nflaky\nsilent\n",
		"CHANGELOG.md":     "## v1.2.3\n", "integration/go.mod": "module m\n",
		"bin/git":    "#!/bin/sh\n[ $1 = status ] || echo abc1234\n",
		"bin/server": "#!/bin/sh\necho Valkey server v=8.1.1 sha=0\n",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(text), 0o755))
	}
	t.Setenv("PATH", "bin:"+os.Getenv("PATH"))
	t.Setenv("REDLOCK_REDIS_SERVER", "server")
}

// verify runs the steps, and returns the page as it is afterwards.
func verify(t *testing.T, exitCode int, steps ...string) string {
	cmd := exec.Command("bash", append([]string{".ci/verify"}, steps...)...)
	out, _ := cmd.CombinedOutput()
	require.Equal(t, exitCode, cmd.ProcessState.ExitCode(), "%s", out)
	page, err := os.ReadFile(resultsPage)
	require.NoError(t, err)
	return string(page)
}

func TestVerifyWritesItsTablesAndResumes(t *testing.T) {
	verifying(t, oldResults)
	page := verify(t, 0, "count", "table")
	require.Regexp(t, `^above\n<!-- make verify -->\n.* v1\.2\.3, .* Valkey 8\.1\.1\.\n`, page)
	require.Contains(t, page, "| `make count UNIT=runs` | abc1234 | 1 runs & no more. |\n"+
		"| `make table` | abc1234 | One. Two. |\n"+
		"| `make flaky` | | **not run** |\n| `make silent` | | **not run** |\n\n<!-- end -->\n"+
		"between\n<!-- make table -->\n| a |\n|---|\n\n<!-- end -->\nbelow\n")
	require.Equal(t, page, verify(t, 0, "count", "table"))
}

func TestVerifyKeepsAFailureUntilItsLogIsDeleted(t *testing.T) {
	verifying(t, oldResults)
	page := verify(t, 1)
	require.Contains(t, page, "flaky` | abc1234 | **failed** |\n| `make silent` | abc1234 | **failed**")
	require.Equal(t, page, verify(t, 1, "flaky"))
	require.NoError(t, os.Remove("bin/verify/v1.2.3/flaky.failed"))
	require.Contains(t, verify(t, 0, "flaky"), "flaky` | abc1234 | Fine. |")
}

func TestVerifyKeepsOtherResultsOnlyForTheirVersion(t *testing.T) {
	verifying(t, oldResults)
	page := verify(t, 0, "count", "table")
	require.NoError(t, os.RemoveAll("bin/verify"))
	require.Equal(t, strings.Replace(page, "1 runs", "2 runs", 1), verify(t, 0, "count"))

	require.NoError(t, os.WriteFile("CHANGELOG.md", []byte("## v1.2.4\n"), 0o644))
	page = verify(t, 0, "count")
	require.Contains(t, page, "| `make table` | | **not run** |")
	require.NotContains(t, page, "| a |")
}

func TestVerifyDoesNotMixKindsOfMachine(t *testing.T) {
	verifying(t, oldResults)
	page := verify(t, 0, "count")
	require.NoError(t, os.WriteFile("bin/server", []byte("echo Redis server v=8.0.2"), 0o755))
	require.Equal(t, page, verify(t, 1), "the logs are from the other machine")
	require.NoError(t, os.RemoveAll("bin/verify"))
	require.Equal(t, page, verify(t, 1, "table"), "so are the other rows")
	require.Regexp(t, `(?s)Redis 8\.0\.2.* 2 runs`, verify(t, 1))
}

func TestVerifyRefusesAnUnknownStep(t *testing.T) {
	verifying(t, oldResults)
	require.Equal(t, oldResults, verify(t, 1, "count", "tabel"))
}

func TestVerifyLeavesAPageThatLacksAMark(t *testing.T) {
	const page = "<!-- make verify -->\nprose\n<!-- make other -->\n<!-- end -->\n"
	verifying(t, page)
	require.Equal(t, page, verify(t, 1, "table"))
}
