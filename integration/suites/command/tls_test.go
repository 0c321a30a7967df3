//go:build linux || darwin

package command

import (
	"strings"
	"testing"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestCommandsNameWhatARealServersTLSNeeds(t *testing.T) {
	cert := servers.NewCertificate(t)
	_, addr := servers.StartTLS(t, cert, servers.WithArgs("--tls-auth-clients", "yes"))
	for nodes, advice := range map[string]string{
		"redis://" + addr:  "use rediss://",
		"rediss://" + addr: "give --cacert",
		"rediss://" + addr + " --cacert " + cert.File: "give --cert and --key",
	} {
		for command, code := range map[string]int{
			"run -n --nodes NODES k -- true":    cli.ExitNoQuorum,
			"doctor --nodes NODES":              cli.ExitIncomplete,
			"init --yes --nodes NODES":          cli.ExitIncomplete,
			"drill paused-holder --nodes NODES": cli.ExitIncomplete,
		} {
			r := clitest.Launch(t, nil, strings.Fields(strings.Replace(command, "NODES", nodes, 1)))
			r.RequireExit(code)
			said := r.Stdout.String() + r.Stderr.String()
			require.Contains(timing.IfSlow(t, said), said, advice, command)
			require.NotRegexp(t, "TLSConfig|"+advice+".*"+advice, said, command)
		}
	}
}

func TestInitNamesAPortWithoutTLS(t *testing.T) {
	addr := servers.Start(t, 1, servers.WithProvider(servers.NeedsProcesses(t))).Server(0).Addr()
	clitest.Launch(t, nil, []string{"init", "--yes", "--nodes", "rediss://" + addr}).RequireExit(cli.ExitIncomplete, "use redis://")
}
