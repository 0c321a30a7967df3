//go:build linux

package presets

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/containers"
	"github.com/stretchr/testify/require"
)

// serviceTest names the test that others run in a process of its own, because testcontainers reads
// its settings only once.
const serviceTest = "TestTheContainersExampleServesAServiceWithAPrefixAndURLs"

func TestTheContainersExampleServesAServiceWithAPrefixAndURLs(t *testing.T) {
	t.Parallel()
	if os.Getenv("REDLOCK_TEST_AS_USER") == "" {
		localImage(t)
	}
	prefixes := []string{"billing:", "lock:mail:", "lock:"}
	servers := containers.Start(t, 1, prefixes...)
	for _, prefix := range prefixes {
		pool, err := redlock.Open(servers.URLs(), redlock.WithKeyPrefix(prefix))
		require.NoError(t, err)
		t.Cleanup(func() { _ = pool.Close() })
		lock, err := pool.Lock(t.Context(), "report", redlock.WithMaxWait(20*time.Second))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, lock.Unlock(context.Background()), "in a cleanup") })
	}
}

func TestTheContainersExampleKeepsALocalEnginesPortsOnLoopback(t *testing.T) {
	image := tagged(t, uniqueName())
	t.Setenv("REDLOCK_TEST_IMAGE", image)
	t.Setenv("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1")
	containers.Start(t, 1)
	listed := mustRun(t, nil, "docker", "ps", "--format", "{{.Image}} {{.Ports}}")
	require.Regexp(t, `(?m)^`+image+` 127\.0\.0\.1:\d+->6379/tcp$`, listed)
}

func TestTheContainersExampleTakesItsImageFromTheMirror(t *testing.T) {
	t.Parallel()
	empty := httptest.NewServer(http.NotFoundHandler())
	defer empty.Close()
	mirror, image := empty.Listener.Addr().String(), uniqueName()
	env := []string{"TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX=" + mirror, "REDLOCK_TEST_IMAGE=" + image}
	tagged(t, image) // only the mirror's copy counts

	out, _ := asUser(env)
	require.Contains(t, out, "--- SKIP")
	require.Contains(t, out, "REDLOCK_TEST_IMAGE")
	out, _ = asUser(append(env, "REDLOCK_TEST_NO_SKIP=1"))
	require.Contains(t, out, "--- FAIL")

	tagged(t, mirror+"/"+image)
	out, _ = asUser(env)
	require.Contains(t, out, "--- PASS")
}

// A CI job that is itself a container has a loopback of its own, as a network namespace has.
func TestTheContainersExampleReachesAnEngineOnAnotherHost(t *testing.T) {
	t.Parallel()
	localImage(t)
	job, subnet := newNamespace(t), fmt.Sprintf("198.18.%d.", rand.N(256))
	link := job[len(job)-12:]
	mustRun(t, nil, "sh", "-ec", fmt.Sprintf(`
		ip link add %[2]s type veth peer name eth0 netns %[1]s
		ip addr add %[3]s1/30 dev %[2]s
		ip link set %[2]s up
		ip -n %[1]s addr add %[3]s2/30 dev eth0
		ip -n %[1]s link set eth0 up`, job, link, subnet))
	out, _ := asUser([]string{"TESTCONTAINERS_HOST_OVERRIDE=" + subnet + "1"}, "ip", "netns", "exec", job)
	require.Contains(t, out, "--- PASS")
}

func TestTheContainersExampleSoonSaysWhyItCannotReachAServer(t *testing.T) {
	t.Parallel()
	localImage(t)
	began := time.Now()
	out, err := asUser([]string{"TESTCONTAINERS_HOST_OVERRIDE=127.0.0.1"}, "ip", "netns", "exec", newNamespace(t))
	require.Error(t, err, out)
	require.Less(t, time.Since(began), time.Minute)
	require.Contains(t, out, "no answer on 127.0.0.1")
	require.Contains(t, out, "TESTCONTAINERS_HOST_OVERRIDE")
}

// asUser runs serviceTest in a new process, through the given command if there is one.
func asUser(env []string, through ...string) (string, error) {
	env = append([]string{"REDLOCK_TEST_AS_USER=1", "REDLOCK_TEST_NO_SKIP=", "TESTCONTAINERS_RYUK_DISABLED=true"}, env...)
	return run(4*time.Minute, env, append(through, os.Args[0], "-test.v", "-test.run=^"+serviceTest+"$")...)
}

// tagged gives the local image another name until the test ends, and returns that name.
func tagged(t *testing.T, name string) string {
	mustRun(t, nil, "docker", "tag", localImage(t), name)
	t.Cleanup(func() { mustRun(t, nil, "docker", "rmi", name) })
	return name
}

// newNamespace returns the name of a network namespace that has only a loopback.
func newNamespace(t *testing.T) string {
	name := uniqueName()
	if out, err := run(time.Minute, nil, "ip", "netns", "add", name); err != nil {
		skipWithout(t, "root and iproute2: "+strings.TrimSpace(out))
	}
	t.Cleanup(func() { mustRun(t, nil, "ip", "netns", "delete", name) })
	mustRun(t, nil, "ip", "-n", name, "link", "set", "lo", "up")
	return name
}
