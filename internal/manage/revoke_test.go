package manage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

// Such a key has a PTTL of 0, which SET refuses as an expiry.
func TestAKeyIsRevokedInItsLastMillisecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := peer.NewFaulty("n1:6379")
		defer server.Stop()
		client := redis.NewClient(&redis.Options{Dialer: server.Dial, MaintNotificationsConfig: goredis.NoNotifications()})
		defer client.Close()
		owner := token.New(time.Now(), "me")
		require.NoError(t, client.Do(t.Context(), "set", "a", owner, "px", 1000).Err())
		time.Sleep(time.Second)

		nodes, lasts, errs := Revoke(t.Context(), []*redis.Client{client}, "a", "readers", token.ID(owner), 0, time.Minute)
		require.NoError(t, errs[0])
		require.Equal(t, 1, nodes)
		require.Equal(t, time.Millisecond, lasts)
		require.Contains(t, client.Get(t.Context(), "a").Val(), protocol.RevokedPrefix)
	})
}
