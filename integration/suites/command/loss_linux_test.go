package command

import (
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// revokeKey revokes the lock of k as redlock release does, and returns when its keys expire.
func revokeKey(t *testing.T, ns *redlocktest.Nodes) time.Time {
	for _, n := range ns.All() {
		awaitKey(t, n, "lock:k")
	}
	value, _ := ns.Node(0).Get("lock:k")
	nodes, lasts, errs := manage.Revoke(t.Context(), ns.Clients(), "lock:k", "lock:redlock:readers:lock:k", token.ID(value), shortTTL, cli.DefaultGuard)
	require.Equal(t, ns.Len(), nodes, "%v", errs)
	return time.Now().Add(lasts)
}

func TestARevokedJobGetsItsGraceAndEndsByTheDeadline(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns, ws, _ := launchProbed(t, 3, shellJob(verb+" k"+withShortTTL, "exec $P job stubborn"))
		w := ws.next()
		deadline := revokeKey(t, ns)
		require.Equal(t, "terminated", clitest.Await(t, "TERM", w.said))
		asked := time.Now()
		requireEndedBy(t, deadline, w)
		assert.Greater(t, time.Since(asked), 500*time.Millisecond, "KILL came with TERM")
	})
}

func TestARevokedJobKeepsItsOtherKeysUntilItHasEnded(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, underLock("k other"+withShortTTL, "probe", "job", "stubborn"))
	w := ws.next()
	revokeKey(t, ns)
	require.Equal(t, "terminated", clitest.Await(t, "TERM", w.said))
	_, err := rivalPool(t, ns).TryLock(t.Context(), "other")
	require.Empty(t, w.death, "the grace is over")
	require.ErrorIs(t, err, redlock.ErrHeld)
	w.exit(0)
	r.RequireExit(cli.ExitLost)
	require.Regexp(t, "TERM to the command.*revoked", r.Stderr.String())
	requireFree(t, ns, "lock:other")
}

func TestALossSinceTheLastRenewalIsReported(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"run k", "run k --min-hold 20s", "lead k"} {
		t.Run(args, func(t *testing.T) {
			ns, ws, r := launchProbed(t, 3, shellJob(args, "exec $P job"))
			w := ws.next()
			clitest.SetAll(ns, "lock:k", "a rival", time.Minute)
			w.exit(0)
			if args == "lead k" { // as after any loss, it campaigns again
				moreRounds(t, ns.Node(0), 3)
				r.Signal(syscall.SIGTERM)
			}
			r.RequireExit(cli.ExitLost)
			require.Regexp(t, "lost.*it exited with 0", r.Stderr.String())
		})
	}
}

// Best effort promises no exclusion once a server has lost its data, so KILL at once would only
// cost the job its clean-up.
func TestWithoutAGuardAJobWhoseLockIsGoneGetsItsGrace(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns, ws := clitest.EmptyNodes(t, 1), startProbes(t)
		log, toLog := toLogFile(t)
		clitest.Launch(t, ns, shellJob(verb+" k --best-effort"+withShortTTL, "exec $P job stubborn"), withProbes(ws), toLog)
		w := ws.next()
		require.NoError(t, ns.Node(0).Client().FlushDB(t.Context()).Err())
		deadline := time.Now().Add(validity)
		log.await("KILL to the command")
		require.Regexp(t, `(?s)TERM to the command, and KILL in [1-3][.\d]*s: .*KILL to the command`, log.text(), "no grace")
		require.Equal(t, "terminated", clitest.Await(t, "TERM", w.said))
		requireEndedBy(t, deadline, w)
	})
}
