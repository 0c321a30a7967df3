//go:build linux || darwin

package command

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli/admin"
	"github.com/redlock/redlock/internal/cli/drill"
	"github.com/redlock/redlock/internal/cli/run"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asChild {
		os.Exit(childMain(os.Args[2:]))
	}
	// With this node timeout, no TTL is below 4 s.
	clitest.Main(m, run.CommandsWith(redlock.WithNodeTimeout(time.Second)), admin.Commands, drill.Commands)
}

// underLock builds the arguments of run for a child of this binary.
func underLock(flags string, child ...string) []string {
	args := append([]string{"run"}, strings.Fields(flags)...)
	return append(append(args, "--", os.Args[0], asChild), child...)
}

// shellJob builds redlock's arguments for a script, in which $P starts a probe. timeout in front of
// it makes a process group.
func shellJob(args, script string, scriptArgs ...string) []string {
	return slices.Concat(strings.Fields(args), []string{"--", "sh", "-c", expandProbe(script), os.Args[0]}, scriptArgs)
}

func expandProbe(script string) string {
	return strings.ReplaceAll(script, "$P", `"$0" `+asChild+" probe")
}

func forRunAndLead(t *testing.T, test func(t *testing.T, verb string)) {
	t.Parallel()
	for _, verb := range []string{"run", "lead"} {
		t.Run(verb, func(t *testing.T) { t.Parallel(); test(t, verb) })
	}
}

// awaitKey waits until a node has the key. A command starts as soon as a majority has it.
func awaitKey(t *testing.T, n *redlocktest.Node, key string) {
	t.Helper()
	require.Eventually(t, func() bool { _, has := n.Get(key); return has }, clitest.Patience, time.Millisecond, "the node never got the key")
}

// requireFree waits until no node has these keys. Unlock returns after a majority has released
// them.
func requireFree(t *testing.T, ns *redlocktest.Nodes, keys ...string) {
	t.Helper()
	require.Eventually(t, func() bool {
		for _, n := range ns.All() {
			for _, k := range keys {
				if _, ok := n.Get(k); ok {
					return false
				}
			}
		}
		return true
	}, 5*time.Second, 5*time.Millisecond, "a key was left behind")
}

// moreRounds waits until a node has got k more requests.
func moreRounds(t *testing.T, n *redlocktest.Node, k int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), clitest.Patience)
	defer cancel()
	require.NoError(t, n.WaitRequests(ctx, "evalsha", n.Requests("evalsha")+k))
}

func failAll(ns *redlocktest.Nodes, reply string, commands ...string) {
	for _, n := range ns.All() {
		n.Fail(reply, commands...)
	}
}

func blackHoleAll(ns *redlocktest.Nodes, on bool) {
	for _, n := range ns.All() {
		n.BlackHole(on)
	}
}

func rivalPool(t *testing.T, ns *redlocktest.Nodes) *redlock.Pool {
	pool, err := redlock.Open(ns.URLs(), redlock.WithLogger(nil), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}
