package integration_test

import (
	"fmt"
	"strings"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// deniedInAScript matches the refusal of a command within a script. Redis up to 7.0 says the former, later ones and Valkey the latter.
const deniedInAScript = "can't run this command|ACL failure in script"

// hasChannelRights returns whether users need rights for channels. Before Redis 6.2, a rule for them is an error.
func hasChannelRights(s *servers.Server) bool { return s.RedisVersion() >= 602 }

// slowLoader starts a server with so many keys. It loads a thousand of them a second, and answers meanwhile.
func (r *rig) slowLoader(keys int) *servers.Server {
	r.t.Helper()
	if r.Server(0).RedisVersion() < 700 {
		servers.Differs(r.t, "it does not answer while it loads a small dump")
	}
	slowly := servers.WithArgs("--key-load-delay", "1000", "--loading-process-events-interval-bytes", "1024")
	s := servers.Start(r.t, 1, servers.WithProvider(r.Provider()), servers.WithRDB(), slowly).Server(0)
	pipe := s.Client().Pipeline()
	for i := range keys {
		pipe.Set(bg, fmt.Sprint("k", i), strings.Repeat("x", 200), 0)
	}
	_, err := pipe.Exec(bg)
	require.NoError(r.t, err)
	return s
}
