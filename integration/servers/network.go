package servers

import (
	"net"
	"testing"

	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/redlocktest"
)

// Proxy starts a fault proxy in front of addr. It ends with the test.
func Proxy(t testing.TB, addr string) *redlocktest.Proxy {
	t.Helper()
	p, err := redlocktest.NewProxy(addr)
	if err != nil {
		t.Fatalf("servers: %v", err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// Endpoint returns an address whose new connections lead to the current server, as a DNS name does.
// Open ones stay where they are. It ends with the test.
func Endpoint(t testing.TB, current func() *Server) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("servers: %v", err)
	}
	t.Cleanup(relay.Serve(l, relay.To(func() string { return current().Addr() }), nil))
	return l.Addr().String()
}
