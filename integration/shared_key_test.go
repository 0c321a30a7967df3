package integration_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestSharedKeyScript(t *testing.T) {
	const reader = second + "&" // the place of a call that waits to read
	joins := func(s shell, token string, ttl time.Duration) bool {
		reply, err := s.create("acquire", []string{"a"}, token, ttl.Milliseconds(), s.second(5))
		require.NoError(s.t, err)
		return granted(reply)
	}
	// A message that was published arrives before the answer to a later PING.
	requireWoken := func(t *testing.T, sub *redis.PubSub) {
		t.Helper()
		require.NoError(t, sub.Ping(bg))
		got, err := sub.ReceiveTimeout(bg, patience)
		require.NoError(t, err)
		require.IsType(t, &redis.Message{}, got)
		require.Contains(t, got.(*redis.Message).Payload, reader[16:])
	}
	for name, claim := range map[string]func(t *testing.T, s shell){
		"stays until the last reader leaves": func(t *testing.T, s shell) {
			require.True(t, joins(s, "&one", ten))
			require.True(t, joins(s, "&two", ten))
			_, err := s.release("&one", "a")
			require.NoError(t, err)
			require.False(t, joins(s, "writer", ten), "one reader is left")
			_, err = s.release("&two", "a")
			require.NoError(t, err)
			require.True(t, joins(s, "writer", ten))
		},
		"lasts as long as its longest reader": func(t *testing.T, s shell) {
			require.True(t, joins(s, "&short", ten))
			require.True(t, joins(s, "&long", time.Hour))
			reply, err := s.renew("&short", 5, "a")
			require.NoError(t, err)
			require.Equal(t, int64(1), reply)
			require.Greater(t, s.c.PTTL(bg, "a").Val(), 59*time.Minute, "the longest reader has an hour")
		},
		"wakes the waiting readers when it is made": func(t *testing.T, s shell) {
			sub := s.listens(second)
			s.taken()
			require.False(t, joins(s.as(reader), "&two", ten))
			require.NoError(t, s.c.Del(bg, "a").Err())
			require.True(t, joins(s, "&one", ten))
			requireWoken(t, sub)
		},
		"wakes the readers behind a writer that gives up": func(t *testing.T, s shell) {
			s.listens(first)
			sub := s.listens(second)
			require.True(t, joins(s, "&one", ten))
			require.False(t, joins(s.as(first), "writer", ten))
			require.False(t, joins(s.as(reader), "&two", ten), "the writer came first")
			_, err := s.free("", "-"+first, "a")
			require.NoError(t, err)
			requireWoken(t, sub)
		},
	} {
		t.Run(name, func(t *testing.T) { scripts(t, claim) })
	}
}
