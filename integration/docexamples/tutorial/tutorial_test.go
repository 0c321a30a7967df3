//go:build unix

// Package tutorial tests docs/tutorial.md by typing it into a shell, and runs the programs of the
// README.
package tutorial

import (
	"context"
	"database/sql"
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

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

func TestTheTutorialWorksAsTyped(t *testing.T) {
	servers.NeedsProcesses(t)
	for _, program := range []string{"bash", "redis-server", "redis-cli"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	checkout, err := filepath.Abs("../../..")
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(checkout, "docs/tutorial.md"))
	require.NoError(t, err)
	page := fromCheckout.Replace(string(text))
	page = strings.NewReplacer("7001", port(t), "7002", port(t), "7003", port(t)).Replace(page)
	script, shown := parse(t, page)

	home := t.TempDir()
	printed := run(t, home, script, "CHECKOUT="+checkout)

	db, err := sql.Open("sqlite", filepath.Join(home, "pay/bank.db"))
	require.NoError(t, err)
	defer db.Close()
	var entries string
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT group_concat(id ORDER BY rowid) FROM entries`).Scan(&entries))
	require.NotContains(t, entries, "slow", "the former owner has written")

	// A busy machine can fail a payment by a timeout. "..." stands for the rest of a command's
	// output.
	pattern := strings.ReplaceAll(regexp.QuoteMeta(shown), `\.\.\.`, `[^$]*`)
	require.Regexp(timing.Sensitive(t), "^"+pattern+"$", printed)
	assert.Equal(t, "deposit,rent,fast,food,tram", entries)
}

// fromCheckout replaces the downloads. With the versions of the integration module, all packages
// are in the build cache.
var fromCheckout = strings.NewReplacer("@latest", "", "\ngo get ", `
cp "$CHECKOUT"/integration/go.{mod,sum} .
go mod edit -module pay
for m in "" /otel /examples /examples/payments; do go mod edit -replace "github.com/redlock/redlock$m=$CHECKOUT$m"; done
go list `)

func port(t *testing.T) string { return strconv.Itoa(servers.ReservePort(t)) }

// parse turns the code blocks of a page into a script, and the output that it must print. The
// commands of an sh block must succeed. Those of a console block are judged by their output, which
// the script prints after a line "$".
func parse(t *testing.T, page string) (script, shown string) {
	for _, block := range regexp.MustCompile("(?s)```(\\w*)\n(.*?)```").FindAllStringSubmatch(page, -1) {
		switch language, code := block[1], block[2]; language {
		case "sh":
			script += fmt.Sprintf("{\n%s} >&2\n", code)
		case "go":
			script += fmt.Sprintf("cat >main.go <<'EOF'\n%sEOF\n", code)
		case "console":
			for line := range strings.Lines(code) {
				if command, ok := strings.CutPrefix(line, "$ "); ok {
					script += fmt.Sprintf("echo $\n{\n%s} || true\n", command)
					line = "$\n"
				}
				shown += line
			}
		default:
			t.Fatalf("cannot run a block of %q", language)
		}
	}
	return script, shown
}

// run runs a script in dir, and returns its standard output. It kills the servers that a failed
// script leaves behind.
func run(t *testing.T, dir, script string, env ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	var stdout, stderr strings.Builder
	shell := exec.CommandContext(ctx, "bash", "-ec", script)
	shell.Dir, shell.Stdout, shell.Stderr = dir, &stdout, &stderr
	bin := filepath.Join(dir, "bin")
	shell.Env = append(append(shell.Environ(), env...), "GOBIN="+bin, "PATH="+bin+":"+os.Getenv("PATH"))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// A server that still runs keeps stderr open, and so fails Wait.
	shell.WaitDelay = 20 * time.Second
	require.NoError(t, shell.Start())
	err := shell.Wait()
	if err != nil {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL)
	}
	t.Logf("stdout:\n%s\nstderr:\n%s", &stdout, &stderr)
	require.NoError(t, err)
	return stdout.String()
}
