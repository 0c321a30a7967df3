//go:build linux

package presets

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/network"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// binDir holds the programs that tests build.
var binDir string

func TestMain(m *testing.M) {
	harness.Main()
	network.Main()
	_ = flag.Set("test.parallel", "4") // runs mostly wait; the command line overrides this
	var err error
	if binDir, err = os.MkdirTemp("", "redlock-presets"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(binDir)
	defer postgres.Close()
	m.Run()
}

var buildCommand = sync.OnceValues(func() (string, error) {
	return run(10*time.Minute, nil, "go", "build", "-C", "../../..", "-buildvcs=false", "-ldflags=-s -w", "-o", binDir+"/command/", "./cmd/redlock")
})

// command returns the path of the built redlock, which has a directory to itself.
func command(t testing.TB) string {
	out, err := buildCommand()
	require.NoError(t, err, out)
	return filepath.Join(binDir, "command", "redlock")
}

// long skips a test that is not part of CI's share.
func long(t testing.TB) {
	if testing.Short() {
		t.Skip("too long for -short")
	}
}

// needsContainers skips a test without an image to start them from, whichever provider other tests
// use.
func needsContainers(t testing.TB) {
	if os.Getenv("REDLOCK_TEST_IMAGE") == "" && !slices.Contains(servers.Providers(t), servers.Containers) {
		skipWithout(t, "Docker, and an image in REDLOCK_TEST_IMAGE: see integration/image.sh")
	}
}

// skipWithout skips a test for lack of a tool. With CI=true the test fails.
func skipWithout(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal("needs " + what)
	}
	t.Skip("needs " + what)
}

// run returns the output of a command that has env in addition to our environment.
func run(limit time.Duration, env []string, argv ...string) (string, error) {
	// The context is not the test's: cleanups run commands, too.
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func mustRun(t testing.TB, env []string, argv ...string) string {
	t.Helper()
	out, err := run(4*time.Minute, env, argv...)
	require.NoError(t, err, "%v: %s", argv, out)
	return out
}

func nodesEnv(urls []string) []string { return []string{"REDLOCK_NODES=" + strings.Join(urls, ",")} }
