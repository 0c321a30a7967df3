//go:build linux || darwin

package command

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestAKeyThatNeverExpiresSilencesNoJob(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	clitest.SetAll(ns, "lock:notify", "x", 0)
	for _, flags := range []string{"--once 20h --max-hold 1h", "--min-hold 1h", "-n", "-n --shared", "-n --permits 1"} {
		r := clitest.Launch(t, ns, underLock("-E 0 notify "+flags, "exit", "3"))
		r.RequireExit(cli.ExitHeld, "the job was skipped", "without expiry", "redlock inspect")
		require.NotContains(t, r.Stderr.String(), "waiting")
	}
	clitest.Launch(t, ns, clitest.RunTrue("-n notify")).RequireExit(cli.ExitHeld, "redlock inspect")
	for _, verb := range []string{"run", "lead"} { // they wait for ever
		log, toLog := toLogFile(t)
		clitest.Launch(t, ns, shellJob(verb+" notify", "true"), toLog)
		log.await("redlock inspect")
	}
}

func TestAnOperatorIsToldWhatToDoAboutAnotherProgramsKey(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for ttl, advice := range map[time.Duration]string{0: `run DEL "lock:notify" in redis-cli -n 0,`, time.Hour: "wait until the key expires"} {
		clitest.SetAll(ns, "lock:notify", "x", ttl)
		out, _ := look(t, ns, nil, cli.ExitOK, "inspect", "notify")
		require.Contains(t, out, advice)
		_, errs := look(t, ns, nil, cli.ExitUsage, "release", "notify")
		require.Contains(t, errs, "inspect says what to do")
		_, errs = look(t, ns, nil, cli.ExitIncomplete, "release", "notify", "--id", "0", "--yes")
		require.Contains(t, errs, advice)
		for _, n := range ns.All() {
			value, _ := n.Get("lock:notify")
			require.Equal(t, "x", value)
		}
	}
}
