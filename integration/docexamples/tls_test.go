package docexamples

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/redlock/redlock"
	redisservers "github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

func TestMutualTLSLocksOnceTheFilesHaveATrustedCertificate(t *testing.T) {
	server, trusted, files := redisservers.NewCertificate(t), redisservers.NewCertificate(t), redisservers.NewCertificate(t)
	_, addr := redisservers.StartTLS(t, server, redisservers.WithArgs("--tls-auth-clients", "yes", "--tls-ca-cert-file", trusted.File))
	open := func(caFile, certFile string) *redlock.Pool {
		pool, err := OpenMutualTLS([]string{addr}, caFile, certFile, files.KeyFile, redlock.WithBestEffort(), redlock.WithLogger(nil))
		require.NoError(t, err)
		t.Cleanup(func() { _ = pool.Close() })
		return pool
	}
	lock := func(pool *redlock.Pool, wait time.Duration) error {
		return pool.Do(t.Context(), "report", func(context.Context) error { return nil }, redlock.WithMaxWait(wait))
	}

	pool := open(server.File, files.File)
	require.ErrorIs(t, lock(pool, 0), redlock.ErrNoQuorum)
	require.NoError(t, os.Rename(trusted.File, files.File))
	require.NoError(t, os.Rename(trusted.KeyFile, files.KeyFile))
	require.NoError(t, lock(pool, time.Minute))

	require.ErrorIs(t, lock(open(files.File, files.File), 0), redlock.ErrNoQuorum, "another CA")
	require.ErrorContains(timing.Sensitive(t), lock(open(server.File, "missing.pem"), 0), "missing.pem")
	_, err := OpenMutualTLS([]string{addr}, files.KeyFile, files.File, files.KeyFile)
	require.ErrorContains(t, err, "has no certificate")
}
