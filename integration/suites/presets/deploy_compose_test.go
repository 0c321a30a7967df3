//go:build linux

package presets

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

func TestComposeStartsFiveHealthyServers(t *testing.T) {
	t.Parallel()
	env := []string{"REDIS_IMAGE=" + localImage(t), "COMPOSE_FILE=" + files + "compose.yaml", "COMPOSE_PROJECT_NAME=" + uniqueName(), "REDIS_PASSWORD="}
	compose := findCompose(t)
	out, err := run(4*time.Minute, env, append(compose, "config")...)
	require.Error(t, err, "servers without a password")
	require.Contains(t, out, "openssl rand")

	env = append(env, "REDIS_PASSWORD="+password)
	for i := range 5 {
		env = append(env, fmt.Sprintf("REDIS_PORT_%d=", i+1)) // any that is free
	}
	t.Cleanup(func() { mustRun(t, env, append(compose, "down", "--volumes")...) })
	mustRun(t, env, append(compose, "up", "-d")...)
	var urls []string
	for id := range strings.FieldsSeq(mustRun(t, env, append(compose, "ps", "-q")...)) {
		addr := strings.TrimSpace(mustRun(t, nil, "docker", "port", id, "6379"))
		require.Regexp(t, `^127\.0\.0\.1:\d+$`, addr)
		c := redis.NewClient(&redis.Options{Addr: addr, Password: password})
		defer c.Close()
		require.NoError(t, harness.Poll(time.Minute, func() error { return c.Ping(t.Context()).Err() }))
		require.Subset(t, c.ConfigGet(t.Context(), "*").Val(), map[string]string{"requirepass": password, "appendonly": "yes", "save": "", "dir": "/data"})
		urls = append(urls, urlOf(addr))
	}
	mustRun(t, nodesEnv(urls), command(t), "init", "--yes")
	require.Contains(t, mustRun(t, nodesEnv(urls), command(t), "run", "--wait=30s", "job", "--", "echo", "it ran"), "it ran")
	mustRun(t, nodesEnv(urls), command(t), "init", "--yes")
	requireHealthy(t, urls)
}

func TestTheDockerfileAddsTheCommand(t *testing.T) {
	t.Parallel()
	base, image := localImage(t), uniqueName()
	mustRun(t, nil, "docker", "build", "--build-arg", "REDIS_IMAGE="+base, "-t", image, "-f", files+"Dockerfile", filepath.Dir(command(t)))
	t.Cleanup(func() { mustRun(t, nil, "docker", "rmi", image) })
	help := mustRun(t, nil, "docker", "run", "--rm", "--network=none", "--user=999:999", "--read-only", "--cap-drop=ALL", image, "redlock", "ready", "--help")
	require.Contains(t, help, "--node ADDR")
}

// requireHealthy checks that doctor finds five voting nodes, and has no advice.
func requireHealthy(t *testing.T, urls []string) {
	t.Helper()
	require.NoError(t, awaitOutput(t, `^key prefix "lock:"\n(node \d \S+: votes \|.*\n){5}all 5 nodes vote\n$`, func() (string, error) {
		return run(time.Minute, nodesEnv(urls), command(t), "doctor")
	}))
}

func localImage(t *testing.T) string {
	image := os.Getenv("REDLOCK_TEST_IMAGE")
	if _, err := run(time.Minute, nil, "docker", "image", "inspect", image); err != nil {
		skipWithout(t, "Docker, and a local image in REDLOCK_TEST_IMAGE: see integration/image.sh")
	}
	return image
}

func findCompose(t *testing.T) []string {
	if _, err := run(time.Minute, nil, "docker", "compose", "version"); err == nil {
		return []string{"docker", "compose"}
	}
	if _, err := exec.LookPath("docker-compose"); err != nil {
		skipWithout(t, "Docker Compose")
	}
	return []string{"docker-compose"}
}

func uniqueName() string { return "redlock-test-" + strings.ToLower(rand.Text()) }
