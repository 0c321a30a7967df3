package bench

import (
	"context"
	"fmt"
	"testing"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const etcdName = "etcd"

// etcdVariant returns etcd's mutex on three new members. The round-trip time between them is the
// same as from the client to them, and they sync their logs to one disk. The result is empty if
// onlyEnv excludes etcd, or if it is not installed.
func etcdVariant(b testing.TB, d distance) []locker {
	if !selected(b, etcdName) {
		return nil
	}
	if err := servers.EtcdMissing(); err != nil {
		fmt.Println("skipping etcd's mutex:", err)
		return nil
	}
	heartbeat := max(100, d.longest().Milliseconds()) // the default, or a round trip
	endpoints := far(b, servers.StartEtcd(b, 3, func(peers []string) []string { return far(b, peers, d) },
		fmt.Sprint("--heartbeat-interval=", heartbeat), fmt.Sprint("--election-timeout=", 10*heartbeat)), d)
	return []locker{{etcdName, openEtcd(b, endpoints)}}
}

func openEtcd(b testing.TB, endpoints []string) lockFunc {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: setUpTimeout, Logger: zap.NewNop()})
	require.NoError(b, err)
	b.Cleanup(func() { _ = c.Close() })

	// NewSession would wait for its lease without a limit.
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	lease, err := c.Grant(ctx, int64(defaultTTL.Seconds()))
	require.NoError(b, err)
	session, err := concurrency.NewSession(c, concurrency.WithLease(lease.ID))
	require.NoError(b, err)
	b.Cleanup(session.Orphan)

	return func(ctx context.Context, resource string) (func() error, error) {
		m := concurrency.NewMutex(session, resource)
		if err := m.Lock(ctx); err != nil {
			return nil, err
		}
		return func() error { return m.Unlock(ctx) }, nil
	}
}
