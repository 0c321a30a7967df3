//go:build linux || darwin

package command

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

// disabledDefault is the line with which the manual and doctor disable the default user.
const disabledDefault = "user default off ~* &* +@all"

// hardened starts a server with a line for its default user, and returns it with a file for
// --nodes-file. That file has the manual's user, with more permissions.
func hardened(t *testing.T, line, more string, opts ...servers.Option) (s *servers.Server, nodesFile string) {
	opts = append(opts, servers.WithProvider(servers.NeedsProcesses(t)))
	if servers.Start(t, 1, opts...).Server(0).RedisVersion() < 602 {
		servers.Differs(t, "ACLs have no channel permissions")
	}
	rule := strings.Join([]string{rig.LeastKeys, rig.LeastChannels, rig.LeastCommands, "+scan", more}, " ")
	s = servers.Start(t, 1, append(opts, servers.WithAdmin("the-admins-password"),
		servers.WithUser("redlock", rig.LeastPassword, rule), servers.WithArgs(strings.Fields("--"+line)...))...).Server(0)
	nodesFile = clitest.TempFile(t, "redis://redlock:"+rig.LeastPassword+"@"+s.Addr())
	clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes-file", nodesFile)
	return s, nodesFile
}

// holdSurvivesRestart runs a job once, and returns whether its key outlasts a restart.
func holdSurvivesRestart(t *testing.T, s *servers.Server, nodesFile string) bool {
	clitest.Launch(t, nil, clitest.RunTrue("--once 20h billing --nodes-file "+nodesFile)).RequireExit(cli.ExitOK)
	s.RestartKeeping()
	left, err := s.Client().PTTL(t.Context(), "lock:billing").Result()
	require.NoError(t, err)
	return left > 19*time.Hour
}

func TestTheManualsDisabledDefaultUserKeepsHoldsAndAdmitsNobody(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `(?s)## Hardening.*services and readiness probes.*`+regexp.QuoteMeta(disabledDefault), clitest.ReadFile(t, "../../../docs/setup.md"))
	s, nodesFile := hardened(t, disabledDefault+" --requirepass the-old-password", "", servers.WithAOF())
	require.True(t, holdSurvivesRestart(t, s, nodesFile))

	// The Compose and Kubernetes files have such URLs.
	_, errs := clitest.Execute(t, cli.ExitFailed, "ready", "--nodes-file", clitest.TempFile(t, "redis://:the-old-password@"+s.Addr()))
	require.Contains(t, errs, "WRONGPASS")

	stranger := redis.NewClient(&redis.Options{Addr: s.Addr()})
	defer stranger.Close()
	require.ErrorContains(t, stranger.Del(t.Context(), "lock:billing").Err(), "NOAUTH")
	for _, password := range []string{"", "the-old-password", "the-admins-password", rig.LeastPassword} {
		require.ErrorContains(t, s.Client().Do(t.Context(), "auth", "default", password).Err(), "WRONGPASS")
	}
}

// Which lines lose the hold depends on the server's version.
func TestDoctorWarnsExactlyIfARestartWouldDropAHoldFromTheAOF(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		disabledDefault,
		"user default off",
		"user default off ~* +@read",
		"user default off ~* +@all -pexpireat -set",
		"user default on >secret ~app:* +@all",
		"user default on >secret ~lock:* +@write",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			s, nodesFile := hardened(t, line, "+acl|dryrun", servers.WithAOF())
			out, _ := clitest.Execute(t, cli.ExitOK, "doctor", "--nodes-file", nodesFile)
			require.Empty(t, s.Client().ACLLog(t.Context(), 10).Val())
			require.Equal(t, !holdSurvivesRestart(t, s, nodesFile), strings.Contains(out, disabledDefault), out)
		})
	}
}

func TestDoctorLeavesTheDefaultUserAloneWithoutAnAOFOrThePermissionToAsk(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		more string
		opts []servers.Option
	}{
		"no AOF":         {more: "+acl|dryrun"},
		"no permission":  {opts: []servers.Option{servers.WithAOF()}},
		"ACL is renamed": {more: "+@all", opts: []servers.Option{servers.WithAOF(), servers.WithArgs("--rename-command", "acl", "other")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, nodesFile := hardened(t, "user default off", c.more, c.opts...)
			out, errs := clitest.Execute(t, cli.ExitOK, "doctor", "--nodes-file", nodesFile)
			require.NotContains(t, out, "default user")
			require.Empty(t, errs)
			require.Empty(t, s.Client().ACLLog(t.Context(), 10).Val(), "a refusal may raise a security alert")
		})
	}
}
