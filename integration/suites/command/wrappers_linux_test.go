package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// wrapper is a program that stands between redlock and a script.
type wrapper struct {
	line     string // the script's path follows
	root     bool   // only root may use it
	terminal bool   // redlock runs in a terminal
	within   string // a script that starts the wrapper as "$@"; "": redlock starts it
	verb     string // "": run
}

var su = wrapper{line: "su nobody -s /bin/sh -c", root: true}

var wrappers = map[string]wrapper{
	"su -c":      su,
	"su -":       {line: "su - nobody -s /bin/sh -c", root: true},
	"runuser -c": {line: "runuser nobody -s /bin/sh -c", root: true},
	"runuser -u": {line: "runuser -u nobody --", root: true},
	"sudo":       {line: "sudo -u nobody", root: true},
	// With use_pty, its default, sudo opens a session on a terminal of its own.
	"sudo in a terminal": {line: "sudo -u nobody", root: true, terminal: true},
	"su in sudo":         {line: "sudo " + su.line, root: true, terminal: true},
	"su in timeout":      {line: "timeout 60 " + su.line, root: true},
	"setpriv":            {line: "setpriv --reuid nobody --regid 65534 --init-groups --pdeathsig keep", root: true},
	"setsid -w":          {line: "setsid -w"},
	"timeout":            {line: "timeout 60"},
	"nohup":              {line: "nohup"},
	"xargs":              {line: "xargs"},
}

// wrappedJob is a started redlock whose script runs under a wrapper.
type wrappedJob struct {
	*clitest.Process
	*probes
	nodes   *redlocktest.Nodes
	console *clitest.Console // nil without a terminal
}

// launch runs a script, in which $P starts a probe, under the lock of k. The script does not depend
// on its user or its environment, which the wrapper may change.
func (w wrapper) launch(t *testing.T, flags, script string, with ...clitest.Setup) wrappedJob {
	words := strings.Fields(w.line)
	if _, err := exec.LookPath(words[0]); err != nil || w.root && os.Geteuid() != 0 {
		t.Skipf("%s is missing, or needs root", words[0])
	}
	j := wrappedJob{probes: startProbes(t), nodes: redlocktest.Start(t, 3)}
	dir := filepath.Dir(j.path)
	require.NoError(t, os.Chmod(dir, 0o755))
	require.NoError(t, os.Chmod(j.path, 0o666))
	// A file that this process had written could still be open in one of its forks, and not start.
	install := exec.Command("sh", "-c", `{ ln "$0" "$1/probe" || cp "$0" "$1/probe"; } && cat >"$1/job" && chmod 755 "$1/probe" "$1/job"`, os.Args[0], dir)
	install.Stdin = strings.NewReader(fmt.Sprintf("#!/bin/sh\nexport %s=%s P='%s/probe %s probe' GORACE=atexit_sleep_ms=0\n%s\n",
		envProbe, j.path, dir, asChild, script))
	require.NoError(t, install.Run())

	var setup clitest.Setup = func(c *exec.Cmd) { // as under cron
		c.Stdin, c.Stdout, c.Stderr, c.SysProcAttr = strings.NewReader(""), nil, nil, &syscall.SysProcAttr{Setsid: true}
	}
	if w.terminal {
		j.console, setup = clitest.OnConsole(t)
	}
	if w.within != "" {
		words = append([]string{"sh", "-c", w.within, "sh"}, words...)
	}
	args := slices.Concat([]string{cmp.Or(w.verb, "run"), "k"}, strings.Fields(flags), []string{"--"}, words, []string{dir + "/job"})
	fromCopy := func(c *exec.Cmd) { c.Path, c.Dir = dir+"/probe", dir } // which any user may start
	j.Process = clitest.Launch(t, j.nodes, args, append([]clitest.Setup{setup, fromCopy}, with...)...)
	return j
}

// requireGoneForNextOwner waits for the lock, and fails if the process could still write then.
func (j wrappedJob) requireGoneForNextOwner(w *probe) {
	ctx, cancel := context.WithTimeout(j.t.Context(), clitest.Patience)
	defer cancel()
	_, err := rivalPool(j.t, j.nodes).Lock(ctx, "k")
	require.NoError(j.t, err)
	require.True(j.t, hasEnded(w.pid), "%s works on under the next owner", w.role)
}

func hasEnded(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(stat), ") Z ")
}

// workAndDaemon is a script whose shell dies of TERM, while its work ignores every signal.
const workAndDaemon = "setsid $P daemon & $P work stubborn; exit"

func TestUnderEveryWrapperTheJobEndsWithItsLockAndADaemonLivesOn(t *testing.T) {
	t.Parallel()
	endings := map[string]struct {
		flags string
		end   func(wrappedJob)
	}{
		"max-hold": {"--max-hold 9s --grace 3s", func(wrappedJob) {}},
		"loss":     {withShortTTL, func(j wrappedJob) { clitest.SetAll(j.nodes, "lock:k", "a rival", shortTTL) }},
		"TERM":     {"--grace 1s", func(j wrappedJob) { j.Signal(syscall.SIGTERM) }},
		"KILL":     {withShortTTL, func(j wrappedJob) { j.Signal(syscall.SIGKILL) }},
	}
	// If all jobs started at once, the race detector would keep some from beginning within their
	// maximum hold.
	starting := make(chan struct{}, 4)
	for name, w := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var cases sync.WaitGroup // they only wait, so they share one of the parallel tests' slots
			defer cases.Wait()
			for name, ending := range endings {
				cases.Go(func() {
					t.Run(name, func(t *testing.T) {
						script := workAndDaemon
						// redlock leads the terminal's session, so its death sends sudo a HUP. That can
						// end sudo before the watcher's search.
						if w.terminal && name == "KILL" {
							script = outlastASearch + script
						}
						starting <- struct{}{}
						started := sync.OnceFunc(func() { <-starting })
						defer started()
						j := w.launch(t, ending.flags, script)
						work, daemon := j.pair("work")
						started()
						ending.end(j)
						j.requireGoneForNextOwner(work)
						requireSpared(t, daemon)
					})
				})
			}
		})
	}
}

// su passes TERM on to its command, but not to that command's children.
func TestUnderSuEachProcessGetsOneTerm(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"su -c", "sudo in a terminal"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := wrappers[name].launch(t, withShortTTL, "exec $P command stubborn worker")
			all := j.byRole(2)
			deadline := revokeKey(t, j.nodes)
			for role, w := range all {
				requireEndedBy(t, deadline, w)
				terms := 0
				for said := range w.said { // the end of sudo's terminal may add a HUP
					terms += strings.Count(said, "terminated")
				}
				require.LessOrEqual(t, terms, 1, "TERMs to %s", role)
				require.NotZero(timing.Sensitive(t), terms, "%s has had no TERM", role)
			}
		})
	}
}

// In these cases su dies without a signal from redlock, which has to have seen its session before.
func TestWorkUnderASuThatOthersEndStaysInTheJob(t *testing.T) {
	t.Parallel()
	commandOf := func(j wrappedJob, work *probe) *probe {
		for parentOf(j.t, &probe{pid: parentOf(j.t, work)}) != j.Cmd.Process.Pid {
			work = &probe{pid: parentOf(j.t, work)}
		}
		return work
	}
	ctrlC := func(j wrappedJob, _ *probe) { j.console.Types("\x03") }
	for name, c := range map[string]struct {
		wrapper
		end func(j wrappedJob, command *probe)
	}{
		"Ctrl-C":            {wrapper{line: su.line, root: true, terminal: true}, ctrlC},
		"Ctrl-C and a trap": {wrapper{line: su.line, root: true, terminal: true, within: `trap 'exit 1' INT; "$@"; exit`}, ctrlC},
		"timeout expires": {wrappers["su in timeout"], func(j wrappedJob, command *probe) {
			require.NoError(j.t, syscall.Kill(command.pid, syscall.SIGALRM))
		}},
		"su is killed": {su, func(j wrappedJob, command *probe) {
			require.NoError(j.t, syscall.Kill(command.pid, syscall.SIGKILL))
		}},
		"the watcher dies": {su, func(j wrappedJob, command *probe) {
			require.NoError(j.t, syscall.Kill(parentOf(j.t, command), syscall.SIGKILL))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := c.launch(t, "--wait-children=false --grace 1s", outlastASearch+workAndDaemon)
			work, daemon := j.pair("work")
			c.end(j, commandOf(j, work))
			j.requireGoneForNextOwner(work)
			requireSpared(t, daemon)
		})
	}
}

// outlastASearch begins a script whose session redlock finds by its periodic search.
const outlastASearch = "sleep 3; "

// Deploy scripts start servers in this way.
func TestWhatSuLeavesAfterANormalExitIsADaemon(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags string
		pause int // seconds between su's exit and the script's
		code  int
	}{
		"the script fails":              {code: 3},
		"a later pipe breaks":           {code: cli.ExitSignal + int(syscall.SIGPIPE)},
		"the script is cut short later": {pause: 5, code: cli.ExitSignal + int(syscall.SIGTERM)},
		"other children are waited for": {flags: "--wait-children"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := wrapper{line: su.line, root: true, within: fmt.Sprintf(`"$@"; sleep %d; exit %d`, c.pause, c.code)}
			j := w.launch(t, "--grace 100ms "+c.flags, outlastASearch+"nohup $P server &")
			server := j.next()
			j.RequireExit(c.code)
			requireSpared(t, server)
		})
	}
}

// stopForCleanUp starts a job, and sends it a signal. Its trap waits for redlock's search after
// that signal, runs a command under su, and exits with code. For HUP, its terminal closes.
func stopForCleanUp(t *testing.T, sig syscall.Signal, flags, command string, code int) wrappedJob {
	script := fmt.Sprintf(`trap 'trap - %[1]d; sleep 2; %s "%s"; exit %d' %[1]d; $P job; exit`, sig, su.line, command, code)
	j := wrapper{line: "env", root: true, terminal: sig == syscall.SIGHUP}.launch(t, flags+" --single-child=false", script)
	job := j.next()
	if sig == syscall.SIGHUP {
		j.console.HangUp()
	} else {
		j.Signal(sig)
	}
	require.Equal(t, sig.String(), clitest.Await(t, "the signal", job.said))
	job.exit(0)
	return j
}

// A cold backup stops a server, and starts it again in a trap.
func TestAServerThatACleanUpStartsUnderSuLivesOn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		signal syscall.Signal
		code   int
	}{
		"it succeeds":            {syscall.SIGTERM, cli.ExitOK},
		"it reports the TERM":    {syscall.SIGTERM, cli.ExitSignal + int(syscall.SIGTERM)},
		"it reports the INT":     {syscall.SIGINT, cli.ExitInterrupted},
		"it reports INT as TERM": {syscall.SIGINT, cli.ExitSignal + int(syscall.SIGTERM)},
		"it reports the hang-up": {syscall.SIGHUP, cli.ExitSignal + int(syscall.SIGHUP)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := stopForCleanUp(t, c.signal, "--wait-children --grace 1s", "nohup $P server & "+outlastASearch, c.code)
			server := j.next()
			j.RequireExit(c.code)
			requireSpared(t, server)
		})
	}
}

// The script's status is that of redlock's INT, but it is Ctrl-C that has ended su.
func TestACleanUpUnderSuThatCtrlCCutsShortEndsWithTheLock(t *testing.T) {
	t.Parallel()
	cleanUp := `trap \"\" TERM; ` + outlastASearch + "$P work stubborn; exit"
	script := fmt.Sprintf(`trap 'trap "exit 130" INT; sleep 2; %s "%s"; exit 130' INT; $P job; exit`, su.line, cleanUp)
	j := wrapper{line: "env", root: true, terminal: true}.launch(t, "--grace 1s", script)
	job := j.next()
	j.console.Foreground(parentOf(t, job))
	j.Signal(syscall.SIGINT)
	clitest.Await(t, "INT", job.said)
	job.exit(0)
	work := j.next()
	j.console.Types("\x03")
	j.requireGoneForNextOwner(work)
}

func TestACleanUpUnderSuThatIsCutShortEndsWithTheLock(t *testing.T) {
	t.Parallel()
	const timedOut = 124
	killSu := func(j wrappedJob, work *probe) {
		shell := &probe{pid: parentOf(j.t, work)}
		require.NoError(j.t, syscall.Kill(parentOf(j.t, shell), syscall.SIGKILL))
	}
	for name, c := range map[string]struct {
		flags string
		code  int // the script's, once su has ended
		end   func(wrappedJob, *probe)
	}{
		// su ends before the grace does.
		"TERM":               {"--grace 6s", cli.ExitFailed, func(j wrappedJob, _ *probe) { j.Signal(syscall.SIGTERM) }},
		"KILL":               {withShortTTL, cli.ExitFailed, func(j wrappedJob, _ *probe) { j.Signal(syscall.SIGKILL) }},
		"a timeout kills su": {"--grace 1s", timedOut, killSu},
		// redlock has sent only TERM, so an INT has come from elsewhere.
		"the script reports an INT": {"--grace 1s", cli.ExitInterrupted, killSu},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The shell ignores TERM, so su does not look interrupted.
			j := stopForCleanUp(t, syscall.SIGTERM, c.flags, `trap \"\" TERM; `+outlastASearch+"$P work stubborn; exit", c.code)
			work := j.next()
			c.end(j, work)
			j.requireGoneForNextOwner(work)
		})
	}
}
