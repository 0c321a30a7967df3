package command

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/suites/command/slowwatcher"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// requireHoldStays fails unless a majority keeps other hosts from k for most of a day.
func requireHoldStays(t *testing.T, ns *redlocktest.Nodes) {
	t.Helper()
	require.Greater(t, holdingLong(ns, "k"), ns.Len()/2, "another host could run the job again")
}

func TestOnceSurvivesEveryEndOfRedlock(t *testing.T) {
	t.Parallel()
	type run struct {
		*clitest.Process
		ns  *redlocktest.Nodes
		job *probe
	}
	for name, end := range map[string]func(r run){
		"the job fails": func(r run) { r.job.exit(3); r.RequireExit(3) },
		"killed":        func(r run) { r.Signal(syscall.SIGKILL); r.RequireExit(-int(syscall.SIGKILL)) },
		"cut off": func(r run) {
			for _, n := range r.ns.All() {
				n.BlackHole(true)
				defer n.BlackHole(false)
			}
			r.RequireExit(cli.ExitLost)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			flags := "--once 23h k"
			if name == "cut off" { // the only case that waits for the deadline
				flags += " --ttl 4s --grace 100ms"
			}
			ns, ws, r := launchProbed(t, 3, underLock(flags, "probe", "billing"))
			end(run{r, ns, ws.next()})
			require.NotContains(t, r.Stderr.String(), "again")
			requireHoldStays(t, ns)
			replaced := clitest.Launch(t, ns, underLock("--once 23h k", "args", "charged"))
			replaced.RequireExit(cli.ExitHeld)
			require.Empty(t, replaced.Stdout.String())
		})
	}
}

func TestAJobThatMaxHoldEndsKeepsItsHold(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, flag string, late bool) {
		ns, ws, r := launchProbed(t, 3, underLock(flag+" 23h --max-hold 5s --grace 150ms k", "probe", "job", "stubborn"))
		if w := ws.next(); late {
			over := time.After(5 * time.Second)
			r.Signal(syscall.SIGSTOP)
			clitest.Await(t, "the job's end", w.death)
			<-over
			r.Signal(syscall.SIGCONT)
		}
		r.RequireExit(cli.ExitLost)
		require.NotContains(t, r.Stderr.String(), "too few nodes have stored")
		requireHoldStays(t, ns)
	}
	for _, flag := range []string{"--once", "--min-hold"} {
		for when, late := range map[string]bool{" released in time": false, " released late": true} {
			t.Run(flag+when, func(t *testing.T) { t.Parallel(); test(t, flag, late) })
		}
	}
}

// requireFreeSoon fails unless all nodes free these keys within the default restart guard.
func requireFreeSoon(t *testing.T, ns *redlocktest.Nodes, keys ...string) {
	t.Helper()
	for _, key := range keys {
		for _, n := range ns.All() {
			require.LessOrEqual(t, n.TTL(key), cli.DefaultGuard, key)
		}
	}
}

// releaseHold runs redlock release for k.
func releaseHold(t *testing.T, ns *redlocktest.Nodes, prefix string) {
	t.Helper()
	value, _ := ns.Node(0).Get(prefix + "k")
	r := clitest.Launch(t, ns, []string{"release", "k", "--yes", "--id", token.ID(value), "--prefix", prefix})
	r.RequireExit(cli.ExitOK)
}

func TestReleaseEndsTheHoldOfARedlockThatWasKilled(t *testing.T) {
	t.Parallel()
	for prefix, guard := range map[string]string{"lock:": "30s", "unguarded:": "0"} {
		ns, ws, r := launchProbed(t, 1, underLock("--once 23h --guard "+guard+" --prefix "+prefix+" k", "probe", "billing"))
		ws.next()
		r.Signal(syscall.SIGKILL)
		r.Code()
		require.Greater(t, ns.Node(0).TTL(prefix+"k"), time.Hour)
		releaseHold(t, ns, prefix)
		requireFreeSoon(t, ns, prefix+"k")
	}
}

// An operator ends the hold, and repeats the line of the crontab before the nodes have freed the
// lock.
func TestARunThatComesTooSoonAfterAReleaseSaysSo(t *testing.T) {
	t.Parallel()
	ns, line := redlocktest.Start(t, 1), clitest.RunTrue("-E 0 --once 23h k")
	clitest.Launch(t, ns, line).RequireExit(0)
	releaseHold(t, ns, cli.DefaultPrefix)
	clitest.Launch(t, ns, line).RequireExit(cli.ExitHeld, "the job was skipped", "run it again")
}

func TestTheAdviceForAJobThatCannotStartEndsItsHold(t *testing.T) {
	t.Parallel()
	s := newSite(t, "unused", "")
	script := filepath.Join(s.dir, "job")
	clitest.WriteScript(t, script, foreignProgram)
	r := clitest.Launch(t, s.ns, []string{"run", "--once", "23h", "k", "it's $a key", "--", script})
	r.RequireExit(cli.ExitCannotExec, "the job has not run")
	requireHoldStays(t, s.ns)

	_, advice, _ := strings.Cut(r.Stderr.String(), "with the same nodes: ")
	clitest.WriteScript(t, script, "#!/bin/sh -e\n"+strings.ReplaceAll(advice, "release", "release --yes"))
	s.host(script).RequireExit(cli.ExitOK)
	requireFreeSoon(t, s.ns, "lock:k", "lock:it's $a key")
}

func TestACommandIsNotStartedInItsGrace(t *testing.T) {
	t.Parallel()
	r := clitest.Launch(t, redlocktest.Start(t, 3), shellJob("run k --once 1h --max-hold 15s --grace 14s", "echo ran"), clitest.Env(slowwatcher.By(time.Second)))
	code := r.Code()
	require.Regexp(t, "not started.*redlock release", r.Stderr.String())
	require.Equal(t, cli.ExitLost, code)
	require.Empty(t, r.Stdout.String())
}

func TestASkippedRunFailsIfTheHolderIsOverdue(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	for flags, fails := range map[string]bool{
		"--once 22h":               true,
		"--min-hold 22h":           true,
		"-n --once 22h":            true,
		"-n --max-hold 1h":         true,
		"--once 25h":               false,
		"--once 25h --max-hold 1h": false, // the hold of a job that has ended
		"-n":                       false,
		"-q --once 22h":            true,
	} {
		clitest.SetAll(ns, "lock:k", token.New(time.Now().Add(-24*time.Hour), "hangs"), cli.DefaultTTL)
		r := clitest.Launch(t, ns, underLock("-E 0 k "+flags, "exit", "3"))
		if fails {
			r.RequireExit(cli.ExitHeld)
			require.Regexp(t, `^redlock: .*may hang.*held by "hangs".*\n$`, r.Stderr.String(), flags)
		} else {
			r.RequireExit(cli.ExitOK)
			require.Empty(t, r.Stderr.String(), flags)
		}
	}
}

func TestAShortenedScheduleIsToldHowToEndTheEarlierHold(t *testing.T) {
	t.Parallel()
	s := newSite(t, "job", "true")
	s.host("redlock run -E 0 --once 20h k other -- true").RequireExit(cli.ExitOK)
	time.Sleep(time.Second)
	r := s.host("redlock run -E 0 --once 500ms k other -- true")
	r.RequireExit(cli.ExitHeld, "the minimum hold of an earlier run")
	require.NotContains(t, r.Stderr.String(), "hang")

	_, advice, _ := strings.Cut(r.Stderr.String(), "with the same nodes: ")
	script := filepath.Join(s.dir, "cure")
	clitest.WriteScript(t, script, "#!/bin/sh -e\n"+strings.ReplaceAll(advice, "release", "release --yes"))
	s.host(script).RequireExit(cli.ExitOK)
	requireFreeSoon(t, s.ns, "lock:k", "lock:other")
}
