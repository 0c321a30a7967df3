package bench

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// traffic counts connections, and their bytes in both directions. Unlike a server's counters, it
// includes the handshakes and the framing of TLS.
type traffic struct{ dials, bytes atomic.Int64 }

// through returns URLs that lead to the same servers through a relay that counts. A Dialer could
// count too, but it would replace the pool's own TLS.
func (t *traffic) through(b testing.TB, urls []string) (counted []string) {
	for _, u := range urls {
		addr := hostPort(b, u)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(b, err)
		b.Cleanup(relay.Serve(l, func() (net.Conn, error) {
			t.dials.Add(1)
			conn, err := net.DialTimeout("tcp", addr, setUpTimeout)
			return countedConn{conn, &t.bytes}, err
		}, nil))
		counted = append(counted, strings.Replace(u, addr, l.Addr().String(), 1))
	}
	return counted
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.bytes.Add(int64(n))
	return n, err
}
