//go:build linux || darwin

package command

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestAJobGetsTheNumberOfItsPermit(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns := redlocktest.Start(t, 3)
		clitest.SetAll(ns, "lock:reboot", "theirs", time.Hour)
		for args, want := range map[string]string{" --permits 2 reboot": "1\n", " other": "unset\n"} {
			p := clitest.Launch(t, ns, shellJob(verb+args, "echo ${REDLOCK_PERMIT-unset}"), clitest.Env("REDLOCK_PERMIT=7"))
			p.RequireExit(cli.ExitOK)
			require.Equal(t, want, p.Stdout.String())
		}
	})
}

func TestOnceWithPermitsRunsThatManyJobs(t *testing.T) {
	t.Parallel()
	ns, args := redlocktest.Start(t, 3), clitest.RunTrue("--permits 2 --once 1h reboot")
	clitest.Launch(t, ns, args).RequireExit(cli.ExitOK)
	clitest.Launch(t, ns, args).RequireExit(cli.ExitOK)
	clitest.Launch(t, ns, args).RequireExit(cli.ExitHeld, "all 2 permits are taken")
}

func TestMistakesAboutPermitsAreNamed(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	for args, says := range map[string]string{
		"--permits 0 a": "from 1 to 1024", "--permits 1025 a": "from 1 to 1024", "--permits 2 a b": "--permits takes one",
		"--permits 2 -s a": "give one of them", "--permits 2 " + strings.Repeat("x", 257): "at most 256 bytes",
	} {
		clitest.Launch(t, ns, clitest.RunTrue(args)).RequireExit(cli.ExitUsage, says)
	}
	for _, args := range []string{"-n 2 reboot", "reboot -n 2"} {
		clitest.Launch(t, ns, clitest.RunTrue(args)).RequireExit(cli.ExitUsage, "give --permits 2", "write --wait 0")
	}
	for _, args := range []string{"-n 3", "-n 4 5", "6 other", "--wait 0 2 reboot"} {
		clitest.Launch(t, ns, clitest.RunTrue(args)).RequireExit(cli.ExitOK)
	}
}

func TestOperatorsFindPermitsUnderTheNameOfTheSemaphore(t *testing.T) {
	ns := redlocktest.Start(t, 1)
	pool, held := rivalPool(t, ns), map[int]*redlock.Lock{}
	for range 3 {
		l, err := pool.TryLock(t.Context(), "eu:export", redlock.WithPermits(3), redlock.WithLabel("host-7"))
		require.NoError(t, err)
		held[l.Permit()] = l
	}
	out, _ := look(t, ns, nil, cli.ExitOK, "list")
	require.Equal(t, 3, strings.Count(out, "eu:export  host-7 (permit "), out)

	require.NoError(t, held[0].Unlock(t.Context()))
	for pattern, lines := range map[string]int{"*": 2, "eu:*": 2, "eu:export": 2, "export": 0, "*permit*": 0} {
		out, _ = look(t, ns, nil, cli.ExitOK, "list", pattern, "-o", "json")
		require.Equal(t, lines, strings.Count(out, "\n"), pattern)
		require.Equal(t, lines, strings.Count(out, `"resource":"eu:export"`), pattern)
		require.Equal(t, lines/2, strings.Count(out, `"permit":2`), pattern)
	}

	out, _ = look(t, ns, nil, cli.ExitOK, "release", "eu:export", "--id", token.ID(held[2].Token()), "--yes")
	require.Contains(t, out, "permit 1 of eu:export is held by host-7")
	require.Contains(t, out, "permit 2 of eu:export is free in at most")
	require.ErrorIs(t, held[2].Extend(t.Context()), redlock.ErrLost)
	require.NoError(t, held[1].Extend(t.Context()))
}
