package operations

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// driller runs redlock drill.
type driller struct {
	t      *testing.T
	binary string
	flags  []string
}

func newDriller(t *testing.T, flags ...string) driller {
	d := driller{t, filepath.Join(t.TempDir(), "redlock"), flags}
	out, err := exec.Command("go", "build", "-C", "../../..", "-o", d.binary, "./cmd/redlock").CombinedOutput()
	require.NoError(t, err, string(out))
	return d
}

// start starts a drill. wait returns its exit code and its output.
func (d driller) start(urls []string, args ...string) (wait func() (int, string)) {
	file := filepath.Join(d.t.TempDir(), "nodes")
	require.NoError(d.t, os.WriteFile(file, []byte(strings.Join(urls, "\n")), 0o600))
	ctx, cancel := context.WithTimeout(d.t.Context(), 2*time.Minute)
	cmd := exec.CommandContext(ctx, d.binary, append(append([]string{"drill", "--nodes-file", file}, d.flags...), args...)...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	require.NoError(d.t, cmd.Start())
	return func() (int, string) {
		defer cancel()
		_ = cmd.Wait()
		assert.NotContains(d.t, out.String(), LeastPassword)
		return cmd.ProcessState.ExitCode(), out.String()
	}
}

var brokenPromise = regexp.MustCompile(`FAILED +([a-z-]+):`)

// punctual are the promises that a busy machine can break.
var punctual = strings.Fields("acquire fast held next recover renew restore restored served vote-back one-away two-away")

// passes waits for a drill, which must keep its promises, and returns its output.
func (d driller) passes(wait func() (int, string)) string {
	code, out := wait()
	for _, broken := range brokenPromise.FindAllStringSubmatch(out, -1) {
		require.Contains(d.t, punctual, broken[1], out)
	}
	require.NotContains(d.t, out, "panic:")
	require.NotRegexp(d.t, `--failover 0|cannot tell waiting`, out, "a warning about the drill's own settings")
	if code == cli.ExitFailed && brokenPromise.MatchString(out) {
		timing.Sensitive(d.t).Fatal(out)
	}
	require.Zero(clitest.IfSlow(d.t, code, out), code, out)
	return out
}

// refuses requires that a drill does not begin, and says why.
func (d driller) refuses(why string, urls []string, args ...string) {
	code, out := d.start(urls, args...)()
	require.Equal(d.t, 125, code, out)
	require.Contains(d.t, out, why)
}

func TestADrillRunsOnAClusterWithTLSAndTheLeastRule(t *testing.T) {
	SkipIfShort(t)
	manual, err := os.ReadFile("../../../docs/cluster.md")
	require.NoError(t, err)
	rule := regexp.MustCompile(`ACL SETUSER redlock reset on >PASSWORD (.*)`).FindSubmatch(manual)
	require.NotNil(t, rule)
	c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, TLS: true}, servers.WithUser("redlock", LeastPassword, string(rule[1])))
	url := func(votes int) []string {
		return []string{strings.Replace(c.URL(votes), "://", "://redlock:"+LeastPassword+"@", 1)}
	}
	d := newDriller(t, "--cacert", c.CAFile())
	client := c.NewClient()
	require.NoError(t, client.Set(t.Context(), "{1}lock:mine", "held", 0).Err())

	// Each TTL has its own keys, so the drills can run side by side.
	tour := d.start(url(3), "--ttl", "1300ms")
	flush := d.start(url(3), "flush", "--ttl", "1400ms")
	frozen := d.start(url(3), "frozen-node", "--ttl", "1500ms")
	single := d.start(url(1), "paused-holder", "--ttl", "1600ms")
	d.refuses("stops no master", url(3), "one-node", "--stop-cmd", "false {addr}", "--start-cmd", "false {addr}")
	d.refuses("votes=3", url(1), "flush")
	d.refuses("which shard", url(3), "failover", "--failover-cmd", "false {node}")
	require.Contains(t, d.passes(tour), "one lock on 3 nodes")
	require.Contains(t, d.passes(frozen), "on 2 of 3 nodes")
	d.passes(single)
	d.passes(flush)

	require.Equal(t, "held", client.Get(t.Context(), "{1}lock:mine").Val())
	for _, m := range c.Masters() {
		for _, key := range m.Client().Keys(t.Context(), "*").Val() {
			require.Regexp(t, `^\{\d+\}lock:(mine$|drill:)`, key)
		}
	}
}

func TestADrillFollowsTheMastersOfAClusterAndOfSentinels(t *testing.T) {
	SkipIfShort(t)
	c := servers.StartCluster(t, servers.ClusterSpec{Shards: 1, Replicas: 1})
	processes := servers.WithProvider(servers.Processes)
	plain, sentinel := servers.Start(t, 2, processes), servers.Start(t, 1, processes, servers.WithSentinel()).Server(0)
	watcher := redis.NewSentinelClient(&redis.Options{Addr: sentinel.Addr()})
	defer watcher.Close()
	host, port, _ := net.SplitHostPort(plain.Server(0).Addr())
	require.NoError(t, watcher.Monitor(t.Context(), "locks", host, port, "1").Err())
	mixed := []string{plain.Server(1).Addr(), "redis+sentinel://" + sentinel.Addr() + "?master_name=locks", c.URL(0)}
	d := newDriller(t)

	// 1. Faults on our side: of all three kinds of nodes, and of three slots on one master.
	partition := d.start(mixed, "partition", "--ttl", "1500ms")
	shared := d.start([]string{c.URL(3)}, "frozen-node", "--ttl", "1400ms")
	d.refuses("shares its master", []string{c.URL(3)}, "failover", "--failover-cmd", "false {addr}")
	require.Contains(t, d.passes(shared), "on only 1 of the masters")
	d.passes(partition)

	// 2. The user's command gets the address of the master, and promotes its replica.
	old := c.Master(0)
	_, replicaPort, _ := net.SplitHostPort(old.Replicas()[0].Addr())
	promote := fmt.Sprintf("test {addr} = %s && redis-cli -p %s cluster failover", old.Addr(), replicaPort)
	d.passes(d.start(mixed, "failover", "--ttl", "1500ms", "--failover", "500ms", "--failover-cmd", promote))
	require.NotSame(t, old, c.Master(0))
}

func TestADrillNamesThePatternThatTheRuleForAnotherPrefixLacks(t *testing.T) {
	r, d := NewRig(t, Processes), newDriller(t)
	urls := r.LeastUser(LeastCommands)
	r.Do(All, "ACL", "SETUSER", "redlock", "resetkeys", "~quorum:*")
	if r.HasChannelRights() {
		r.Do(All, "ACL", "SETUSER", "redlock", "resetchannels", "&quorum:redlock:turn:*")
	}
	for scenario, want := range map[string]int{"": cli.ExitFailed, "flush": cli.ExitIncomplete} {
		code, out := d.start(urls, strings.Fields(scenario)...)()
		require.Equal(t, want, code, out)
		require.Contains(timing.Sensitive(t), out, "~lock:drill:*")
		require.NotContains(t, out, "doctor")
	}
	if !testing.Short() {
		r.Do(All, "ACL", "SETUSER", "redlock", "~lock:drill:*")
		d.passes(d.start(urls))
	}
	r.Do(All, "FLUSHALL")
}
