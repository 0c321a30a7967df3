package dial

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// go-redis stops reading within the reply of EXEC where it knows the kind of error, and would take
// the rest of it for the answer to what comes next.
func TestAnErrorWithinAReplyIsTheLastThatAConnectionIsUsedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, text := range []string{"OOM command not allowed when used memory > 'maxmemory'.", "NOPERM this user has no permissions", "READONLY You can't write against a read only replica.", "ERR other"} {
			p := newServer(t)
			p.Raw["lock"] = "*2\r\n-" + text + "\r\n:1\r\n"
			nc, err := p.Dial(context.Background(), "", "")
			require.NoError(t, err)
			c, _, err := newConn(context.Background(), nc, clientOptions(p.Options(), time.Second), scriptCheck{Script: protocol.LockScript(), upload: true}, func() clock.Instant { return clock.Instant{} }, nil, false)
			require.NoError(t, err)
			answer := redis.NewCmd(context.Background(), "evalsha", protocol.LockScript().Digest, 1, "lock:a")
			require.ErrorIs(t, c.Exchange([]redis.Cmder{answer}), wire.ErrMalformed, text)
			require.Nil(t, answer.Val())
			c.Close()
		}
	})
}
