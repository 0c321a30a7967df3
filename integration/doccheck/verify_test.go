//go:build linux

package doccheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	oldResults = "above\n<!-- make verify -->\nold\n<!-- end -->\n" +
		"between\n<!-- make table -->\nold\n<!-- end -->\nbelow\n"

	steps = `
count: ; @echo x >>bin/count; echo "RESULT: Run $$(wc -l <bin/count) & no more."
table: ; @printf '    | a |\n    |---|\n    x_test.go:1: RESULT: One.\nRESULT: Two.\n'
flaky: ; @echo RESULT: Fine.; test -e bin/tried || { touch bin/tried; false; }
silent: ; @true
`
)

// verifying changes to a new repository with .ci/verify, the steps and page.md.
func verifying(t *testing.T, page string) {
	script, err := os.ReadFile(".ci/verify")
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		".ci/verify": string(script), "Makefile": steps, "page.md": page,
		"CHANGELOG.md": "## v1.2.3\n", "integration/go.mod": "module m\n",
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
	cmd := exec.Command("bash", append([]string{".ci/verify", "--write", "page.md"}, steps...)...)
	out, _ := cmd.CombinedOutput()
	require.Equal(t, exitCode, cmd.ProcessState.ExitCode(), "%s", out)
	page, err := os.ReadFile("page.md")
	require.NoError(t, err)
	return string(page)
}

func TestVerifyWritesItsTablesAndResumes(t *testing.T) {
	verifying(t, oldResults)
	page := verify(t, 0, "count", "table")
	require.Regexp(t, `^above\n<!-- make verify -->\n.* v1\.2\.3, .* Valkey 8\.1\.1\.\n`, page)
	require.Contains(t, page, "| `make count` | abc1234 | Run 1 & no more. |\n"+
		"| `make table` | abc1234 | One. Two. |\n\n<!-- end -->\n"+
		"between\n<!-- make table -->\n| a |\n|---|\n\n<!-- end -->\nbelow\n")
	require.Equal(t, page, verify(t, 0, "count", "table"))
}

func TestVerifyWritesNothingUntilAllStepsHavePassed(t *testing.T) {
	verifying(t, oldResults)
	require.Equal(t, oldResults, verify(t, 1, "silent", "table"))
	require.Equal(t, oldResults, verify(t, 1, "flaky", "table"))
	require.Equal(t, oldResults, verify(t, 1, "flaky", "table"), "a failure is not retried")
	require.NoError(t, os.Remove("bin/verify/v1.2.3/flaky.failed"))
	require.NotContains(t, verify(t, 0, "flaky", "table"), "old")
}

func TestVerifyLeavesAPageThatLacksAMark(t *testing.T) {
	const page = "<!-- make verify -->\nprose\n<!-- make table -->\n<!-- end -->\n"
	verifying(t, page)
	require.Equal(t, page, verify(t, 1, "table"))
}
