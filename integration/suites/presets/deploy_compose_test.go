//go:build linux

package presets

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestComposeNeedsAPassword(t *testing.T) {
	t.Parallel()
	localImage(t)
	out, err := run(4*time.Minute, []string{"COMPOSE_FILE=" + files + "compose.yaml", "REDIS_PASSWORD="}, append(findCompose(t), "config")...)
	require.Error(t, err, "servers without a password")
	require.Contains(t, out, "openssl rand")
}

// The test pastes the page's commands into a shell, in the directory that the tutorial begins with.
func TestComposeLeadsToALockAndADrill(t *testing.T) {
	t.Parallel()
	require.Contains(t, section(t, "../../../README.md", "### A quorum"), "(docs/setup.md#docker-compose)")

	// 1. Take the commands from the page, and give them free ports.
	env := []string{"REDIS_IMAGE=" + localImage(t), "COMPOSE_PROJECT_NAME=" + uniqueName(),
		"PATH=" + filepath.Dir(command(t)) + ":" + os.Getenv("PATH")}
	dir, compose := tutorialModule(t), strings.Join(findCompose(t), " ")
	changes := []string{"docker compose", compose}
	for i := 1; i <= 5; i++ {
		port := strconv.Itoa(servers.ReservePort(t))
		env, changes = append(env, fmt.Sprintf("REDIS_PORT_%d=%s", i, port)), append(changes, strconv.Itoa(7000+i), port)
	}
	if os.Getenv("REDLOCK_TEST_DEFAULTS") == "" { // do not wait for the restart delay
		changes = append(changes, "redlock drill ", "redlock drill --prefix=unused: --settle=1s ")
	}
	blocks := code(strings.NewReplacer(changes...).Replace(section(t, "../../../docs/setup.md", "## Docker Compose")), "sh")
	require.Len(t, blocks, 2)
	paste := func(script string) string {
		out, err := run(8*time.Minute, env, "bash", "-ec", `cd "$0"; `+script, dir)
		require.NoError(timing.IfSlow(t, out), err, out)
		return out
	}

	// 2. Start the servers, and book a payment.
	t.Cleanup(func() { paste(compose + " down --volumes") })
	require.Contains(t, paste(blocks[0]), "rent is booked, balance 70")

	// 3. They are healthy, and only this machine reaches them.
	urls := strings.Fields(read(t, dir+"/nodes.txt"))
	for _, url := range urls {
		options, err := redis.ParseURL(url)
		require.NoError(t, err)
		c := redis.NewClient(options)
		defer c.Close()
		require.Subset(t, c.ConfigGet(t.Context(), "*").Val(), map[string]string{"requirepass": options.Password, "appendonly": "yes", "save": "", "dir": "/data"})
	}
	require.Regexp(t, `^(127\.0\.0\.1:\d+\n){5}$`, paste("for id in $("+compose+" ps -q); do docker port $id 6379; done"))
	mustRun(t, nodesEnv(urls), command(t), "init", "--yes")
	requireHealthy(t, urls)

	// 4. Drill them.
	require.Contains(t, paste(blocks[1]), "two-nodes=pass")
}

func TestTheDockerfileAddsTheCommand(t *testing.T) {
	t.Parallel()
	base, image := localImage(t), uniqueName()
	mustRun(t, nil, "docker", "build", "--build-arg", "REDIS_IMAGE="+base, "-t", image, "-f", files+"Dockerfile", filepath.Dir(command(t)))
	t.Cleanup(func() { mustRun(t, nil, "docker", "rmi", image) })
	help := mustRun(t, nil, "docker", "run", "--rm", "--network=none", "--user=999:999", "--read-only", "--cap-drop=ALL", image, "redlock", "ready", "--help")
	require.Contains(t, help, "--node ADDR")
}

// section returns the text of a page from a heading to the next one.
func section(t *testing.T, page, heading string) string {
	_, text, found := strings.Cut(read(t, page), "\n"+heading+"\n")
	require.True(t, found, "%s lacks %q", page, heading)
	text, _, _ = strings.Cut(text, "\n##")
	return text
}

// code returns a text's code blocks in one language.
func code(text, language string) (blocks []string) {
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, block[1])
	}
	return blocks
}

// tutorialModule returns a directory with the tutorial's program and the Compose file. With the
// versions of the integration module, all packages are in the build cache.
func tutorialModule(t *testing.T) string {
	checkout, err := filepath.Abs("../../..")
	require.NoError(t, err)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"main.go":      code(read(t, checkout+"/docs/tutorial.md"), "go")[0],
		"compose.yaml": read(t, files+"compose.yaml"),
		"go.mod":       strings.ReplaceAll(read(t, "../../go.mod"), "=> ..", "=> "+checkout),
		"go.sum":       read(t, "../../go.sum"),
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	mustRun(t, nil, "go", "-C", dir, "mod", "edit", "-module", "pay")
	return dir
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
