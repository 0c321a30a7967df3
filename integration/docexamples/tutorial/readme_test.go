//go:build unix

package tutorial

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestTheREADMEsProgramLocksAtOnceOnANewServer(t *testing.T) {
	program, _ := readmeCode(t)
	set := servers.Start(t, 1, servers.WithProvider(servers.NeedsProcesses(t)))
	printed, err := runProgram(t, onServers(t, program, set))
	require.NoError(timing.Sensitive(t), err, printed)
	require.Regexp(t, `(?m)^[\d/]+ [\d:]+ locked$`, printed)
}

func TestTheREADMEsProgramAndTheCommandTakeAURLOfRedisPy(t *testing.T) {
	cert := servers.NewCertificate(t)
	_, addr := servers.StartTLS(t, cert, servers.WithPassword("p@ss/word"))
	url := "rediss://default:p%40ss%2Fword@" + addr + "/1?ssl_cert_reqs=required&socket_timeout=5&health_check_interval=30"
	program, _ := readmeCode(t)
	printed, err := runProgram(t, strings.Replace(program, "127.0.0.1:6379", url, 1), "SSL_CERT_FILE="+cert.File)
	require.NoError(timing.Sensitive(t), err, printed)
	require.Regexp(t, `(?m)^[\d/]+ [\d:]+ locked$`, printed)

	run := exec.CommandContext(t.Context(), "go", "-C", "../../..", "run", "-ldflags=-s", "./cmd/redlock",
		"run", "--best-effort", "--cacert", cert.File, "--wait", "20", "report", "--", "echo", "locked")
	run.Env = append(os.Environ(), "REDLOCK_NODES="+url)
	out, err := run.CombinedOutput()
	require.NoError(timing.Sensitive(t), err, "%s", out)
	require.Regexp(t, "(?m)^locked$", string(out))
}

func TestTheREADMEsQuorumLocksAtOnceAfterInit(t *testing.T) {
	program, quorum := readmeCode(t)
	set := servers.Start(t, 3, servers.WithProvider(servers.NeedsProcesses(t)))
	out, err := exec.CommandContext(t.Context(), "go", "-C", "../../..", "run", "-ldflags=-s", "./cmd/redlock",
		"init", "--yes", "--nodes", strings.Join(set.URLs(), ",")).CombinedOutput()
	require.NoError(timing.Sensitive(t), err, "%s", out)

	imports, _, _ := strings.Cut(program, "func main() {")
	printed, err := runProgram(t, imports+"func main() {\n"+onServers(t, quorum, set)+"}\n")
	require.NoError(timing.Sensitive(t), err, printed)
	require.Regexp(t, `(?m)^[\d/]+ [\d:]+ locked, with the fencing token [1-9]\d*$`, printed)

	// A held lock is on at least two servers. Unlock waits for two, so the program may end before
	// a slow third one has released it.
	var left int64
	for _, s := range set.All() {
		n, err := s.Client().Exists(t.Context(), "lock:report").Result()
		require.NoError(t, err)
		left += n
	}
	require.Less(t, left, int64(2), "it has not unlocked")
}

// readmeCode returns the README's first two Go blocks: a program, and another body for its main.
func readmeCode(t *testing.T) (program, quorum string) {
	page, err := os.ReadFile("../../../README.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), 2)
	require.Len(t, blocks, 2)
	require.True(t, strings.HasPrefix(blocks[0][1], "package main\n"), "the first block is no program")
	return blocks[0][1], blocks[1][1]
}

// onServers replaces the list of nodes that code gives to Open, which must be as long as set.
func onServers(t *testing.T, code string, set *servers.Set) string {
	lists := regexp.MustCompile(`redlock\.Open\(\[\]string\{(.*?)\}`).FindAllStringSubmatch(code, -1)
	require.Len(t, lists, 1)
	require.Len(t, strings.Split(lists[0][1], ","), len(set.All()))
	return strings.Replace(code, lists[0][1], `"`+strings.Join(set.URLs(), `", "`)+`"`, 1)
}

// runProgram builds a program with this module's requirements, and returns what it prints. It has
// less time than a new server waits for its vote.
func runProgram(t *testing.T, source string, env ...string) (string, error) {
	bin := filepath.Join(t.TempDir(), "main")
	require.NoError(t, os.WriteFile(bin+".go", []byte(source), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", bin, bin+".go").CombinedOutput()
	require.NoError(t, err, "%s", out)

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	program := exec.CommandContext(ctx, bin)
	program.Env = append(os.Environ(), env...)
	out, err = program.CombinedOutput()
	return string(out), err
}
