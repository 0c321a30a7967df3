//go:build linux

package presets

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

func dropIn(t *testing.T) string {
	return strings.ReplaceAll(read(t, files+"redlock.conf"), "/usr/local/bin/redlock", command(t))
}

func TestSystemdAcceptsTheDropIn(t *testing.T) {
	t.Parallel()
	packaged, err := os.ReadFile("/lib/systemd/system/redis-server.service")
	if _, missing := exec.LookPath("systemd-analyze"); missing != nil || err != nil {
		t.Skip("needs systemd-analyze, and Debian's redis-server.service")
	}
	unit := filepath.Join(t.TempDir(), "redis-server.service")
	require.NoError(t, os.WriteFile(unit, packaged, 0o644))
	require.NoError(t, os.Mkdir(unit+".d", 0o755))
	verify := func(text string) (string, error) {
		require.NoError(t, os.WriteFile(unit+".d/redlock.conf", []byte(text), 0o644))
		return run(time.Minute, nil, "systemd-analyze", "verify", "--man=no", unit)
	}
	out, err := verify(dropIn(t))
	require.NoError(t, err, out)
	require.NotContains(t, out, "redlock.conf")
	out, _ = verify(dropIn(t) + "Misspelt=1\n")
	require.Contains(t, out, "redlock.conf", "the drop-in is not read")
}

func TestTheDropInsCommandWaitsForTheVote(t *testing.T) {
	t.Parallel()
	line := regexp.MustCompile(`(?m)^ExecStartPost=-(.*)`).FindStringSubmatch(dropIn(t))
	require.NotNil(t, line)
	f := deployed(t, brief, 3)
	f.found()
	started := f.replace(harness.NewWorld(t, f), 1)
	mustRun(t, append(nodesEnv(f.URLs), "NODE="+f.addr(1), "KEYSPACE_FLAGS="+f.keyspaceFlags()), "sh", "-c", line[1])
	f.requireVote(1, started)
}
