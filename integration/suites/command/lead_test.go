//go:build linux || darwin

package command

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// asLeader builds the arguments of lead for a child of this binary.
func asLeader(flags string, child ...string) []string {
	return append([]string{"lead"}, underLock(flags, child...)[1:]...)
}

// Three hosts start the same short job, with clocks that differ by some milliseconds or not at all.
func TestAJobWithAMinimumHoldRunsOnceOnThreeHosts(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 5)
	for _, apart := range []time.Duration{0, 100 * time.Millisecond} {
		var hosts []*clitest.Process
		for range 3 {
			hosts = append(hosts, clitest.Launch(t, ns, underLock("nightly"+apart.String()+" --min-hold 21s --ttl 20s", "args", "ran")))
			time.Sleep(apart)
		}
		ran := 0
		for _, h := range hosts {
			switch h.Code() {
			case 0:
				ran++
				require.Contains(t, h.Stdout.String(), "ran")
			case cli.ExitHeld, cli.ExitNoQuorum: // the nodes may be too busy to say who has it
				require.Empty(t, h.Stdout.String())
			default:
				require.Fail(t, h.Stderr.String())
			}
		}
		require.Equal(t, 1, ran)
	}
}

func TestAJobWithAMinimumHoldWaitsForNodesThatDoNotAnswer(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		require.NoError(t, n.RefuseNew(true))
	}
	r := clitest.Launch(t, ns, underLock("nightly --min-hold 21s --ttl 20s", "args", "ran"))
	time.Sleep(3 * time.Second)
	for _, n := range ns.All() {
		require.NoError(t, n.RefuseNew(false))
	}
	r.RequireExit(0)
}

func TestALeaderWithoutItsLockCampaignsAgain(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(n *redlocktest.Node){
		"its keys are lost": func(n *redlocktest.Node) { n.Set("lock:cron", "another", 500*time.Millisecond) },
		"nodes are silent":  func(n *redlocktest.Node) { n.Freeze(); time.AfterFunc(5*time.Second, n.Thaw) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns, ws, r := launchProbed(t, 3, asLeader("cron --ttl 4s --grace 100ms", "probe", "leader"))
			before := ws.next()
			for _, n := range ns.All() {
				end(n)
			}
			clitest.Await(t, "the end of the first term", before.death)
			ws.next().exit(7)
			r.RequireExit(7)
		})
	}
}

func TestASignalEndsACampaign(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	clitest.SetAll(ns, "lock:cron", "another", 0)
	r := clitest.Launch(t, ns, asLeader("cron", "exit", "0"))
	moreRounds(t, ns.Node(0), 2)
	r.Signal(syscall.SIGTERM)
	r.RequireExit(cli.ExitSignal + int(syscall.SIGTERM))

	clitest.Launch(t, ns, []string{"lead", "a", "b", "--", os.Args[0]}).RequireExit(cli.ExitUsage, "one")
}

func TestTheSecondHostWaitsUntilTheFirstCommandExits(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		keys := map[string]string{"run": " k other", "lead": " k"}[verb]
		ns, ws, first := launchProbed(t, 5, shellJob(verb+keys, "exec $P first"))
		one := ws.next()
		second := clitest.Launch(t, ns, shellJob(verb+" k", "exec $P second"), withProbes(ws))
		moreRounds(t, ns.Node(0), 6)
		notCalled(t, ws)
		one.exit(3)
		first.RequireExit(3)
		two := ws.next()
		require.Equal(t, "second", two.role)

		// A signal reaches the command, and redlock ends with the command's exit code.
		second.Signal(syscall.SIGTERM)
		require.Equal(t, "terminated", clitest.Await(t, "the signal", two.said))
		second.RequireExit(0)
		requireFree(t, ns, "lock:k")
	})
}
