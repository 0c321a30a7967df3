package cli

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func TestANodeIsFoundByTheSpellingsThatPeopleType(t *testing.T) {
	spellings := [][]string{ // the first is listed
		{"redis-1.locks.svc:6379", "redis-1", "REDIS-1.locks:6379", "redis-1.locks.svc.", "rediss://user@redis-1.locks.svc/0", " redis-1\n"},
		{"redis-10.locks.svc:6380", "redis-10", "redis-10.locks.svc"},
		{"127.0.0.1:7001", "localhost:7001", "redis://127.0.0.1:7001/"},
		{"127.0.0.1:7002"},
		{"[fd00::1]:6379", "fd00::1", "[FD00:0::1]"},
		{"/run/redis.sock", "unix:///run/redis.sock?db=1"},
	}
	var nodes []*redis.Options
	for _, names := range spellings {
		nodes = append(nodes, &redis.Options{Addr: names[0]})
	}
	for want, names := range spellings {
		for _, name := range names {
			got, err := FindNode(nodes, name)
			require.NoError(t, err, name)
			require.Equal(t, want, got, name)
		}
	}
	for _, name := range []string{"", "redis", "redis-1:6380", "redis-1.other", "127.0:7001", "127.0.0.2:7001", "/run/redis", ":6379"} {
		_, err := FindNode(nodes, name)
		require.ErrorContains(t, err, "not in the list", name)
	}
	_, err := FindNode(nodes, "127.0.0.1")
	require.ErrorContains(t, err, "fits 2 nodes")
}
