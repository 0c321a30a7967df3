package drill

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAClusterNamesAHealthyReplicaOfTheMaster(t *testing.T) {
	const master = "m 10.0.0.1:6379@16379 myself,master - 0 0 1 connected 0-16383\n"
	replica := func(addr string) string { return "r " + addr + "@16379,name slave,nofailover m 0 0 1 connected\n" }
	for name, c := range map[string]struct{ rows, want string }{
		"the same address":   {rows: replica("10.0.0.9:6379") + replica("10.0.0.2:6379"), want: "10.0.0.9:6379"},
		"the same port":      {rows: replica("10.0.0.2:7000") + replica("10.0.0.3:6379") + replica("10.0.0.4:7001"), want: "10.0.0.3:6379"},
		"a mapped port":      {rows: replica("10.0.0.2:7000"), want: "10.0.0.2:7000"},
		"no port":            {rows: replica("10.0.0.2:0"), want: "10.0.0.2:6379"},
		"IPv6":               {rows: replica("fd00::2:6379"), want: "[fd00::2]:6379"},
		"text for the shell": {rows: replica("$(id):6379")},
		"another shard":      {rows: "r 10.0.0.9:6379@16379 slave other 0 0 1 connected\n"},
		"suspected":          {rows: "r 10.0.0.9:6379@16379 slave,fail? m 0 0 1 connected\n"},
		"disconnected":       {rows: "r 10.0.0.9:6379@16379 slave m 0 0 1 disconnected\n"},
	} {
		got, err := announcedReplica(master+c.rows, "10.0.0.9:6379")
		require.Equal(t, c.want, got, name)
		require.Equal(t, c.want == "", err != nil, name)
	}
}
