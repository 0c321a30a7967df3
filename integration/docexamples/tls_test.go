package docexamples

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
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
	_, err := OpenMutualTLS([]string{addr}, server.File, "missing.pem", files.KeyFile)
	require.ErrorContains(t, err, "missing.pem")
	_, err = OpenMutualTLS([]string{addr}, files.KeyFile, files.File, files.KeyFile)
	require.ErrorContains(t, err, "has no certificate")
}

// The steps are those of docs/setup.md. Best effort spares the test nine restart delays.
func TestRotatingTheCAFailsNoCallAndShutsOutTheOldOne(t *testing.T) {
	page, err := os.ReadFile("../../docs/setup.md")
	require.NoError(t, err)
	require.Contains(t, string(page), "remove the old CA, and restart")

	// Each certificate is its own CA.
	old, next := redisservers.NewNamedCertificate(t, "old"), redisservers.NewNamedCertificate(t, "next")
	write := func(to string, from ...string) {
		var all []byte
		for _, file := range from {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			all = append(all, text...)
		}
		require.NoError(t, os.WriteFile(to+".new", all, 0o600))
		require.NoError(t, os.Rename(to+".new", to))
	}
	dir := t.TempDir()
	ca := filepath.Join(dir, "ca.pem")
	files := redisservers.Certificate{File: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}
	use := func(c redisservers.Certificate) { write(files.File, c.File); write(files.KeyFile, c.KeyFile) }
	write(ca, old.File)
	use(old)

	var all []*redisservers.Server
	var addrs []string
	for range 3 {
		s, addr := redisservers.StartTLS(t, files, redisservers.WithArgs("--tls-auth-clients", "yes", "--tls-ca-cert-file", ca))
		all, addrs = append(all, s), append(addrs, addr)
	}
	pool, err := OpenMutualTLS(addrs, ca, files.File, files.KeyFile, redlock.WithBestEffort(), redlock.WithLogger(nil))
	require.NoError(t, err)
	defer pool.Close()

	// Each call has a new resource, and needs the server that was restarted last.
	calls := 0
	pay := func() {
		calls++
		nothing := func(context.Context) error { return nil }
		err := pool.Do(t.Context(), "payment:"+strconv.Itoa(calls), nothing, redlock.WithMaxWait(10*time.Second))
		require.NoError(timing.IfSlow(t, fmt.Sprint(err)), err, "call %d", calls)
	}
	restartInTurn := func() {
		for _, s := range all {
			s.Kill()
			pay()
			s.Restart()
		}
	}
	// admitOld counts the servers that accept a client certificate of the old CA.
	admitOld := func() (n int) {
		cert, err := tls.LoadX509KeyPair(old.File, old.KeyFile)
		require.NoError(t, err)
		// Unlike Certificates, this shows a certificate even if the server does not name its CA.
		config := &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }}
		for _, addr := range addrs {
			client := redis.NewClient(&redis.Options{Addr: addr, TLSConfig: config, MaxRetries: -1, ReadTimeout: 20 * time.Second})
			if client.Ping(t.Context()).Err() == nil {
				n++
			}
			_ = client.Close()
		}
		return n
	}

	pay()
	write(ca, old.File, next.File)
	restartInTurn()
	use(next)
	restartInTurn()
	write(ca, next.File)
	require.Equal(t, len(all), admitOld(), "a server has reread its CA file, so the last restart is needless")
	restartInTurn()
	require.Zero(t, admitOld())
	pay()
}

func TestMutualTLSVerifiesTheHostName(t *testing.T) {
	cert := redisservers.NewCertificate(t) // for 127.0.0.1 only
	_, addr := redisservers.StartTLS(t, cert)
	pool, err := OpenMutualTLS([]string{strings.Replace(addr, "127.0.0.1", "localhost", 1)}, cert.File, cert.File, cert.KeyFile,
		redlock.WithBestEffort(), redlock.WithLogger(nil))
	require.NoError(t, err)
	defer pool.Close()
	health, err := pool.Check(t.Context())
	require.NoError(t, err)
	require.Zero(t, health.Votes())
	require.Contains(timing.Sensitive(t), health.Nodes[0].Problem, "wanted to match localhost")
}
