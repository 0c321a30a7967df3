package servers_test

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

func TestAQuirkAppliesToAScriptThatTheServerAlreadyHas(t *testing.T) {
	server := servers.Start(t, 1).Server(0)
	script := redis.NewScript("return redis.call('TIME')")
	require.NoError(t, script.Load(t.Context(), server.Client()).Err())

	client := redis.NewClient(&redis.Options{Addr: server.Imitate(servers.NoTimeInScripts)})
	defer client.Close()
	require.ErrorContains(t, script.Run(t.Context(), client, nil).Err(), "not allowed from script")
}
