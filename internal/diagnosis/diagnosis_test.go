package diagnosis

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

func TestATimeoutIsAwaitedAgainOnlyIfAPoolMayLearnMore(t *testing.T) {
	for name, c := range map[string]struct {
		failure     error
		dialTimeout time.Duration
		tls         *tls.Config
		dialsAgain  bool
	}{
		"a pool would wait no longer": {failure: os.ErrDeadlineExceeded, dialTimeout: time.Second},
		"a pool would wait longer":    {failure: os.ErrDeadlineExceeded, dialTimeout: 2 * time.Second, dialsAgain: true},
		"the node has TLS":            {failure: os.ErrDeadlineExceeded, dialTimeout: time.Second, tls: new(tls.Config), dialsAgain: true},
		"the dial has timed out":      {failure: &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, dialTimeout: time.Second, dialsAgain: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dialed atomic.Bool
				silent := redis.NewClient(&redis.Options{Addr: "127.0.0.1:21999", DialTimeout: c.dialTimeout, TLSConfig: c.tls,
					Dialer: func(context.Context, string, string) (net.Conn, error) {
						dialed.Store(true)
						conn, _ := net.Pipe()
						return conn, nil
					}})
				defer silent.Close()
				nodes, err := target.FromClients([]redis.UniversalClient{silent}, "lock:", 1)
				require.NoError(t, err)
				k := Keyspace{Nodes: nodes, Prefix: "lock:", ReadTimeout: time.Second}

				why := k.Explain(t.Context(), 0, c.failure)
				require.Equal(t, c.dialsAgain, dialed.Load())
				require.EqualError(t, why, k.Problems(t.Context())[0])
			})
		})
	}
}
