//go:build linux || darwin

package command

import (
	"context"
	"encoding/json"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// look runs one of the commands for operators, and requires an exit code. It fails the test if a
// lock's token is on the screen.
func look(t *testing.T, ns *redlocktest.Nodes, held *redlock.Lock, code int, args ...string) (out, errs string) {
	t.Helper()
	out, errs = clitest.Execute(t, code, append(args, "--nodes", clitest.List(ns))...)
	if held != nil {
		require.NotContains(t, out+errs, strings.Fields(held.Token())[0])
	}
	return out, errs
}

func TestAStuckLockIsFoundAndTakenAway(t *testing.T) {
	ns := redlocktest.Start(t, 5)
	l, err := rivalPool(t, ns).Lock(t.Context(), "account:42", redlock.WithTTL(shortTTL), redlock.WithLabel("host-7"))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return l.Margin() == 2 }, clitest.Patience, time.Millisecond)

	// 1. Who has it?
	out, _ := look(t, ns, l, cli.ExitOK, "list", "acc*", "-o", "json")
	var entry struct {
		Resource, Label, ID string
		Left                float64
		Nodes               int
		Waiting             []string
	}
	require.NoError(t, json.Unmarshal([]byte(out), &entry))
	require.Equal(t, "account:42 host-7 5", strings.Join([]string{entry.Resource, entry.Label, string(rune('0' + entry.Nodes))}, " "))
	require.Positive(t, entry.Left)
	out, _ = look(t, ns, l, cli.ExitOK, "inspect", "account:42")
	require.Contains(t, out, "held by host-7")
	require.Contains(t, out, "ID "+entry.ID)

	// 2. Nothing changes by mistake.
	_, errs := look(t, ns, l, cli.ExitIncomplete, "release", "account:42", "--id", "00000000", "--yes")
	require.Contains(t, errs, "no holder has the ID 00000000")
	// There is no terminal.
	_, errs = look(t, ns, l, cli.ExitUsage, "release", "account:42", "--id", entry.ID)
	require.Contains(t, errs, "--yes")
	require.NoError(t, l.Extend(context.Background()))

	// 3. Take it away.
	out, _ = look(t, ns, l, cli.ExitOK, "release", "account:42", "--id", entry.ID, "--yes")
	require.Contains(t, out, "revoked on 5 of 5 nodes: account:42 is free in at most")
	<-l.Lost()
	var lost *redlock.LostError
	require.ErrorAs(t, l.Err(), &lost)
	require.Equal(t, redlock.LossRevoked, lost.Reason)
}

func TestJSONShowsThatALockIsRevoked(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	value := token.New(time.Now(), "host-7")
	clitest.SetAll(ns, "lock:k", value, time.Hour)
	requireShown := func(field string) {
		for _, command := range []string{"list", "inspect"} {
			out, _ := look(t, ns, nil, cli.ExitOK, command, "k", "-o", "json")
			require.Contains(t, out, field, command)
		}
	}
	requireShown(`"revoked":false`)
	look(t, ns, nil, cli.ExitOK, "release", "k", "--id", token.ID(value), "--yes")
	requireShown(`"revoked":true`)
}

func TestTooFewNodesAreNoReasonToCallALockFree(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	ns.Node(1).Stop()
	for _, args := range [][]string{{"inspect", "k"}, {"list"}, {"release", "k", "--id", "00000000", "--yes"}} {
		out, errs := look(t, ns, nil, cli.ExitIncomplete, args...)
		require.NotContains(t, out, "free")
		require.Contains(t, errs, "answered by 1, needed 2")
		require.Equal(t, 1, strings.Count(errs, "\n"), errs)
	}
}

func TestWhatOthersHaveWrittenDoesNotSteerTheTerminal(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	value := token.New(time.Now(), "zürich \x1b[2J")
	for _, n := range ns.All() {
		n.Set("lock:k", value, time.Minute)
		require.NoError(t, n.Client().ZAdd(context.Background(), "lock:redlock:queue:lock:k",
			redis.Z{Score: 1797564678123456, Member: "@Jk3tN0p8RsY.\x1b]0;evil\a"}).Err())
	}
	for args, code := range map[string]int{"list": cli.ExitOK, "inspect k": cli.ExitOK, "release k --id 00000000 --yes": cli.ExitIncomplete} {
		out, errs := look(t, ns, nil, code, strings.Fields(args)...)
		require.NotContains(t, out+errs, "\x1b")
		require.Contains(t, out, `"zürich \x1b[2J"`, "and can be read")
	}
}

func TestAnInterruptedLookIsNoVerdict(t *testing.T) {
	for _, command := range []string{"doctor", "list"} {
		ns := redlocktest.Start(t, 3)
		blackHoleAll(ns, true)
		r := clitest.Launch(t, ns, []string{command})
		for end := time.Now().Add(clitest.Patience); ns.Node(0).Connections() == 0; time.Sleep(time.Millisecond) {
			require.True(t, time.Now().Before(end), "it does not connect")
		}
		r.Signal(syscall.SIGTERM)
		r.RequireExit(cli.ExitInterrupted)
		require.Empty(t, r.Stdout.String())
	}
}

func TestALockThatIsRevokedOnTooFewNodesIsStillHeld(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	value := token.New(time.Now(), "host-7")
	ns.Node(0).Set("lock:k", strings.Repeat("!", 14)+token.ID(value)+value[22:], time.Minute)
	ns.Node(1).Set("lock:k", value, time.Minute)
	// The lock's holder may still reach this node.
	ns.Node(2).Stop()
	// The command must ask.
	out, _ := look(t, ns, nil, cli.ExitUsage, "release", "k", "--id", token.ID(value))
	require.Contains(t, out, "k is held by host-7")
}

func TestListAndInitSayWhichRightIsMissing(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	failAll(ns, "NOPERM this user has no permissions to run the 'scan' command", "scan")
	_, errs := look(t, ns, nil, cli.ExitIncomplete, "list")
	require.Contains(t, errs, "grant its user +scan, or inspect a single key")
	_, errs = look(t, ns, nil, cli.ExitIncomplete, "init", "--yes", "--prefix", "new:")
	require.Contains(t, errs, "grant its user +scan, and run this again")
}

func TestReleaseEndsWhatAnInterruptedOneBegan(t *testing.T) {
	ctx, ns := context.Background(), redlocktest.Start(t, 3)
	lock, err := rivalPool(t, ns).Lock(ctx, "k")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return lock.Margin() == 1 }, clitest.Patience, time.Millisecond)
	id := token.ID(lock.Token())
	first := ns.Node(0).Client()
	nodes, _, errs := manage.Revoke(ctx, []*redis.Client{first}, "lock:k", "lock:redlock:readers:lock:k", id, time.Second, time.Minute)
	require.Equal(t, 1, nodes, "%v", errs)
	ns.Node(2).Stop()

	for range 2 { // the second changes nothing
		out, _ := look(t, ns, lock, cli.ExitOK, "release", "k", "--id", id, "--yes")
		require.Contains(t, out, "revoked on 2 of 3 nodes: k is free in at most ")
	}
	require.Error(t, lock.Extend(ctx))
	var lost *redlock.LostError
	require.ErrorAs(t, lock.Err(), &lost)
	require.Equal(t, redlock.LossRevoked, lost.Reason)
}
