package protocol_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock/internal/protocol"
)

func TestARequestThatIsRepeatedAfterAFlushWritesAnotherNonce(t *testing.T) {
	onFake(t, func(t *testing.T, c *redis.Client) {
		require.NoError(t, c.ScriptLoad(t.Context(), protocol.MarkScript().Source).Err())
		send := func(nonce protocol.Marker) (protocol.Marker, bool) {
			time.Sleep(time.Microsecond)
			mark := protocol.Mark{Key: "node", To: protocol.State{Marker: nonce}}
			cmds := mark.Commands()
			for _, cmd := range cmds {
				_ = c.Process(t.Context(), cmd)
			}
			now, replaced, err := mark.Result(cmds)
			require.NoError(t, err)
			require.EqualValues(t, c.HGet(t.Context(), "node", protocol.MarkerField).Val(), now.Marker)
			require.Regexp(t, "^redlock/2 .* run=p-q new=[0-9a-f]{32}$", now.Marker)
			return now.Marker, replaced
		}
		nonce := protocol.Agreement{Nodes: 1, Need: 1}.Nonce("p-q", "")
		first, replaced := send(nonce)
		require.True(t, replaced)

		there, _ := send(nonce)
		require.Equal(t, first, there, "without a flush, a copy changes nothing")
		_, replaced = send(protocol.Agreement{Nodes: 1, Need: 1}.Nonce("p-q", ""))
		require.False(t, replaced, "another client's nonce")

		require.NoError(t, c.FlushAll(t.Context()).Err())
		second, _ := send(nonce)
		require.NotEqual(t, first, second, "the flush is hidden")
	})
}
