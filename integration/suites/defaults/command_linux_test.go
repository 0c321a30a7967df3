package defaults

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

// The scripts of a job. The task outlasts two graces, and dies of TERM. The worker waits for its task
// after TERM. The caught task handles HUP, as any Go program does. The tidy script has a step after
// its task, and cleans up however it ends.
var jobScripts = map[string]string{
	"task":   "echo debit >>log; sleep 11; echo credit >>log",
	"caught": `trap : HUP; echo debit >>log; perl -e '$SIG{HUP} = sub {}; sleep 11'; echo credit >>log`,
	"worker": "trap 'wait; exit 0' TERM; sh task & wait",
	"tidy":   "set -e; cleanup() { [ -e tidied ] || echo cleanup >>log; : >tidied; }; trap cleanup EXIT INT TERM; sh task; echo mail >>log",
}

// What the log has once the next owner has run.
const (
	whole = "debit credit next"
	cut   = "debit next"
	tidy  = "debit cleanup next"
)

const byTerm, byKill = cli.ExitSignal + int(syscall.SIGTERM), cli.ExitSignal + int(syscall.SIGKILL)

// jobTable crosses plain command lines with a signal to redlock, which comes after the debit.
var jobTable = []struct {
	line   string
	needs  string // a program; su needs root, too
	signal syscall.Signal
	log    string
	code   int
}{
	{line: `run k -- sh -c 'sh task &'`, log: whole},
	{line: `run k -- bash -c 'echo | tee >(sh task)'`, needs: "bash", log: whole},
	{line: `run k -- sh -c 'sh task &'`, signal: syscall.SIGTERM, log: cut, code: byTerm},
	{line: `lead k -- sh -c 'sh task &'`, log: cut, code: byTerm},

	{line: `run k -- sh worker`, signal: syscall.SIGTERM, log: whole},
	{line: `lead k -- sh worker`, signal: syscall.SIGTERM, log: whole},
	{line: `run k -- sh task`, signal: syscall.SIGTERM, log: cut, code: byTerm},
	{line: `run k -- sh tidy`, signal: syscall.SIGTERM, log: tidy, code: byTerm},
	{line: `lead k -- bash tidy`, needs: "bash", signal: syscall.SIGTERM, log: tidy, code: byTerm},
	{line: `run k --max-hold 9s -- bash tidy`, needs: "bash", log: tidy, code: cli.ExitLost},
	{line: `run k -- sh task`, signal: syscall.SIGHUP, log: cut, code: cli.ExitSignal + int(syscall.SIGHUP)},
	{line: `run k -- bash task`, needs: "bash", signal: syscall.SIGINT, log: cut, code: cli.ExitInterrupted},

	{line: `run k -- su -c 'sh task &'`, needs: "su", log: whole},
	{line: `run k -- sh -c 'su nobody -s /bin/sh -c "sh task >/dev/null 2>&1 &"; true'`, needs: "su", log: whole},
	{line: `run k -- sh -c 'su nobody -s /bin/sh -c "sh caught &"; sleep 1'`, needs: "su", log: whole},
	{line: `run k -- su -c 'sh task &'`, needs: "su", signal: syscall.SIGKILL, log: cut, code: byKill},
	{line: `run k -- setsid -w sh task`, needs: "setsid", signal: syscall.SIGTERM, log: cut, code: byTerm},
	{line: `run k -- setsid -w sh task`, needs: "setsid", signal: syscall.SIGKILL, log: cut, code: byKill},
	{line: `run k -- sh -c 'setsid -w sh task; true'`, needs: "setsid", signal: syscall.SIGTERM, log: cut, code: byTerm},
	{line: `run k -- sh -c 'setsid -w bash task; true'`, needs: "setsid", signal: syscall.SIGKILL, log: cut, code: byKill},
}

// host runs the real command in a directory of its own.
type host struct {
	t        *testing.T
	bin, dir string
	nodes    []string
}

func newHost(t *testing.T, bin string, nodes []string) host {
	dir, err := os.MkdirTemp("", "redlock") // other users may not enter t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o755))
	for name, script := range jobScripts {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(script), 0o644))
	}
	log := filepath.Join(dir, "log")
	require.NoError(t, os.WriteFile(log, nil, 0o644))
	require.NoError(t, os.Chmod(log, 0o666))
	return host{t, bin, dir, nodes}
}

// start starts redlock as cron would. wait returns its exit code and its messages.
func (h host) start(line string) (_ *os.Process, wait func() (int, string)) {
	ctx, cancel := context.WithTimeout(h.t.Context(), patience+ttl)
	h.t.Cleanup(cancel)
	stderr, err := os.CreateTemp(h.dir, "stderr") // with a pipe, Wait would wait for daemons
	require.NoError(h.t, err)
	defer stderr.Close()
	c := exec.CommandContext(ctx, "sh", "-c", `exec "$0" `+line, h.bin)
	c.Dir, c.Stderr, c.SysProcAttr = h.dir, stderr, &syscall.SysProcAttr{Setsid: true}
	c.Env = append(os.Environ(), cli.EnvNodes+"="+strings.Join(h.nodes, ","))
	require.NoError(h.t, c.Start())
	return c.Process, func() (int, string) {
		_ = c.Wait()
		require.NoError(h.t, ctx.Err(), "redlock does not end")
		said, _ := os.ReadFile(stderr.Name())
		if status := c.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
			return cli.ExitSignal + int(status.Signal()), string(said)
		}
		return c.ProcessState.ExitCode(), string(said)
	}
}

func (h host) run(line string, code int) (said string) {
	_, wait := h.start(line)
	got, said := wait()
	require.Equal(h.t, code, got, said)
	return said
}

func (h host) log() string {
	text, _ := os.ReadFile(filepath.Join(h.dir, "log"))
	return strings.Join(strings.Fields(string(text)), " ")
}

func needProgram(t *testing.T, program string) {
	if _, err := exec.LookPath(program); program != "" && err != nil || program == "su" && os.Geteuid() != 0 {
		t.Skipf("%s is missing, or needs root", program)
	}
}

// It is not parallel: its build and its many processes would delay the timed cells of the other table.
func TestThePlainCommandLine(t *testing.T) {
	bin := filepath.Join(t.TempDir(), "redlock")
	out, err := exec.Command("go", "-C", "../../..", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", bin, "./cmd/redlock").CombinedOutput()
	require.NoError(t, err, "%s", out)
	// Under nohup or in the background, redlock and its jobs would inherit that these are ignored.
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	nodes := startNodes(t)
	for name, test := range map[string]func(*testing.T, string, []string){
		"cuts no work in silence": testJobs, "leaves daemons alone": testDaemons, "runs no job wrongly": testRefusals,
	} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t, bin, nodes) })
	}
}

func testJobs(t *testing.T, bin string, nodes []string) {
	for i, r := range jobTable {
		t.Run(fmt.Sprintf("%s, signal %d", r.line, r.signal), func(t *testing.T) {
			t.Parallel()
			needProgram(t, r.needs)
			h, key := newHost(t, bin, nodes), " job"+strconv.Itoa(i)+" "
			first, wait := h.start(strings.Replace(r.line, " k ", key, 1))
			require.Eventually(t, func() bool { return h.log() != "" }, patience, 10*time.Millisecond)
			debited := time.Now()
			_, waitForNext := h.start("run" + key + "-- sh -c 'echo next >>log'")
			if r.signal != 0 {
				time.Sleep(late) // a command that leaves its task behind has exited
				require.NoError(t, first.Signal(r.signal))
			}
			code, said := wait()
			next, _ := waitForNext()
			require.Zero(t, next)
			time.Sleep(time.Until(debited.Add(11*time.Second + 2*late))) // a task that has escaped ends
			require.Equal(t, r.log, h.log(), said)
			require.Equal(t, r.code, code, said)
		})
	}
}

func testDaemons(t *testing.T, bin string, nodes []string) {
	const daemon = `sh -c 'echo $$ >>log; exec sleep 100'`
	for i, r := range []struct{ script, needs string }{
		{"setsid " + daemon + " & sleep 2", "setsid"},
		{"setsid -f " + daemon, "setsid"},
		{`setsid sh -c 'sleep 100 & echo $! >>log'`, "setsid"},
		{`su nobody -s /bin/sh -c 'nohup sleep 100 & echo $! >>log'`, "su"},
		{`su nobody -s /bin/sh -c "setsid -f nohup sh -c 'sleep 100 & echo \$! >>log'"`, "su"},
		{`su nobody -s /bin/sh -c "nohup perl -e '\$SIG{HUP} = \$SIG{INT} = sub {}; sleep 100' & echo \$! >>log"; sleep 1`, "su"},
		{`PATH=$PATH:/sbin; start-stop-daemon -S -b -c nobody -d "$PWD" -p "$PWD/pid" -a /bin/bash -- -c 'echo $$ >>log; read -t 100 <> <(:)'; sleep 1`, "su"},
		{`eval "$(ssh-agent -a "$PWD/agent")"; echo $SSH_AGENT_PID >>log`, "ssh-agent"},
		{`gpg-agent --homedir "$PWD" --daemon; gpg-connect-agent --homedir "$PWD" 'getinfo pid' /bye | sed -n 's/^D //p' >>log`, "gpg-connect-agent"},
	} {
		t.Run(r.script, func(t *testing.T) {
			t.Parallel()
			needProgram(t, r.needs)
			h := newHost(t, bin, nodes)
			require.NoError(t, os.WriteFile(filepath.Join(h.dir, "job"), []byte(r.script), 0o644))
			h.run(fmt.Sprintf("run daemon%d -- sh job", i), cli.ExitOK)
			require.Eventually(t, func() bool { return h.log() != "" }, patience, 10*time.Millisecond)
			pid, err := strconv.Atoi(h.log())
			require.NoError(t, err)
			stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			require.True(t, len(stat) > 0 && !bytes.Contains(stat, []byte(") Z ")), "the daemon was awaited or ended")
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		})
	}
}

func testRefusals(t *testing.T, bin string, nodes []string) {
	const job = " -- sh -c 'echo ran >>log'"
	stock, locked := servers.Start(t, 1), servers.Start(t, 3, servers.WithPassword("right"))
	require.NoError(t, manage.Init(t.Context(), stock.Clients(), "lock:"))
	stock.Server(0).Client().Set(t.Context(), "lock:shortened", token.New(time.Now().Add(-3*time.Second), "earlier"), 20*time.Hour)
	stock.Server(0).Client().Set(t.Context(), "lock:stays", "x", 0)
	hangs := token.New(time.Now().Add(-24*time.Hour), "yesterday")
	evicting := servers.Start(t, 1, servers.WithArgs("--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"))
	replica := servers.Start(t, 1, servers.WithArgs("--replica-read-only", "no", "--replicaof", "127.0.0.1", "0"))
	wrongPassword := strings.Fields(strings.ReplaceAll(strings.Join(locked.URLs(), " "), "right", "wrong"))
	for _, r := range []struct {
		line  string
		nodes []string
		code  int
		cure  string
	}{
		{"run --min-hold 1m --wait 5m k", nodes, cli.ExitUsage, "leave out --wait"},
		{"run A redlock run B", nodes, cli.ExitUsage, "redlock run A B -- "},
		{"run -n 3 k", nodes, cli.ExitUsage, "--permits 3"},
		{"run -n=1 k", nodes, cli.ExitUsage, "--permits 1"},
		{"run -o k", nodes, cli.ExitUsage, "setsid -f nohup"},
		{"run k", []string{"rediss://" + stock.Server(0).Addr(), " " + locked.Server(0).Addr()}, cli.ExitUsage, "give each node a whole URL"},
		{"run -E 0 --min-hold 2s shortened", stock.URLs(), cli.ExitHeld, "redlock release --id "},
		{"run --once 20h k", stock.URLs(), cli.ExitUsage, "servers of " + stock.Server(0).Addr() + ", replicas too, run CONFIG SET appendonly yes"},
		{"run -E 0 --min-hold 20h hangs", stock.URLs(), cli.ExitHeld, "may hang"},
		{"run -E 0 -n stays", stock.URLs(), cli.ExitHeld, "redlock inspect"},
		{"run login", wrongPassword, cli.ExitNoQuorum, "WRONGPASS"},
		{"run evicted", evicting.URLs(), cli.ExitNoQuorum, "noeviction"},
		{"run --best-effort copied", replica.URLs(), cli.ExitNoQuorum, "writable replica"},
	} {
		t.Run(r.line, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, bin, r.nodes)
			// A holder that hangs keeps renewing its key.
			stock.Server(0).Client().Set(t.Context(), "lock:hangs", hangs, ttl)
			require.Contains(t, h.run(r.line+job, r.code), r.cure)
			require.Empty(t, h.log())
		})
	}
	t.Run("lead outlasts a wrong password", func(t *testing.T) {
		t.Parallel()
		standby, wait := newHost(t, bin, wrongPassword).start("lead login" + job)
		time.Sleep(grace)
		require.NoError(t, standby.Signal(syscall.SIGTERM))
		code, said := wait()
		require.Equal(t, byTerm, code, said)
	})
}
