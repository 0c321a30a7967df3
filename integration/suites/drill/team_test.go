//go:build linux || darwin

package drill

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

// team is some redis-servers, and a script that stops and starts them.
type team struct {
	t     *testing.T
	dir   string
	ports []string
}

const teamPassword = "hun%ter2"

// newTeam starts the servers. They need a password, grant only the manual's ACL permissions, and
// forget everything when they are stopped. The user "driller" may use only the drill's keys.
func newTeam(t *testing.T, n int) *team {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		servers.Preferred(t) // fails the test unless there are other real servers
		t.Skip(err)
	}
	g := &team{t: t, dir: t.TempDir()}
	for range n {
		g.ports = append(g.ports, strconv.Itoa(servers.ReservePort(t)))
	}
	_, rule, found := strings.Cut(clitest.ReadFile(t, "../../../docs/setup.md"), "\nuser redlock reset on >PASSWORD ")
	require.True(t, found)
	rule, _, _ = strings.Cut(rule, "\n")
	acl := clitest.TempFile(t, "user default reset on >"+teamPassword+" "+rule,
		"user driller reset on >"+teamPassword+" "+strings.Replace(rule, "~lock:*", "~lock:drill:*", 1))
	script := `#!/bin/sh
set -e
dir=` + g.dir + `/$2
case $1 in
start)
	mkdir -p "$dir"
	redis-server --port "$2" --bind 127.0.0.1 --aclfile '` + acl + `' --save '' --dir "$dir" --daemonize yes --pidfile "$dir/pid" --logfile "$dir/log" $3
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

// urls returns the servers' URLs for a user; "" is the default one.
func (g *team) urls(user string) (urls []string) {
	for _, port := range g.ports {
		urls = append(urls, "redis://"+user+":hun%25ter2@127.0.0.1:"+port)
	}
	return urls
}

func (g *team) file() string { return clitest.TempFile(g.t, g.urls("")...) }

// arguments returns the command line of a drill with the words of line. afterStop is added to the
// stop command.
func (g *team) arguments(line, nodesFile, afterStop string) []string {
	return append(strings.Fields("drill --settle 0"+roomy+line), "--nodes-file", nodesFile,
		"--stop-cmd", g.script()+" stop {port}"+afterStop, "--start-cmd", g.script()+" start {port}")
}

// drill starts a drill on all servers.
func (g *team) drill(line, afterStop string, more ...string) *clitest.Process {
	return clitest.Launch(g.t, nil, append(g.arguments(line, g.file(), afterStop), more...))
}

// client returns a new client of server i.
func (g *team) client(i int) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + g.ports[i], Password: teamPassword, DialerRetries: 1, MaxRetries: -1})
}

// awaitStop waits until the first server has been stopped.
func (g *team) awaitStop() {
	require.Eventually(g.t, func() bool { return len(g.stops()) == 1 && g.answer() == len(g.ports)-1 }, clitest.Patience, 5*time.Millisecond)
}

// answer returns how many servers answer.
func (g *team) answer() (up int) {
	for i := range g.ports {
		c := g.client(i)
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
