//go:build linux || darwin

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestExitCodes(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	dead := redlocktest.Start(t, 3)
	for _, n := range dead.All() {
		n.Stop()
	}
	for _, n := range ns.All() {
		n.Set("lock:taken", "another", 0)
	}
	text := filepath.Join(t.TempDir(), "text")
	require.NoError(t, os.WriteFile(text, []byte("no program"), 0o600))
	for _, c := range []struct {
		name string
		ns   *redlocktest.Nodes
		args []string
		code int
		says string
	}{
		{"the command's own", ns, underLock("k", "exit", "7"), 7, ""},
		{"success", ns, underLock("k", "exit", "0"), 0, ""},
		{"the command's signal", ns, underLock("k", "die"), 128 + 9, ""},
		{"held", ns, underLock("--wait 0 k taken", "exit", "0"), exitHeld, "held by another library or program"},
		{"no quorum", dead, underLock("--wait 0 k", "exit", "0"), exitNoQuorum, "connection refused"},
		{"held, with another code", ns, underLock("-n -E 7 taken", "exit", "0"), 7, "held by another"},
		{"held is a success", ns, underLock("-n -E 0 taken", "exit", "3"), 0, ""},
		{"held is a success, but silence is none", dead, underLock("-n -E 0 k", "exit", "0"), exitNoQuorum, "connection refused"},
		{"held, with a minimum hold", ns, underLock("-E 7 --min-hold 5s taken", "exit", "3"), 7, "held by another"},
		{"held for reading", ns, underLock("-s -n taken", "exit", "0"), exitHeld, "held by another"},
		{"no exit code", ns, underLock("-n -E 300 k", "exit", "0"), exitUsage, "0 to 255"},
		{"wait or not", ns, underLock("-n -w 5 k", "exit", "0"), exitUsage, "give one of them"},
		{"several keys to read", ns, underLock("-s k l", "exit", "0"), exitUsage, "-s takes one"},
		{"readers do not run once", ns, underLock("-s --min-hold 1s k", "exit", "0"), exitUsage, "on each of them"},
		{"no dash", ns, []string{"run", "k", "true"}, exitUsage, "put --"},
		{"no key", ns, []string{"run", "--", "true"}, exitUsage, "no key"},
		{"no command", ns, []string{"run", "k", "--"}, exitUsage, "no command"},
		{"no nodes", nil, underLock("k", "exit", "0"), exitUsage, "no nodes"},
		{"no such flag", ns, underLock("--wat 0 k", "exit", "0"), exitUsage, "--wat"},
		{"no such subcommand", ns, []string{"walk"}, exitUsage, "walk"},
		{"bad duration", ns, underLock("--ttl 5 k", "exit", "0"), exitUsage, "--ttl"},
		{"bad grace", ns, underLock("--ttl 5s --grace 4s k", "exit", "0"), exitUsage, "--grace"},
		{"bad key", ns, underLock("redlock:x", "exit", "0"), exitUsage, "redlock:x"},
		{"bad label", ns, append([]string{"run", "--label", "a\nb"}, underLock("k", "exit", "0")[1:]...), exitUsage, "label"},
		{"not found", ns, []string{"run", "k", "--", "redlock-has-no-such-command"}, exitNotFound, "not found"},
		{"not there", ns, []string{"run", "k", "--", "/no/such/command"}, exitNotFound, "not found"},
		{"not executable", ns, []string{"run", "k", "--", text}, exitCannotExec, "cannot execute"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := launch(t, c.ns, c.args)
			require.Equal(t, c.code, r.code(), r.stderr.String())
			require.Contains(t, r.stderr.String(), c.says)
			if c.says == "" {
				require.Empty(t, r.stderr.String())
			}
			requireFree(t, ns, "lock:k")
		})
	}
}

func TestTheLockIsReleasedIfTheCommandCannotStart(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	script := filepath.Join(t.TempDir(), "script")
	writeScript(t, script, "#!/no/such/interpreter\n")
	r := launch(t, ns, []string{"run", "k", "--", script})
	require.Equal(t, exitNotFound, r.code(), r.stderr.String())
	asked := int64(0)
	for _, n := range ns.All() {
		asked += n.Requests("evalsha")
	}
	require.Positive(t, asked, "the lock was never taken")
	requireFree(t, ns, "lock:k")
}

func TestArgumentsAfterTheDashesBelongToTheCommand(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	r := launch(t, ns, underLock("k --ttl 5s", "args", "--ttl", "x", "--wait=y", "--", "--nodes", "redis://u:p@h", "--help", "-h", ""))
	require.Zero(t, r.code(), r.stderr.String())
	require.Equal(t, `["--ttl" "x" "--wait=y" "--" "--nodes" "redis://u:p@h" "--help" "-h" ""]`+"\n", r.stdout.String())
}

func TestTheCommandReadsOurInput(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	text := strings.Repeat("all of it\n", 20000)
	r := launch(t, ns, underLock("k", "cat"), stdin(strings.NewReader(text)))
	require.Zero(t, r.code(), r.stderr.String())
	require.Equal(t, text, r.stdout.String())
}

func TestTheEnvironmentDescribesTheLock(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	before := time.Now()
	r := launch(t, ns, underLock("b b a b --prefix my: --label me --ttl 20s", "env"),
		env("REDLOCK_KEYS=old", "REDLOCK_TOKEN=old", "OTHER=kept"))
	require.Zero(t, r.code(), r.stderr.String())
	got := map[string]string{}
	for line := range strings.Lines(r.stdout.String()) {
		entry, err := strconv.Unquote(strings.TrimSpace(line))
		require.NoError(t, err)
		name, value, _ := strings.Cut(entry, "=")
		require.NotContains(t, got, name, "twice in the environment")
		got[name] = value
	}
	require.Equal(t, "a\nb", got[envKeys])
	require.True(t, strings.HasSuffix(got[envToken], " me"), got[envToken])
	fence, err := strconv.ParseUint(got[envFence], 10, 64)
	require.NoError(t, err)
	require.Positive(t, fence)
	require.NotContains(t, got, envNodes)
	require.Equal(t, "kept", got["OTHER"])
	deadline, err := time.Parse(time.RFC3339Nano, got[envDeadline])
	require.NoError(t, err)
	require.WithinRange(t, deadline, before.Add(15*time.Second), time.Now().Add(20*time.Second))
	requireFree(t, ns, "my:a", "my:b")
}

func TestAPasswordInAnArgumentIsRefused(t *testing.T) {
	ns := redlocktest.Start(t, 1)
	for _, nodes := range []string{"redis://u:hunter2@127.0.0.1:1", "127.0.0.1:1?password=hunter2"} {
		for _, args := range [][]string{underLock("k --nodes "+nodes, "exit", "0"), {"drill", "--nodes=" + nodes}} {
			r := launch(t, ns, args)
			require.Equal(t, exitUsage, r.code())
			require.Contains(t, r.stderr.String(), "--nodes-file")
			require.NotContains(t, r.stderr.String()+r.stdout.String(), "hunter2")
		}
	}
}

func TestAPasswordInTheEnvironmentOrAFileWorks(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.RequirePassword("hunter2")
	}
	file := filepath.Join(t.TempDir(), "nodes")
	require.NoError(t, os.WriteFile(file, []byte(strings.Join(ns.URLs(), "\n")), 0o600))
	r := launch(t, ns, underLock("k", "exit", "0"))
	require.Zero(t, r.code(), r.stderr.String())
	r = launch(t, nil, underLock("k --nodes-file "+file, "exit", "0"))
	require.Zero(t, r.code(), r.stderr.String())

	// Without the password, the message has the nodes' error.
	var bare []string
	for _, n := range ns.All() {
		bare = append(bare, n.Addr())
	}
	r = launch(t, nil, underLock("k --wait 0 --nodes "+strings.Join(bare, ","), "exit", "0"))
	require.Equal(t, exitNoQuorum, r.code(), r.stderr.String())
	require.Contains(t, r.stderr.String(), "NOAUTH")
}

func TestTheWaitIsBounded(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.Set("lock:k", "another", 0)
	}
	began := time.Now()
	r := launch(t, ns, underLock("k -w 0.3", "exit", "0"))
	require.Equal(t, exitHeld, r.code(), r.stderr.String())
	require.GreaterOrEqual(t, time.Since(began), 300*time.Millisecond)
	require.Less(timing.Sensitive(t), time.Since(began), 5*time.Second)
}

func TestTheSecondWaitsForTheFirst(t *testing.T) {
	ns := redlocktest.Start(t, 5)
	ws := startProbes(t)
	first := launch(t, ns, underLock("k other", "probe", "first"), withProbes(ws))
	one := ws.next()
	second := launch(t, ns, underLock("k", "probe", "second"), withProbes(ws))
	moreRounds(t, ns.Node(0), 6)
	notCalled(t, ws)

	one.exit(3)
	require.Equal(t, 3, first.code(), first.stderr.String())
	two := ws.next()
	require.Equal(t, "second", two.role)
	two.exit(0)
	require.Zero(t, second.code(), second.stderr.String())
}

func TestReadersRunTogetherAndKeepWritersOut(t *testing.T) {
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	var readers []*running
	for range 2 {
		readers = append(readers, launch(t, ns, underLock("-s k", "probe", "reader"), withProbes(ws)))
	}
	one, two := ws.next(), ws.next()
	writer := launch(t, ns, underLock("k -n", "probe", "writer"), withProbes(ws))
	require.Equal(t, exitHeld, writer.code(), writer.stderr.String())
	one.exit(0)
	two.exit(0)
	for _, r := range readers {
		require.Zero(t, r.code(), r.stderr.String())
	}
	requireFree(t, ns, "lock:k")
}

func TestAWaitThatWasTooShortIsReportedOnce(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.Freeze()
	}
	r := launch(t, ns, underLock("k -w 0.05", "exit", "0"))
	require.Equal(t, exitNoQuorum, r.code(), r.stderr.String())
	require.Equal(t, 1, strings.Count(r.stderr.String(), "\n"), r.stderr.String())
}

// The test needs root to make such a file. The file belongs to a user without rights, so it is harmless.
func TestAProgramThatChangesItsUserIsWarnedOf(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can make a program that runs as another user")
	}
	const nobody, other = 65534, 65533
	ns := redlocktest.Start(t, 3)
	dir, err := os.MkdirTemp("", "redlock") // other users may not enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o755))
	us, program := filepath.Join(dir, "redlock"), filepath.Join(dir, "program")
	for from, to := range map[string]string{os.Args[0]: us, "/bin/true": program} {
		text, err := os.ReadFile(from)
		require.NoError(t, err)
		writeScript(t, to, string(text))
	}
	require.NoError(t, os.Chown(program, other, other))
	for mode, warned := range map[os.FileMode]bool{0o755: false, 0o755 | os.ModeSetgid: false, 0o755 | os.ModeSetuid: true} {
		require.NoError(t, os.Chmod(program, mode))
		for _, uid := range []uint32{0, nobody, other} {
			r := launch(t, ns, []string{"run", "k", "--", program}, func(c *exec.Cmd) {
				c.Path, c.Dir, c.SysProcAttr = us, dir, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
			})
			require.Zero(t, r.code(), r.stderr.String())
			require.Equal(t, warned && uid == nobody, strings.Contains(r.stderr.String(), "sudo redlock run"), "%v %v: %s", mode, uid, r.stderr.String())
		}
	}
}

func TestAWaitWithoutAQuorumIsReported(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	ns.Node(1).Stop()
	r := launch(t, ns, underLock("k --wait 500ms", "exit", "0"))
	require.Equal(t, exitNoQuorum, r.code())
	require.Equal(t, 1, strings.Count(r.stderr.String(), "redlock: waiting:"), r.stderr.String())
}

func TestASignalEndsTheWait(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ws := startProbes(t)
	pool, err := redlock.Open(ns.URLs())
	require.NoError(t, err)
	defer pool.Close()
	lock, err := pool.Lock(context.Background(), "k")
	require.NoError(t, err)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1} {
		r := launch(t, ns, underLock("k", "probe", "w"), withProbes(ws))
		moreRounds(t, ns.Node(0), 2)
		r.signal(syscall.SIGWINCH) // this one does not
		moreRounds(t, ns.Node(0), 2)
		r.signal(s)
		require.Equal(t, exitSignal+int(s), r.code(), r.stderr.String())
		require.Contains(t, r.stderr.String(), "while waiting")
	}
	notCalled(t, ws)
	require.NoError(t, lock.Unlock(context.Background()))
	requireFree(t, ns, "lock:k")
}

func TestSignalsAreForwardedToTheWholeGroup(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ws := startProbes(t)
	r := launch(t, ns, underLock("k", "probe", "leader", "stubborn", "member"), withProbes(ws))
	leader, member := ws.pair("leader")
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1,
		syscall.SIGUSR2, syscall.SIGWINCH} {
		r.signal(s)
		require.Equal(t, s.String(), await(t, "the signal", leader.said))
		require.Equal(t, s.String(), await(t, "the signal", member.said))
	}
	require.Empty(t, leader.said, "a signal came twice")
	member.exit(0)
	await(t, "the member's end", member.death)
	leader.exit(5)
	require.Equal(t, 5, r.code(), r.stderr.String())
	requireFree(t, ns, "lock:k")
}

func TestATerminatedCommandKeepsItsExitCode(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ws := startProbes(t)
	r := launch(t, ns, underLock("k", "probe", "w"), withProbes(ws))
	ws.next()
	r.signal(syscall.SIGTERM)
	require.Zero(t, r.code(), "the command exits with 0 on TERM")
	requireFree(t, ns, "lock:k")
}

func TestIgnoredSignalsStayIgnored(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ws := startProbes(t)
	args := append([]string{"-c", `trap '' HUP; exec "$0" "$@"`, os.Args[0], asRedlock}, underLock("k", "probe", "w")...)
	r := launch(t, ns, nil, withProbes(ws), func(c *exec.Cmd) { c.Path, c.Args = "/bin/sh", append([]string{"sh"}, args...) })
	w := ws.next()
	r.signal(syscall.SIGHUP)
	r.signal(syscall.SIGUSR1)
	require.Equal(t, syscall.SIGUSR1.String(), await(t, "the signal", w.said))
	w.exit(0)
	require.Zero(t, r.code(), r.stderr.String())
}

func TestAListWithBlanksIsRefusedBeforeANodeIsAsked(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	flags := "--nodes " + ns.Node(0).Addr() + ", " + ns.Node(1).Addr() + ", " + ns.Node(2).Addr() + " k"
	before := ns.Node(0).Requests("hello")
	for _, args := range [][]string{underLock("-n "+flags, "args"), asLeader(flags, "args")} {
		r := launch(t, nil, args)
		require.Equal(t, exitUsage, r.code(), r.stderr.String())
		require.Contains(t, r.stderr.String(), "without blanks")
		require.Empty(t, r.stdout.String())
	}
	require.Equal(t, before, ns.Node(0).Requests("hello"))
	require.Zero(t, launch(t, ns, underLock("k", "args")).code())
	require.Greater(t, ns.Node(0).Requests("hello"), before, "the count shows no connection")
}

func TestOtherSettingsEndEveryKindOfWait(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	require.Zero(t, launch(t, ns, underLock("k", "args")).code())
	for _, args := range [][]string{
		underLock("--guard 15m -n -E 0 k", "args"),
		underLock("--guard 15m k", "args"),
		underLock("--guard 15m -s -w 1h k", "args"),
		underLock("--failover 0 --min-hold 1h k", "args"),
		asLeader("--guard 15m k", "args"),
	} {
		r := launch(t, ns, args)
		require.Equal(t, exitUsage, r.code(), "%v: %s", args, r.stderr.String())
		require.Regexp(t, "not acquired: .*have agreed on .* is set to", r.stderr.String())
		require.Empty(t, r.stdout.String())
	}
}
