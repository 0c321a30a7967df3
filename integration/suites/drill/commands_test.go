//go:build linux || darwin

package drill

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// team is five redis-servers, and a script that stops and starts them.
type team struct {
	t     *testing.T
	dir   string
	ports []string
}

const teamPassword = "hun%ter2"

// newTeam starts the servers. They need a password, grant only the manual's ACL permissions, and
// forget everything when they are stopped.
func newTeam(t *testing.T) *team {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		servers.Preferred(t) // fails the test unless there are other real servers
		t.Skip(err)
	}
	g := &team{t: t, dir: t.TempDir()}
	for range 5 {
		g.ports = append(g.ports, strconv.Itoa(servers.ReservePort(t)))
	}
	_, rule, found := strings.Cut(clitest.ReadFile(t, "../../../docs/setup.md"), "\nuser redlock reset on >PASSWORD ")
	require.True(t, found)
	rule, _, _ = strings.Cut(rule, "\n")
	acl := clitest.TempFile(t, "user default reset on >"+teamPassword+" "+rule)
	script := `#!/bin/sh
set -e
dir=` + g.dir + `/$2
case $1 in
start)
	mkdir -p "$dir"
	redis-server --port "$2" --bind 127.0.0.1 --aclfile '` + acl + `' --save '' --dir "$dir" --daemonize yes --pidfile "$dir/pid" --logfile "$dir/log"
	for i in $(seq 500); do [ -s "$dir/pid" ] && exit 0; sleep 0.02; done; exit 1 ;;
stop)
	echo "$2" >>` + g.dir + `/done
	kill -9 "$(cat "$dir/pid")"
	rm "$dir/pid" ;;
esac
`
	clitest.WriteScript(t, g.script(), script)
	t.Cleanup(func() {
		for _, port := range g.ports {
			if text, err := os.ReadFile(filepath.Join(g.dir, port, "pid")); err == nil {
				if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
					_ = syscall.Kill(pid, syscall.SIGKILL)
				}
			}
		}
	})
	for _, port := range g.ports {
		out, err := exec.Command(g.script(), "start", port).CombinedOutput()
		require.NoError(t, err, string(out))
	}
	return g
}

func (g *team) script() string { return filepath.Join(g.dir, "ctl") }

func (g *team) file() string {
	var urls []string
	for _, port := range g.ports {
		urls = append(urls, "redis://:hun%25ter2@127.0.0.1:"+port)
	}
	return clitest.TempFile(g.t, urls...)
}

// drill starts a scenario on the servers. afterStop is added to the stop command.
func (g *team) drill(name, afterStop string, more ...string) *clitest.Process {
	args := []string{"--nodes-file", g.file(), "--stop-cmd", g.script() + " stop {port}" + afterStop, "--start-cmd", g.script() + " start {port}"}
	return launch(g.t, name+roomy+"--settle 0", append(args, more...)...)
}

// answer returns how many servers answer.
func (g *team) answer() (up int) {
	for _, port := range g.ports {
		c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + port, Password: teamPassword, DialerRetries: 1, MaxRetries: -1})
		if c.Time(g.t.Context()).Err() == nil {
			up++
		}
		_ = c.Close()
	}
	return up
}

// stops returns the ports of the stopped servers, in order.
func (g *team) stops() []string {
	text, _ := os.ReadFile(filepath.Join(g.dir, "done")) // missing until the first stop
	return strings.Fields(string(text))
}

func TestADrillWithStopCommands(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	g := newTeam(t)
	js := filepath.Join(g.dir, "result.json")
	for _, drill := range []string{"majority", "paused-holder", "restart"} {
		r := g.drill(drill, "", "--allow-outage", "--json", js)
		r.RequireExit(cli.ExitOK)
		for _, p := range readPlayed(t, js) {
			require.Equal(t, "pass", p.Verdict, p.Name)
		}
		require.NotContains(t, r.Stdout.String()+r.Stderr.String(), "hun")
	}
	require.Equal(t, 5, g.answer())
	p := g.ports
	require.Equal(t, []string{p[2], p[3], p[4], p[3], p[4], p[2]}, g.stops())
}

func TestADrillStartsAllNodesThatItStopped(t *testing.T) {
	t.Parallel()
	g := newTeam(t)

	// 1. The drill is interrupted while the stop command still runs.
	r := g.drill("one-node", "; sleep 3")
	require.Eventually(t, func() bool { return len(g.stops()) == 1 && g.answer() == 4 }, clitest.Patience, 5*time.Millisecond)
	r.Signal(syscall.SIGINT)
	r.RequireExit(cli.ExitInterrupted, "it has started all nodes that it stopped")
	require.NotContains(t, r.Stdout.String(), "FAIL")
	require.Equal(t, 5, g.answer())

	// 2. The stop command stops the node, but then fails.
	r = g.drill("two-nodes", "; echo the password is hun%ter2 or hun%25ter2 >&2; exit 3")
	r.RequireExit(cli.ExitIncomplete, "--stop-cmd for node 4: exit status 3: the password is *** or ***")
	require.Equal(t, 5, g.answer())
	require.Equal(t, []string{g.ports[4], g.ports[3]}, g.stops())

	// 3. Another node is away, so the drill stops none.
	out, err := exec.Command(g.script(), "stop", g.ports[0]).CombinedOutput()
	require.NoError(t, err, string(out))
	r = g.drill("one-node", "")
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), fmt.Sprintf("node 1 (127.0.0.1:%s) does not answer, but the drill has not stopped it", g.ports[0]))
	require.Len(t, g.stops(), 3, "it stopped another")
}

func TestANodeThatDoesNotStartIsReportedOnce(t *testing.T) {
	t.Parallel()
	g := newTeam(t)
	r := g.drill("one-node", "", "--start-cmd", "echo no unit redis-{node} >&2; exit 5")
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), fmt.Sprintf("node 5 (127.0.0.1:%s) is still stopped: --start-cmd for node 5: exit status 5: no unit redis-5", g.ports[4]))
	require.Equal(t, 1, strings.Count(r.Stderr.String(), "no unit"), r.Stderr.String())
	require.Contains(t, r.Stdout.String(), "start it by hand")
}

func TestANodeThatWasStoppedByMistakeIsNamed(t *testing.T) {
	t.Parallel()
	g := newTeam(t)
	r := g.drill("one-node", "; "+g.script()+" stop "+g.ports[0])
	require.NotZero(t, r.Code(), r.Stdout.String())
	says := fmt.Sprintf("node 1 (127.0.0.1:%s) does not answer, but the drill has not stopped it", g.ports[0])
	require.Contains(t, strings.Join(strings.Fields(r.Stdout.String()), " "), "NOT REACHABLE "+says)
	require.Equal(t, 1, strings.Count(r.Stderr.String(), says), r.Stderr.String())
}

func TestACommandThatTakesTooLongIsAnError(t *testing.T) {
	t.Parallel()
	r := launch(t, "one-node --cmd-timeout 2s"+roomy, "--nodes", clitest.List(redlocktest.Start(t, 5)),
		"--stop-cmd", "sleep 100 # {node}", "--start-cmd", "true {node}")
	r.RequireExit(cli.ExitIncomplete, "--stop-cmd for node 5: not done after 2s")
}

// failsOver returns a command that fails over one of the nodes. The old master goes on for a while.
func failsOver(t *testing.T, ns *redlocktest.Nodes, goesOn time.Duration) (command string) {
	t.Helper()
	ask, done := filepath.Join(t.TempDir(), "ask"), filepath.Join(t.TempDir(), "done")
	require.NoError(t, syscall.Mkfifo(ask, 0o600))
	require.NoError(t, syscall.Mkfifo(done, 0o600))
	var served sync.WaitGroup
	served.Go(func() {
		which, _ := os.ReadFile(ask) // until the command has written, or the test is over
		i, err := strconv.Atoi(strings.TrimSpace(string(which)))
		if err != nil {
			return
		}
		old, err := ns.Node(i - 1).Failover(nil)
		if err != nil {
			t.Error(err)
			return
		}
		time.AfterFunc(goesOn, func() { _ = old.Demote() })
		_ = os.WriteFile(done, nil, 0)
	})
	t.Cleanup(func() {
		if f, err := os.OpenFile(ask, os.O_RDWR, 0); err == nil {
			_ = f.Close()
		}
		served.Wait()
	})
	return "echo {node} >" + ask + " && cat " + done
}

func TestTheDrillFailsOverTheUsersNode(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, count := range []int{1, 3} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			t.Parallel()
			ns := redlocktest.Start(t, count)
			last := ns.Node(count - 1)
			runs := []string{ns.Node(0).RunID(), last.RunID()}
			r := launch(t, "failover --failover 2s"+roomy, "--nodes", clitest.List(ns), "--failover-cmd", failsOver(t, ns, 800*time.Millisecond))
			r.RequireExit(cli.ExitOK)
			require.Contains(t, r.Stdout.String(), "answers at the address of node "+strconv.Itoa(count))
			require.NotContains(t, r.Stdout.String(), "hold back")
			require.NotEqual(t, runs[1], last.RunID())
			if count > 1 {
				require.Equal(t, runs[0], ns.Node(0).RunID(), "a second node failed over")
			}
		})
	}
}

// A master that Sentinels have replaced may serve for longer than a TTL. The loss at its end has a
// cause.
func TestAFailoverExplainsALateLoss(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	launch(t, "failover --failover 16s"+roomy, "--nodes", clitest.List(ns), "--failover-cmd", failsOver(t, ns, 14*time.Second)).RequireExit(cli.ExitOK)
}

func TestACommandThatFailsNothingOverIsAnError(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	r := launch(t, "failover --failover 0 --failover-cmd true --cmd-timeout 2s"+roomy, "--nodes", ns.URLs()[0])
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), "node 1 ("+ns.Node(0).Addr()+") has no other master")
}
