//go:build linux || darwin

package command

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

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestExitCodes(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	dead := redlocktest.Start(t, 3)
	for _, n := range dead.All() {
		n.Stop()
	}
	clitest.SetAll(ns, "lock:taken", "another", time.Hour)
	text := clitest.TempFile(t, "no program")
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
		{"held", ns, underLock("--wait 0 k taken", "exit", "0"), cli.ExitHeld, "held by another library or program"},
		{"no quorum", dead, underLock("--wait 0 k", "exit", "0"), cli.ExitNoQuorum, "connection refused"},
		{"held, with another code", ns, underLock("-n -E 7 taken", "exit", "0"), 7, "held by another"},
		{"held is a success", ns, underLock("-n -E 0 taken", "exit", "3"), 0, ""},
		{"held is a success, but silence is none", dead, underLock("-n -E 0 k", "exit", "0"), cli.ExitNoQuorum, "connection refused"},
		{"held, with a minimum hold", ns, underLock("-E 7 --min-hold 5s taken", "exit", "3"), 7, "held by another"},
		{"held for reading", ns, underLock("-s -n taken", "exit", "0"), cli.ExitHeld, "held by another"},
		{"no exit code", ns, underLock("-n -E 300 k", "exit", "0"), cli.ExitUsage, "0 to 255"},
		{"wait or not", ns, underLock("-n -w 5 k", "exit", "0"), cli.ExitUsage, "give one of them"},
		{"several keys to read", ns, underLock("-s k l", "exit", "0"), cli.ExitUsage, "-s takes one"},
		{"readers do not run once", ns, underLock("-s --min-hold 1s k", "exit", "0"), cli.ExitUsage, "on each of them"},
		{"once, for readers", ns, underLock("-s --once 1h k", "exit", "0"), cli.ExitUsage, "leave out -s"},
		{"once, after a wait", ns, underLock("--once 1h -w 5 k", "exit", "0"), cli.ExitUsage, "leave out --wait"},
		{"once, and a minimum hold", ns, underLock("--once 1h --min-hold 1h k", "exit", "0"), cli.ExitUsage, "leave out --min-hold"},
		{"once, and no time to work", ns, underLock("--once 1h --max-hold 2s --grace 2s k", "exit", "0"), cli.ExitUsage, "shorten the grace"},
		{"once waits for no holder", ns, underLock("--once 1h taken", "exit", "0"), cli.ExitHeld, "held by another"},
		{"no dash", ns, []string{"run", "k", "true"}, cli.ExitUsage, "put --"},
		{"no key", ns, []string{"run", "--", "true"}, cli.ExitUsage, "no key"},
		{"no command", ns, []string{"run", "k", "--"}, cli.ExitUsage, "no command"},
		{"no nodes", nil, underLock("k", "exit", "0"), cli.ExitUsage, "no nodes"},
		{"no such flag", ns, underLock("--wat 0 k", "exit", "0"), cli.ExitUsage, "--wat"},
		{"no such subcommand", ns, []string{"walk"}, cli.ExitUsage, "walk"},
		{"bad duration", ns, underLock("--ttl 5x k", "exit", "0"), cli.ExitUsage, "--ttl"},
		{"bad grace", ns, underLock("--ttl 5s --grace 4s k", "exit", "0"), cli.ExitUsage, "--grace"},
		{"bad key", ns, underLock("redlock:x", "exit", "0"), cli.ExitUsage, "redlock:x"},
		{"bad label", ns, append([]string{"run", "--label", "a\nb"}, underLock("k", "exit", "0")[1:]...), cli.ExitUsage, "label"},
		{"not found", ns, []string{"run", "k", "--", "redlock-has-no-such-command"}, cli.ExitNotFound, "not found"},
		{"not there", ns, []string{"run", "k", "--", "/no/such/command"}, cli.ExitNotFound, "not found"},
		{"not executable", ns, []string{"run", "k", "--", text}, cli.ExitCannotExec, "cannot execute"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := clitest.Launch(t, c.ns, c.args)
			r.RequireExit(c.code, c.says)
			if c.says == "" {
				require.Empty(t, r.Stderr.String())
			}
			requireFree(t, ns, "lock:k")
		})
	}
}

func TestTheLockIsReleasedIfTheCommandCannotStart(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	script := filepath.Join(t.TempDir(), "script")
	clitest.WriteScript(t, script, foreignProgram)
	r := clitest.Launch(t, ns, []string{"run", "k", "--", script})
	r.RequireExit(cli.ExitCannotExec, "built for another system")
	asked := int64(0)
	for _, n := range ns.All() {
		asked += n.Requests("evalsha")
	}
	require.Positive(t, asked, "the lock was never taken")
	requireFree(t, ns, "lock:k")
}

func TestArgumentsAfterTheDashesBelongToTheCommand(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	r := clitest.Launch(t, ns, underLock("k --ttl 20s", "args", "--ttl", "x", "--wait=y", "--", "--nodes", "redis://u:p@h", "--help", "-h", ""))
	r.RequireExit(0)
	require.Equal(t, `["--ttl" "x" "--wait=y" "--" "--nodes" "redis://u:p@h" "--help" "-h" ""]`+"\n", r.Stdout.String())
}

func TestTheCommandReadsOurInput(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	text := strings.Repeat("all of it\n", 20000)
	r := clitest.Launch(t, ns, strings.Fields("run k -- cat"), clitest.Stdin(strings.NewReader(text)))
	r.RequireExit(0)
	require.Equal(t, text, r.Stdout.String())
}

func TestTheEnvironmentDescribesTheLock(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	before := time.Now()
	r := clitest.Launch(t, ns, underLock("b b a b --prefix my: --label me --ttl 20s", "env"),
		clitest.Env("REDLOCK_KEYS=old", "REDLOCK_TOKEN=old", "OTHER=kept"))
	r.RequireExit(0)
	got := map[string]string{}
	for line := range strings.Lines(r.Stdout.String()) {
		entry, err := strconv.Unquote(strings.TrimSpace(line))
		require.NoError(t, err)
		name, value, _ := strings.Cut(entry, "=")
		require.NotContains(t, got, name, "twice in the environment")
		got[name] = value
	}
	require.Equal(t, "a\nb", got["REDLOCK_KEYS"])
	require.True(t, strings.HasSuffix(got["REDLOCK_TOKEN"], " me"), got["REDLOCK_TOKEN"])
	fence, err := strconv.ParseUint(got["REDLOCK_FENCE"], 10, 64)
	require.NoError(t, err)
	require.Positive(t, fence)
	require.NotContains(t, got, cli.EnvNodes)
	require.Equal(t, "kept", got["OTHER"])
	deadline, err := time.Parse(time.RFC3339Nano, got["REDLOCK_DEADLINE"])
	require.NoError(t, err)
	require.WithinRange(t, deadline, before.Add(15*time.Second), time.Now().Add(20*time.Second))
	requireFree(t, ns, "my:a", "my:b")
}

func TestTheWaitIsBounded(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	clitest.SetAll(ns, "lock:k", "another", 0)
	began := time.Now()
	r := clitest.Launch(t, ns, underLock("k -w 5", "exit", "0"))
	r.RequireExit(cli.ExitHeld)
	require.GreaterOrEqual(t, time.Since(began), 5*time.Second)
	require.Less(t, time.Since(began), 20*time.Second)
}

func TestReadersRunTogetherAndKeepWritersOut(t *testing.T) {
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	var readers []*clitest.Process
	for range 2 {
		readers = append(readers, clitest.Launch(t, ns, underLock("-s k", "probe", "reader"), withProbes(ws)))
	}
	one, two := ws.next(), ws.next()
	writer := clitest.Launch(t, ns, underLock("k -n", "probe", "writer"), withProbes(ws))
	writer.RequireExit(cli.ExitHeld)
	one.exit(0)
	two.exit(0)
	for _, r := range readers {
		r.RequireExit(0)
	}
	requireFree(t, ns, "lock:k")
}

func TestAWaitThatWasTooShortIsReportedOnce(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.Freeze()
	}
	r := clitest.Launch(t, ns, underLock("k -w 0.05", "exit", "0"))
	r.RequireExit(cli.ExitNoQuorum)
	require.Equal(t, 1, strings.Count(r.Stderr.String(), "\n"), r.Stderr.String())
}

// The test needs root to make such a file. The file belongs to a user without rights, so it is
// harmless.
func TestAProgramThatChangesItsUserIsRefused(t *testing.T) {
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
		text := clitest.ReadFile(t, from)
		clitest.WriteScript(t, to, text)
	}
	require.NoError(t, os.Chown(program, other, other))
	for mode, refused := range map[os.FileMode]bool{0o755: false, 0o755 | os.ModeSetgid: false, 0o755 | os.ModeSetuid: true} {
		require.NoError(t, os.Chmod(program, mode))
		for _, uid := range []uint32{0, nobody, other} {
			r := clitest.Launch(t, ns, []string{"run", "k", "--", program}, func(c *exec.Cmd) {
				c.Path, c.Dir, c.SysProcAttr = us, dir, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
			})
			if refused && uid == nobody {
				r.RequireExit(cli.ExitUsage, "sudo redlock run")
			} else {
				r.RequireExit(0)
			}
		}
	}
}

func TestAWaitWithoutAQuorumIsReported(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	ns.Node(1).Stop()
	r := clitest.Launch(t, ns, underLock("k --wait 3s", "exit", "0"))
	r.RequireExit(cli.ExitNoQuorum)
	require.Equal(t, 1, strings.Count(r.Stderr.String(), "redlock: waiting:"), r.Stderr.String())
}

func TestASignalEndsTheWait(t *testing.T) {
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	lock, err := rivalPool(t, ns).Lock(context.Background(), "k")
	require.NoError(t, err)
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGUSR1} {
		r := clitest.Launch(t, ns, underLock("k", "probe", "w"), withProbes(ws))
		moreRounds(t, ns.Node(0), 2)
		r.Signal(syscall.SIGWINCH) // this one does not
		moreRounds(t, ns.Node(0), 2)
		r.Signal(s)
		r.RequireExit(cli.ExitSignal+int(s), "while waiting")
	}
	notCalled(t, ws)
	require.NoError(t, lock.Unlock(context.Background()))
	requireFree(t, ns, "lock:k")
}

func TestSignalsAreForwardedToTheWholeGroup(t *testing.T) {
	ns, ws, r := launchProbed(t, 3, underLock("k --single-child=false", "probe", "leader", "stubborn", "member"))
	leader, member := ws.pair("leader")
	for _, s := range forwardedSignals {
		r.Signal(s)
		require.Equal(t, s.String(), clitest.Await(t, "the signal", leader.said))
		require.Equal(t, s.String(), clitest.Await(t, "the signal", member.said))
	}
	require.Empty(t, leader.said, "a signal came twice")
	member.exit(0)
	clitest.Await(t, "the member's end", member.death)
	leader.exit(5)
	r.RequireExit(5)
	requireFree(t, ns, "lock:k")
}

func TestIgnoredSignalsStayIgnored(t *testing.T) {
	_, ws, r := launchProbed(t, 3, underLock("k", "probe", "w"), clitest.InShell(`trap '' HUP; exec "$0" "$@"`))
	w := ws.next()
	r.Signal(syscall.SIGHUP)
	r.Signal(syscall.SIGUSR1)
	require.Equal(t, syscall.SIGUSR1.String(), clitest.Await(t, "the signal", w.said))
	w.exit(0)
	r.RequireExit(0)
}

func TestAListWithBlanksIsRefusedBeforeANodeIsAsked(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	flags := "--nodes " + ns.Node(0).Addr() + ", " + ns.Node(1).Addr() + ", " + ns.Node(2).Addr() + " k"
	before := ns.Node(0).Requests("hello")
	for _, args := range [][]string{underLock("-n "+flags, "args"), asLeader(flags, "args")} {
		r := clitest.Launch(t, nil, args)
		r.RequireExit(cli.ExitUsage, "without blanks")
		require.Empty(t, r.Stdout.String())
	}
	require.Equal(t, before, ns.Node(0).Requests("hello"))
	clitest.Launch(t, ns, underLock("k", "args")).RequireExit(cli.ExitOK)
	require.Greater(t, ns.Node(0).Requests("hello"), before, "the count shows no connection")
}

func TestOtherSettingsEndEveryKindOfWait(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	clitest.Launch(t, ns, underLock("k", "args")).RequireExit(cli.ExitOK)
	for _, args := range [][]string{
		underLock("--guard 15m -n -E 0 k", "args"),
		underLock("--guard 15m k", "args"),
		underLock("--guard 15m -s -w 1h k", "args"),
		underLock("--failover 0 --min-hold 1h k", "args"),
		asLeader("--guard 15m k", "args"),
	} {
		r := clitest.Launch(t, ns, args)
		require.Equal(t, cli.ExitUsage, r.Code(), "%v: %s", args, r.Stderr.String())
		require.Regexp(t, "not acquired: .*its clients have .*, this pool ", r.Stderr.String())
		require.Empty(t, r.Stdout.String())
	}
}
