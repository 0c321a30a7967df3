package run

import (
	"testing"

	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// In some containers the first process never waits for the dead processes that it inherits. Here, this test is that process.
func TestTheGroupEndsIfNobodyWaitsForItsDeadProcesses(t *testing.T) {
	require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
	defer func() { require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)) }()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	r := clitest.Launch(t, ns, underLock("k --grace 100ms", "probe", "leader", "stubborn", "member"), withProbes(ws))
	leader, _ := ws.pair("leader")
	leader.exit(4)
	r.RequireExit(4)
}
