package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const nodesReply = `aaa 10.0.0.1:6379@16379,host-a,tls-port=0 myself,master - 0 1700000000000 4 connected 0-99 150 [42->-bbb] [200-<-bbb]
bbb 10.0.0.2:6379@16379 master,fail? - 1700000000000 1700000000000 2 disconnected 100-149 151-16383
ccc 10.0.0.3:6379@16379 slave aaa 0 1700000000000 4 connected
ddd :0@0 master,fail,noaddr - 0 0 1 disconnected
`

func TestAViewHasTheMastersThatOwnSlots(t *testing.T) {
	v, err := ParseView(nodesReply)
	require.NoError(t, err)
	require.Equal(t, "aaa", v.Self)
	require.Equal(t, []string{"aaa", "bbb"}, v.MasterIDs())
	for slot, want := range map[int]string{0: "aaa", 42: "aaa", 99: "aaa", 100: "bbb", 150: "aaa", 200: "bbb", 16383: "bbb"} {
		owner, _ := v.Owner(slot)
		require.Equal(t, want, owner.ID, "slot %d", slot)
	}
	require.True(t, v.IsMigrating(42))
	require.False(t, v.IsMigrating(200), "it imports that one")
}

func TestAddressesAreThoseThatTheClientCanUse(t *testing.T) {
	for _, row := range []struct {
		origin     string
		host, port any
		want       string
	}{
		{"seed:1", "10.0.0.2", 7000, "10.0.0.2:7000"},
		{"seed:1", "fd00::2", 7000, "[fd00::2]:7000"},
		{"seed:1", "", 7000, "seed:7000"},
		{"seed:1", nil, 7000, "seed:7000"},
		{"seed:1", "?", 7000, "?:7000"},
		{"seed:1", "shard", 0, "shard:1"},
		{"seed:1", "shard", "7000", "shard:7000"},
		{"seed:1", "localhost", 7000, "localhost:7000"},
		{"[fd00::1]:1", "127.0.0.1", 7000, "[fd00::1]:7000"},
		{"localhost:1", "127.0.0.2", 7000, "127.0.0.2:7000"},
		{"host.docker.internal:1", "127.0.0.1", 7000, "127.0.0.1:7000"},
	} {
		reply := []any{[]any{0, 16383, []any{row.host, row.port, "aaa"}}}
		require.Equal(t, map[string]string{"aaa": row.want}, newDirectory(View{}, reply, row.origin).addrs)
	}
}

func FuzzParseView(f *testing.F) {
	f.Add(nodesReply)
	f.Fuzz(func(t *testing.T, text string) {
		v, err := ParseView(text)
		require.Equal(t, err == nil, v.Self != "")
		if owner, ok := v.Owner(42); ok {
			require.Contains(t, v.MasterIDs(), owner.ID)
		}
	})
}
