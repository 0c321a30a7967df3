package cli

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func nodesOf(t *testing.T, urls ...string) *Nodes {
	t.Helper()
	nodes, err := NewNodes(NodeList{URLs: urls, Prefix: DefaultPrefix})
	require.NoError(t, err)
	t.Cleanup(nodes.Close)
	return nodes
}

func TestASlotIsFoundByItsNumberAndAMasterByItsName(t *testing.T) {
	cluster := nodesOf(t, "redis+cluster://a:1?votes=3")
	mixed := nodesOf(t, "redis+cluster://a:1", "b:2", "redis+sentinel://c:3?master_name=m")
	slot := strconv.Itoa(cluster.Targets[2].Slot.Number)
	for nodes, names := range map[*Nodes]map[string]int{
		cluster: {slot: 2, "slot " + slot: 2, "a:1 slot " + slot: 2, "a:1": -1},
		mixed:   {"b": 1, "m": 2, "m@c:3": 2, "d:4": -1},
	} {
		for name, want := range names {
			got, err := nodes.Find(name)
			require.NoError(t, err, name)
			require.Equal(t, want, got, name)
		}
	}
}

func TestANodeIsFoundByTheSpellingsThatPeopleType(t *testing.T) {
	spellings := [][]string{ // the first is listed
		{"redis-1.locks.svc:6379", "redis-1", "REDIS-1.locks:6379", "redis-1.locks.svc.", "rediss://redis-1.locks.svc/0", " redis-1\n"},
		{"redis-10.locks.svc:6380", "redis-10", "redis-10.locks.svc"},
		{"127.0.0.1:7001", "localhost:7001", "redis://127.0.0.1:7001/"},
		{"127.0.0.1:7002"},
		{"[fd00::1]:6379", "fd00::1", "[FD00:0::1]"},
		{"unix:///run/redis.sock?db=1", "/run/redis.sock"},
	}
	var urls []string
	for _, names := range spellings {
		urls = append(urls, names[0])
	}
	nodes := nodesOf(t, urls...)
	for want, names := range spellings {
		for _, name := range names {
			got, err := nodes.Find(name)
			require.NoError(t, err, name)
			require.Equal(t, want, got, name)
		}
	}
	for _, name := range []string{"", "redis", "redis-1:6380", "redis-1.other", "127.0:7001", "127.0.0.2:7001", "/run/redis", ":6379"} {
		_, err := nodes.Find(name)
		require.ErrorContains(t, err, "not in the list", name)
	}
	_, err := nodes.Find("127.0.0.1")
	require.ErrorContains(t, err, "fits 2 nodes")
}
