//go:build linux || darwin

package drill

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// The failovers of a cluster, with the commands of docs/cluster.md.

const clusterPassword = "hunter2"

// clusterSite is a cluster with the settings of Redis, and the folder of its operator.
type clusterSite struct {
	*servers.Cluster
	t     *testing.T
	dir   string
	url   string
	files files
	first string // shell code that paste puts before the manual's --failover-cmd
}

func newClusterSite(t *testing.T, votes int) clusterSite {
	return newClusterSiteOf(t, votes, servers.ClusterSpec{Shards: 3, Replicas: 1})
}

func newClusterSiteOf(t *testing.T, votes int, spec servers.ClusterSpec, opts ...servers.Option) clusterSite {
	c := servers.StartCluster(t, spec, append(opts, servers.WithPassword(clusterPassword))...)
	s := clusterSite{Cluster: c, t: t, dir: t.TempDir(), url: c.URL(votes), files: newFiles(t)}
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "nodes.txt"), []byte(s.url), 0o600))
	for name, script := range map[string]string{
		"redlock":   `exec "` + os.Args[0] + `" "$@"`,
		"ssh":       `[ "$1" = 127.0.0.1 ] && shift && exec sh -c "$*"`,
		"sudo":      `exec "$@"`,
		"systemctl": `echo "$*" >asked; for i in $(seq 600); do [ -e asked ] || exit 0; sleep 0.1; done; exit 1`,
	} {
		clitest.WriteScript(t, filepath.Join(s.dir, name), "#!/bin/sh\n"+script+"\n")
	}
	return s
}

// paste starts the drill of the manual that has this text, with shorter times and more flags.
func (s clusterSite) paste(text, flags string) *clitest.Process {
	blocks := regexp.MustCompile("(?s)```sh\n(redlock drill .*?)\n```").FindAllStringSubmatch(clitest.ReadFile(s.t, "../../../docs/cluster.md"), -1)
	for _, block := range blocks {
		if strings.Contains(block[1], text) {
			line := strings.Replace(block[1], "--failover-cmd '", "--failover-cmd '"+s.first, 1)
			return clitest.Launch(s.t, nil, nil, clitest.InShell("exec "+line+" --settle 0 --failover 2s"+roomy+flags+s.files.flags()),
				clitest.Env("PATH="+s.dir+":"+os.Getenv("PATH"), "REDISCLI_AUTH="+clusterPassword), func(c *exec.Cmd) { c.Dir = s.dir })
		}
	}
	require.FailNow(s.t, "the manual has no drill with "+text)
	return nil
}

// playSystemd waits for a call of systemctl, and returns from it after action.
func (s clusterSite) playSystemd(arguments string, m *servers.Member, action func()) {
	asked := filepath.Join(s.dir, "asked")
	require.Eventually(s.t, func() bool { text, _ := os.ReadFile(asked); return len(text) > 0 }, clitest.Patience, 10*time.Millisecond)
	_, port, _ := net.SplitHostPort(m.Addr())
	require.Equal(s.t, arguments+" redis-server@"+port+"\n", clitest.ReadFile(s.t, asked))
	action()
	require.NoError(s.t, os.Remove(asked))
}

// requireFailover requires that the slot has a new master, and that the evidence names both.
func (s clusterSite) requireFailover(slot int, old *servers.Member, state, inWords string) {
	promoted := s.Master(slot).Addr()
	require.NotEqual(s.t, old.Addr(), promoted, "another shard has failed over")
	faults := s.files.accounts()[0].Faults
	require.Len(timing.Sensitive(s.t), faults, 1)
	require.Equal(s.t, masters{OldMaster: old.Addr(), NewMaster: promoted, OldMasterState: state}, faults[0].masters)
	page := clitest.ReadFile(s.t, s.files.page)
	require.Contains(s.t, page, fmt.Sprintf("from %s (%s) to %s", old.Addr(), inWords, promoted))
	require.NotRegexp(s.t, "redis-cli|systemctl", page+clitest.ReadFile(s.t, s.files.json), "a command may have a password")
}

var lastSlot = protocol.SlotOf(cli.DefaultPrefix, 2, 3).Number

func TestAPlannedFailoverInAClusterCostsAServiceNothing(t *testing.T) {
	t.Parallel()
	for _, busy := range []bool{false, true} {
		t.Run(fmt.Sprint("busy=", busy), func(t *testing.T) {
			if busy {
				skipIfShort(t)
			}
			t.Parallel()
			c := newClusterSite(t, 3)
			s, old := newService(t, []string{c.url}, longGuard), c.Master(lastSlot)
			drill := func() {
				c.paste("cluster failover", "").RequireExit(cli.ExitOK)
				s.requireVotes()
			}
			if busy {
				s.whileBusy(drill)
			} else {
				drill()
			}
			c.requireFailover(lastSlot, old, "running", "still running")
			require.Equal(timing.Sensitive(t), "continued", c.files.accounts()[0].Services.Locking)
		})
	}
}

// All shards refuse between the verdict on the master and the election. That takes at least half a
// second, and seldom two.
func TestACrashInAClusterShowsTheRefusalsOfFullCoverage(t *testing.T) {
	t.Parallel()
	c := newClusterSite(t, 3)
	s, old := newService(t, []string{c.url}, briefGuard), c.Master(lastSlot)
	r := c.paste("KILL", "--ttl 10s")
	c.playSystemd("kill -s STOP", old, old.Freeze)
	c.playSystemd("kill -s KILL", old, old.Kill)
	c.playSystemd("restart", old, old.Restart)
	r.RequireExit(cli.ExitOK)
	s.requireVotes()

	c.requireFailover(lastSlot, old, "restarted", "restarted")
	got := c.files.accounts()[0].Services
	require.Equal(timing.Sensitive(t), "stalled", got.Locking)
	require.Contains(timing.Sensitive(t), got.Refusal, "cluster-require-full-coverage")
	c.files.requireBesideTheVerdict(r, "was refused by node", "cluster-require-full-coverage is yes")

	// A user that may not read the setting is not refused, which ACL LOG would show.
	for _, m := range c.All() {
		require.NoError(t, m.Client().ACLSetUser(t.Context(), "service", "on", ">"+clusterPassword, "~*", "&*", "+@all", "-config").Err())
		require.NoError(t, m.Client().ConfigSet(t.Context(), "appendonly", "yes").Err()) // or doctor advises that
	}
	asService := strings.Replace(c.url, "://:", "://service:", 1)
	out, _ := clitest.Execute(t, cli.ExitOK, "doctor", "--nodes-file", clitest.TempFile(t, asService))
	require.NotContains(t, out, "advice")
	for _, m := range c.All() {
		require.Empty(t, m.Client().ACLLog(t.Context(), 1).Val())
	}

	// Following the advice ends it.
	doctor := func() string {
		out, _ := clitest.Execute(t, cli.ExitOK, "doctor", "--nodes-file", filepath.Join(c.dir, "nodes.txt"))
		return out
	}
	require.Contains(t, doctor(), "cluster-require-full-coverage is yes")
	for _, m := range c.All() {
		require.NoError(t, m.Client().ConfigSet(t.Context(), "cluster-require-full-coverage", "no").Err())
	}
	require.NotContains(t, doctor(), "advice")
}

func TestACrashInAClusterAcceptsAnySuccessor(t *testing.T) {
	t.Parallel()
	c := newClusterSiteOf(t, 3, servers.ClusterSpec{Shards: 3, Replicas: 2, NodeTimeout: 3 * time.Second})
	old := c.Master(lastSlot)
	replicas := old.Replicas()
	clitest.WriteScript(t, filepath.Join(c.dir, "sleep"), "#!/bin/sh\nexec /bin/sleep 0.1\n")
	c.first = "redis-cli -e -h {replica-host} -p {replica-port} config set cluster-replica-no-failover yes || exit;"
	r := c.paste("KILL", "--ttl 10s")
	c.playSystemd("kill -s STOP", old, func() {
		old.Freeze()
		require.Eventually(t, func() bool {
			return !slices.ContainsFunc(replicas, func(m *servers.Member) bool {
				fields, err := m.Replication()
				return err != nil || strings.HasSuffix(old.Addr(), ":"+fields["master_port"])
			})
		}, clitest.Patience, 10*time.Millisecond, "a replica still follows the old master")
	})
	c.playSystemd("kill -s KILL", old, old.Kill)
	c.playSystemd("restart", old, old.Restart)
	r.RequireExit(cli.ExitOK)
	c.requireFailover(lastSlot, old, "restarted", "restarted")
}

// The replica connects to its master from 127.0.0.1.
func TestAReplicaInAClusterHasTheAddressThatItAnnounces(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs the address 127.0.0.2")
	}
	t.Parallel()
	c := newClusterSiteOf(t, 1, servers.ClusterSpec{Shards: 1, Replicas: 1}, servers.WithArgs("--bind", "127.0.0.1", "127.0.0.2"))
	master := c.Master(0)
	replica := master.Replicas()[0]
	announced := strings.Replace(replica.Addr(), "127.0.0.1", "127.0.0.2", 1)
	require.NoError(t, replica.Client().ConfigSet(t.Context(), "cluster-announce-ip", "127.0.0.2").Err())
	require.Eventually(t, func() bool {
		return strings.Contains(master.Client().ClusterNodes(t.Context()).Val(), announced+"@")
	}, clitest.Patience, 10*time.Millisecond)
	c.AwaitWhole()
	c.first = "echo {replica-host}:{replica-port}; exit 1;"
	c.paste("cluster failover", "").RequireExit(cli.ExitIncomplete, `printed "`+announced+`"`)
}

func TestAFailoverInAClusterWithOneVoteIsOnTheServicesShard(t *testing.T) {
	t.Parallel()
	const prefix = "lock:orders:"
	c := newClusterSite(t, 1)
	s := newService(t, []string{c.url}, briefGuard, redlock.WithKeyPrefix(prefix))
	slot := protocol.SlotOf(prefix, 0, 1).Number
	old := c.Master(slot)
	r := c.paste("cluster failover", "--prefix "+prefix)
	r.RequireExit(cli.ExitOK)
	s.requireVotes()
	c.requireFailover(slot, old, "running", "still running")

	got := c.files.accounts()[0].Services
	require.Equal(t, "stalled", got.Locking)
	require.Greater(t, got.LongestWait, briefDelay-1)
	c.files.requireBesideTheVerdict(r, old.Addr(), "the stand-in for your services could take no new lock for")
}

func TestFailoversThatGoWrongInACluster(t *testing.T) {
	t.Parallel()
	c := newClusterSite(t, 3)
	old := c.Master(lastSlot)
	replica := old.Replicas()[0]

	// 1. The command goes to the master, and redis-cli exits with 0 after the error.
	c.paste("cluster failover", "--cmd-timeout 2s --failover-cmd 'redis-cli -h {host} -p {port} cluster failover'").
		RequireExit(cli.ExitIncomplete, "has no other master", "You should send CLUSTER FAILOVER to a replica")
	require.True(t, c.files.accounts()[0].Faults[0].Unconfirmed)

	// 2. The crash is too short for a failover. To kill the master now would lose its data.
	clitest.WriteScript(t, filepath.Join(c.dir, "sleep"), "#!/bin/sh\nexec /bin/sleep 0.1\n")
	r := c.paste("KILL", "--cmd-timeout 8s")
	c.playSystemd("kill -s STOP", old, old.Freeze)
	c.playSystemd("kill -s CONT", old, old.Thaw)
	r.RequireExit(cli.ExitIncomplete, "exit status 1", "no replica took over")

	// 3. A supervisor restarts the master before the cluster has missed it.
	r = c.paste("cluster failover", "--cmd-timeout 8s --failover-cmd 'systemctl restart redis-server@{port}'")
	c.playSystemd("restart", old, old.Restart)
	r.RequireExit(cli.ExitIncomplete, "has no other master")
	require.Equal(timing.Sensitive(t), []fault{{Kind: "failed over", Scope: "server", Nodes: []int{3}, Unconfirmed: true},
		{Kind: "restarted", Scope: "server", Nodes: []int{3}, Unplanned: true}}, c.files.accounts()[0].Faults)
	c.AwaitWhole()

	// 4. The command leaves the old master dead.
	r = c.paste("cluster failover", "--failover-cmd 'systemctl stop redis-server@{port}'")
	c.playSystemd("stop", old, func() { old.Kill(); replica.Failover(servers.Force) })
	r.RequireExit(cli.ExitOK)
	c.requireFailover(lastSlot, old, "silent", "not answering")
	c.files.requireBesideTheVerdict(r, "the old master "+old.Addr()+" does not answer")

	// 5. So the shard has no replica now.
	c.paste("KILL", "").RequireExit(cli.ExitIncomplete, "cannot find a replica of node 3")
}

func TestAnInterruptedCrashIsNoSurprise(t *testing.T) {
	t.Parallel()
	c := newClusterSite(t, 3)
	old := c.Master(lastSlot)
	r := c.paste("cluster failover", "--failover-cmd 'systemctl stop redis-server@{port}'")
	c.playSystemd("stop", old, func() { old.Kill(); r.Signal(syscall.SIGINT) })
	r.RequireExit(cli.ExitInterrupted)
	c.files.requireBesideTheVerdict(r, "node 3 did not answer at the end of failover")
	require.NotContains(timing.Sensitive(t), r.Stdout.String(), "NOT PLANNED")
}
