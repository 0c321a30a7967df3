//go:build linux

package presets

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

const (
	// systemdImage stays for later runs. Delete it to get newer packages.
	systemdImage = "redlock-test-systemd:bookworm"
	// A URL has to escape this password's slash, and systemd takes %2 for a specifier.
	slashed, slashedInURL = password + "/x", password + "%2Fx"
)

// boot starts systemd with none of Debian's units enabled, because some of them mount the kernel's
// file systems or change its state. Of the container's own cgroups, only the hierarchy in which
// systemd tracks processes becomes writable. That and the sandbox of a unit need CAP_SYS_ADMIN.
const boot = `set -e
rm -rf /etc/systemd/system/*.wants /lib/systemd/system/sysinit.target.wants \
	/lib/systemd/system/timers.target.wants /lib/systemd/system/multi-user.target.wants
mount -o remount,bind,rw "$(ls -d /sys/fs/cgroup/systemd 2>/dev/null || echo /sys/fs/cgroup)"
exec /lib/systemd/systemd --unit=multi-user.target`

var buildSystemdImage = sync.OnceValues(func() (string, error) {
	return run(10*time.Minute, nil, "testdata/systemd-image.sh", systemdImage)
})

// machine is a container that runs systemd. It has no network, and no mount of the host.
type machine struct {
	t  *testing.T
	id string
}

// bootMachine returns a machine that has the redlock command.
func bootMachine(t *testing.T) *machine {
	if os.Getenv("REDLOCK_TEST_SYSTEMD") == "" {
		t.Skip("starts a container with CAP_SYS_ADMIN: run make rolling")
	}
	if _, err := run(time.Minute, nil, "docker", "info"); err != nil {
		t.Skip("needs Docker")
	}
	if _, err := run(time.Minute, nil, "docker", "image", "inspect", systemdImage); err != nil {
		if _, err := exec.LookPath("debootstrap"); err != nil || os.Getuid() != 0 {
			t.Skip("needs debootstrap and root, to build " + systemdImage)
		}
		out, err := buildSystemdImage()
		require.NoError(t, err, out)
	}

	m := &machine{t, uniqueName()}
	t.Cleanup(func() { _, _ = run(time.Minute, nil, "docker", "rm", "--force", m.id) })
	out, err := run(time.Minute, nil, "docker", "run", "--detach", "--tty", "--name", m.id,
		"--network=none", "--cgroupns=private", "--cap-add=SYS_ADMIN", "--tmpfs=/run",
		"--security-opt=apparmor=unconfined", // Docker's profile denies every mount
		systemdImage, "sh", "-c", boot)
	if err == nil {
		err = harness.Poll(time.Minute, func() error { return m.try("systemctl is-active multi-user.target") })
		out, _ = run(time.Minute, nil, "docker", "logs", m.id)
	}
	if err != nil {
		t.Skipf("this Docker engine does not run systemd in a container: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.sh("journalctl --lines 100"))
		}
	})
	mustRun(t, nil, "docker", "cp", command(t), m.id+":/usr/local/bin/")
	return m
}

// try runs a shell script on the machine.
func (m *machine) try(script string) error {
	if out, err := run(time.Minute, nil, "docker", "exec", m.id, "sh", "-ec", script); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

// sh returns the output of a shell script that has to succeed.
func (m *machine) sh(script string) string {
	m.t.Helper()
	return mustRun(m.t, nil, "docker", "exec", m.id, "sh", "-ec", script)
}

func (m *machine) await(script string) {
	m.t.Helper()
	require.NoError(m.t, harness.Poll(time.Minute, func() error { return m.try(script) }))
}

func (m *machine) write(path string, mode os.FileMode, text string) {
	m.t.Helper()
	local := filepath.Join(m.t.TempDir(), "file")
	require.NoError(m.t, os.WriteFile(local, []byte(text+"\n"), mode))
	mustRun(m.t, nil, "docker", "cp", local, m.id+":"+path)
}

// startServers starts three new servers, the first as Debian's redis-server.service. It returns the
// line that sets REDLOCK_NODES.
func (m *machine) startServers() string {
	// The unit fails to make its user namespace in a container.
	m.sh("sed -i /^PrivateUsers=/d /lib/systemd/system/redis-server.service; systemctl daemon-reload")
	m.sh("echo 'requirepass " + slashed + "' >>/etc/redis/redis.conf; systemctl start redis-server")
	urls := []string{"redis://:" + slashedInURL + "@127.0.0.1:6379"}
	for _, port := range []string{"6380", "6381"} {
		m.sh("redis-server --daemonize yes --save '' --port " + port + " --requirepass " + slashed)
		m.await("redis-cli -p " + port + " ping")
		urls = append(urls, "redis://:"+slashedInURL+"@127.0.0.1:"+port)
	}
	nodes := nodesEnv(urls)[0]
	m.sh("export " + nodes + "; redlock init --yes; redlock ready --wait 1m")
	return nodes
}

// systemdBlock returns the first code block of a language in a page's section on systemd.
func systemdBlock(t *testing.T, page, language string) string {
	_, text, _ := strings.Cut(read(t, files+"../"+page), "\n## systemd\n")
	_, code, _ := strings.Cut(text, "\n```"+language+"\n")
	code, _, found := strings.Cut(code, "\n```\n")
	require.True(t, found, "no %s in the section on systemd of %s", language, page)
	return code
}

// Three copies of the unit stand for three hosts.
func TestUnderSystemdALeaderReturnsAfterItsProgramHasFailed(t *testing.T) {
	t.Parallel()
	m, unit := bootMachine(t), systemdBlock(t, "recipes.md", "ini")
	environment := regexp.MustCompile(`(?m)^EnvironmentFile=(.*)`).FindStringSubmatch(unit)
	require.NotNil(t, environment)
	m.write(environment[1], 0o600, m.startServers())
	const hosts = "host-1 host-2 host-3"
	for host := range strings.FieldsSeq(hosts) {
		m.write("/etc/systemd/system/"+host+".service", 0o644, unit)
	}
	m.write("/usr/local/bin/scheduler", 0o755, `#!/bin/sh
[ ! -e /run/broken ] || { touch /run/failed; exit 1; }
trap 'echo reloaded >>/run/terms' HUP
trap 'echo ended >>/run/terms; exit 0' TERM
echo began >>/run/terms
while :; do sleep 0.1; done`)

	// 1. The units start with the machine, and the program fails for six seconds.
	m.sh("touch /run/broken; systemctl enable " + hosts + "; systemctl start multi-user.target")
	m.await("test -e /run/failed")
	m.sh("sleep 6; rm /run/broken")

	// 2. One host leads, and the others stand by.
	m.await("grep began /run/terms; for host in " + hosts + "; do systemctl is-active $host; done")
	require.NotContains(t, m.sh("journalctl; systemctl show "+hosts), password)

	// 3. A reload reaches the program, and after a stop a standby takes over.
	leader := strings.TrimSpace(m.sh("ps -o unit= -p $(pgrep -ox scheduler)"))
	m.sh("systemctl reload " + leader)
	m.await("grep reloaded /run/terms")
	m.sh("systemctl stop " + leader)
	m.await("test $(grep -c began /run/terms) = 2")
	require.Equal(t, "began\nreloaded\nended\nbegan\n", m.sh("cat /run/terms"))
	m.sh("systemctl stop " + hosts)
	require.Empty(t, m.sh("systemctl list-units --failed --no-legend 'host-*'"))
}

func TestUnderSystemdARestartLastsUntilTheServerVotes(t *testing.T) {
	t.Parallel()
	m := bootMachine(t)
	nodes := m.startServers()
	m.write("/etc/redlock.env", 0o600, "NODE=127.0.0.1:6379\n"+nodes)
	m.write("/redlock.conf", 0o644, read(t, files+"redlock.conf"))
	m.sh(systemdBlock(t, "setup.md", "sh"))

	began := time.Now()
	m.sh("systemctl restart redis-server")
	require.Greater(t, time.Since(began), harness.Defaults.Wait())
	require.Less(t, time.Since(began), 3*time.Minute, "the command has given up")
	m.sh(nodes + " redlock ready --node 127.0.0.1:6379")
	require.NotContains(t, m.sh("journalctl; systemctl show redis-server"), password)
}
