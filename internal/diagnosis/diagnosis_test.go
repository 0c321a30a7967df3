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
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/target"
	"github.com/stretchr/testify/require"
)

func TestATimeoutIsAwaitedAgainOnlyIfAPoolMayLearnMore(t *testing.T) {
	const addr, noAnswer, noMaster = "127.0.0.1:21999", "no answer within 1s", `no Sentinel names the master "m"`
	for name, c := range map[string]struct {
		kind    string
		tls     *tls.Config
		failure error
		want    string // "": what a pool says, after a dial of its own
	}{
		"a server is silent":            {failure: os.ErrDeadlineExceeded, want: noAnswer},
		"a cluster's master is silent":  {kind: "cluster", failure: os.ErrDeadlineExceeded, want: noAnswer},
		"a Sentinel's master is silent": {kind: "sentinel", failure: os.ErrDeadlineExceeded, want: noAnswer},
		"the Sentinels are silent":      {kind: "sentinel", failure: reason.Text(noMaster), want: noMaster},
		"the node has TLS":              {failure: os.ErrDeadlineExceeded, tls: new(tls.Config)},
		"the cluster has TLS":           {kind: "cluster", failure: os.ErrDeadlineExceeded, tls: new(tls.Config)},
		"the dial has timed out":        {failure: &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dialed atomic.Bool
				silent := func(context.Context, string, string) (net.Conn, error) {
					dialed.Store(true)
					conn, _ := net.Pipe()
					return conn, nil
				}
				var url target.URL
				switch c.kind {
				case "cluster":
					url.Cluster = &redis.ClusterOptions{Addrs: []string{addr}, TLSConfig: c.tls, Dialer: silent}
				case "sentinel":
					url.Sentinel = &redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{addr}, Dialer: silent}
				default:
					url.Server = &redis.Options{Addr: addr, TLSConfig: c.tls, Dialer: silent}
				}
				nodes, err := target.FromURLs([]target.URL{url}, "lock:", 1)
				require.NoError(t, err)
				k := Keyspace{Nodes: nodes, Prefix: "lock:", ReadTimeout: time.Second}

				why := k.Explain(t.Context(), 0, c.failure)
				require.Equal(t, c.want == "", dialed.Load(), "whether it dials again")
				if c.want == "" {
					c.want = k.Problems(t.Context())[0]
				}
				require.EqualError(t, why, c.want)
			})
		})
	}
}
