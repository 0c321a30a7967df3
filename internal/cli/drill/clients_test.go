package drill

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

func TestALinkChangesOnlyHowAClusterIsDialed(t *testing.T) {
	// This address is never dialed.
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:7000"}})
	defer client.Close()
	slots, err := target.FromClients([]redis.UniversalClient{client}, "lock:", 3)
	require.NoError(t, err)
	direct, linked := *slots[0].Cluster, *behind(nil, slots[0]).Cluster
	direct.Options, linked.Options = nil, nil // functions cannot be compared
	require.Equal(t, direct, linked)
}
