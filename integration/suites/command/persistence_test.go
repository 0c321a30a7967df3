//go:build linux || darwin

package command

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

// addReplica returns once a new replica of a hardened server is online.
func addReplica(t *testing.T, master *servers.Server, count string) {
	host, port, _ := strings.Cut(master.Addr(), ":")
	servers.Start(t, 1, servers.WithProvider(servers.Processes), servers.WithArgs("--replicaof", host, port, "--masterauth", "replica"))
	require.Eventually(t, func() bool {
		return strings.Contains(rig.Info(master.Client(), "Replication", "slave"+count), "state=online")
	}, clitest.Patience, 10*time.Millisecond)
}

// A managed service is imitated by a server without CONFIG.
func TestOnceTakesAReplicaForTheAOFOnlyOnAManagedService(t *testing.T) {
	t.Parallel()
	const turnOn, addOne = "CONFIG SET appendonly yes", "add a replica"
	for name, c := range map[string]struct {
		args              []string
		alone, replicated string // the cures; "": the job runs
	}{
		"own server":      {nil, turnOn, turnOn},
		"managed service": {[]string{"--rename-command", "config", ""}, addOne, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, nodesFile := hardened(t, "user default on >replica ~* +@all", "", servers.WithArgs(append(c.args, "--repl-diskless-sync-delay", "0")...))
			requireCure := func(cure string) (doctor string) {
				doctor, _ = clitest.Execute(t, cli.ExitOK, "doctor", "--nodes-file", nodesFile)
				doctor = strings.Join(strings.Fields(doctor), " ")
				r := clitest.Launch(t, nil, clitest.RunTrue("--once 20h billing --nodes-file "+nodesFile))
				require.Equal(t, cure != "", r.Code() == cli.ExitUsage, r.Stderr.String())
				for _, each := range []string{turnOn, addOne} {
					require.Equal(t, each == cure, strings.Contains(doctor, each), doctor)
					require.Equal(t, each == cure, strings.Contains(r.Stderr.String(), each), r.Stderr.String())
				}
				return doctor
			}
			require.NotContains(t, requireCure(c.alone), "one replica")
			addReplica(t, s, "0")
			require.Contains(t, requireCure(c.replicated), "add a second replica")
			require.Equal(t, c.replicated == "", s.Client().Exists(t.Context(), "lock:billing").Val() == 1, "whether the job has run")
			addReplica(t, s, "1")
			doctor, _ := clitest.Execute(t, cli.ExitOK, "doctor", "--nodes-file", nodesFile)
			require.NotContains(t, doctor, "replica,")
			for _, refusal := range s.Client().ACLLog(t.Context(), 10).Val() {
				require.NotContains(t, refusal.Object, "config", "a refusal may raise a security alert")
			}
		})
	}
}
