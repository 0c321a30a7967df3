package releases

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// What was released is spelt out here, so that a change of the library's constants does not change
// the tests.
const (
	stateKey = "lock:redlock:node"
	stripes  = 1024

	exitIncomplete = 2
	exitHeld       = 117
	exitNoQuorum   = 118
	exitLost       = 119
	exitUsage      = 125
)

const (
	resource = "account"
	patience = 3 * time.Minute // for any one process or condition
)

// keyspace is real servers, and the settings of their clients.
type keyspace struct {
	*servers.Set
	t                    *testing.T
	ttl, guard, failover time.Duration
	byName               bool // commands list the servers as localhost
}

// newKeyspace starts five servers. It first builds the commands of the clients, so that no test
// waits for them under a lock.
func newKeyspace(t *testing.T, clients ...release) *keyspace {
	return newKeyspaceOf(t, 5, nil, clients...)
}

func newKeyspaceOf(t *testing.T, n int, opts []servers.Option, clients ...release) *keyspace {
	for _, r := range clients {
		r.command(t)
	}
	k := &keyspace{Set: servers.Start(t, n, opts...), t: t, ttl: 5 * time.Second, guard: 5 * time.Second}
	if os.Getenv("REDLOCK_TEST_DEFAULTS") != "" {
		k.useDefaults()
	}
	return k
}

// useDefaults gives the commands the settings of a pool without options.
func (k *keyspace) useDefaults() {
	k.ttl, k.guard, k.failover = 30*time.Second, 30*time.Second, 15*time.Second
}

// redlock starts a release's command for these servers.
func (k *keyspace) redlock(r release, args ...string) *process {
	urls := k.URLs()
	if k.byName {
		urls = harness.ByName(urls)
	}
	return start(k.t, urls, r.command(k.t), args...)
}

// run starts redlock run for the resource. Flags in args override the keyspace's settings.
func (k *keyspace) run(r release, args ...string) *process {
	settings := []string{"run", resource, "--ttl", k.ttl.String(), "--guard", k.guard.String(), "--grace", "500ms"}
	if r.format > 1 {
		settings = append(settings, "--failover", k.failover.String())
	}
	return k.redlock(r, append(settings, args...)...)
}

// job is a command under the lock. It prints its fence, and then echoes its input until that ends.
type job struct{ *process }

func (k *keyspace) startJob(r release, flags ...string) job {
	return job{k.run(r, slices.Concat(flags, []string{"--", "sh", "-c", "echo $REDLOCK_FENCE; exec cat"})...)}
}

// acquired waits until the job runs, and returns its fence.
func (j job) acquired() (fence uint64) {
	j.t.Helper()
	if _, err := fmt.Fscanln(j.stdout, &fence); err != nil {
		j.expect(0)
		j.t.Fatalf("%s printed no fence: %v", j.cmd, err)
	}
	return fence
}

// isRunning returns whether a job that has acquired the lock still answers.
func (j job) isRunning() bool {
	fmt.Fprintln(j.stdin)
	_, err := j.stdout.ReadString('\n')
	return err == nil
}

// lockOnce waits for the lock, releases it, and returns its fence.
func (k *keyspace) lockOnce(r release, flags ...string) uint64 {
	k.t.Helper()
	j := k.startJob(r, flags...)
	fence := j.acquired()
	j.expect(0)
	return fence
}

// requireRefused checks that one attempt does not get the lock, and returns the message.
func (k *keyspace) requireRefused(r release, code int, flags ...string) string {
	k.t.Helper()
	got := k.startJob(r, append([]string{"--wait", "0"}, flags...)...).finish()
	require.Empty(k.t, got.stdout, "%s got the lock", r.revision)
	got.requireCode(k.t, code)
	return got.stderr
}

// advanceCounters puts the fence counters that are in use an hour ahead. Otherwise the clock would
// make fences rise even for a client that lost them, or reads other ones.
func (k *keyspace) advanceCounters() (to uint64) {
	to = uint64(time.Now().Add(time.Hour).UnixMicro())
	counters := map[string]any{}
	for _, fields := range k.state() {
		for stripe := range stripes {
			if field := strconv.Itoa(stripe); fields[field] != "" {
				counters[field] = to
			}
		}
	}
	for _, c := range k.Clients() {
		require.NoError(k.t, c.HSet(k.t.Context(), stateKey, counters).Err())
	}
	return to
}

// state returns each server's marker and counters.
func (k *keyspace) state() (all []map[string]string) {
	for _, c := range k.Clients() {
		fields, err := c.HGetAll(k.t.Context(), stateKey).Result()
		require.NoError(k.t, err)
		all = append(all, fields)
	}
	return all
}

// fields returns a field of the node hash, from each server that has it.
func (k *keyspace) fields(name string) (values []string) {
	for _, fields := range k.state() {
		if value, ok := fields[name]; ok {
			values = append(values, value)
		}
	}
	return values
}

// awaitReady waits until all nodes vote for a release.
func (k *keyspace) awaitReady(r release, limit time.Duration) {
	k.t.Helper()
	k.redlock(r, "ready", "--wait", limit.String(), "--guard", k.guard.String(), "--failover", k.failover.String()).expect(0)
}

// awaitMarkers waits until the marker of every server ends with word.
func (k *keyspace) awaitMarkers(word string) {
	k.t.Helper()
	k.await("all markers say "+word, func() bool {
		return !slices.ContainsFunc(k.state(), func(s map[string]string) bool { return !strings.HasSuffix(s["marker"], word) })
	})
}

func (k *keyspace) await(what string, done func() bool) {
	k.t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			k.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// process is a running program. It ends with the test.
type process struct {
	t      testing.TB
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout *bufio.Reader
	stderr strings.Builder
}

type result struct {
	code           int
	stdout, stderr string
}

func start(t testing.TB, nodes []string, program string, args ...string) *process {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	p := &process{t: t, cmd: exec.CommandContext(ctx, program, args...)}
	p.cmd.Env = append(os.Environ(), "REDLOCK_NODES="+strings.Join(nodes, ","))
	p.cmd.Stderr, p.cmd.WaitDelay = &p.stderr, time.Second
	stdout, err := p.cmd.StdoutPipe()
	require.NoError(t, err)
	p.stdout = bufio.NewReader(stdout)
	p.stdin, err = p.cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() { p.finish() })
	return p
}

// finish ends the input, and returns once the process has ended.
func (p *process) finish() result {
	_ = p.stdin.Close()
	stdout, _ := io.ReadAll(p.stdout)
	_ = p.cmd.Wait() // the exit code says it all
	return result{p.cmd.ProcessState.ExitCode(), string(stdout), p.stderr.String()}
}

// expect finishes the process, checks its exit code, and returns its stdout.
func (p *process) expect(code int) string {
	p.t.Helper()
	got := p.finish()
	got.requireCode(p.t, code)
	return got.stdout
}

func (r result) requireCode(t testing.TB, want int) {
	t.Helper()
	require.Equal(t, want, r.code, "exit code after\n%s%s", r.stdout, r.stderr)
}
