package fleet

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// dials returns how many dials have reached the site's servers. A handful are not the pools'.
func (s *Site) dials(t testing.TB) int64 {
	n := s.dialsOfKilled
	for _, server := range s.all {
		if !server.IsDead() {
			n += accepted(t, server)
		}
	}
	return n
}

// kill ends a server, and keeps its count of dials.
func (s *Site) kill(t testing.TB, server *servers.Server) {
	s.dialsOfKilled += accepted(t, server)
	server.Kill()
}

// accepted returns how many TCP connections a server has accepted, which is the ID of a new client.
// total_connections_received would leave out those whose handshake was abandoned.
func accepted(t testing.TB, server *servers.Server) int64 {
	c := redis.NewClient(&redis.Options{Addr: server.Addr(), ReadTimeout: time.Minute})
	defer c.Close()
	id, err := c.ClientID(t.Context()).Result()
	require.NoError(t, err)
	return id
}
