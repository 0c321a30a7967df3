package operations

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

func TestEachMistakeWithTLSGetsItsAdvice(t *testing.T) {
	good, expired := servers.NewCertificate(t), servers.NewCertificateFor(t, -time.Minute)
	showing := func(c servers.Certificate) *tls.Config {
		pair, err := tls.LoadX509KeyPair(c.File, c.KeyFile)
		require.NoError(t, err)
		return &tls.Config{RootCAs: good.Roots, Certificates: []tls.Certificate{pair}}
	}
	for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
		args := servers.WithArgs("--tls-protocols", version, "--tls-auth-clients", "yes", "--tls-ca-cert-file", expired.File)
		_, addr := servers.StartTLS(t, good, args)
		_, outdated := servers.StartTLS(t, expired, args)
		for name, c := range map[string]struct {
			addr   string
			config *tls.Config
			says   string
		}{
			"no TLS":                 {addr, nil, "use rediss:// .or, in Go, a TLSConfig"},
			"an unknown CA":          {addr, &tls.Config{RootCAs: expired.Roots}, "--cacert.*RootCAs"},
			"another host name":      {addr, &tls.Config{RootCAs: good.Roots, ServerName: "other"}, "ServerName"},
			"an expired server":      {outdated, &tls.Config{RootCAs: expired.Roots}, "renew its certificate"},
			"no client certificate":  {addr, &tls.Config{RootCAs: good.Roots}, "--cert .*Certificates"},
			"a client of another CA": {addr, showing(good), "--cert .*Certificates"},
			"an expired client":      {addr, showing(expired), "--cert .*Certificates"},
		} {
			t.Run(version+"/"+name, func(t *testing.T) {
				onEachKindOfNode(t, c.addr, c.config, 0, func(t *testing.T, p *redlock.Pool) { requireAdvice(t, p, c.says) })
			})
		}
	}
}

// Redis takes the handshake for the beginning of a command, and waits for the rest.
func TestTLSOnAPlainPortGetsItsAdvice(t *testing.T) {
	t.Parallel()
	onEachKindOfNode(t, oneProcess(t).Addr(), new(tls.Config), time.Second, func(t *testing.T, p *redlock.Pool) {
		t.Parallel()
		requireAdvice(t, p, "use redis://")
	})
}

// The path lets the connection through, and loses the handshake's first message, which is large.
func TestTLSBehindAPathThatDropsLargePacketsNamesThatCause(t *testing.T) {
	t.Parallel()
	// The kernel accepts connections, and nobody reads them.
	path, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer path.Close()
	p := bestEffort(t, "rediss://"+path.Addr().String()+"?dial_timeout=1s")
	requireAdvice(t, p, "otherwise .*drops large packets")
}

func TestAFrozenServerThatHasSpokenTLSIsNotSuspected(t *testing.T) {
	t.Parallel()
	s, addr := servers.StartTLS(t, servers.NewCertificate(t))
	p := bestEffort(t, "rediss://"+addr+"?skip_verify=true&dial_timeout=1s")
	Warm(t, p)
	s.Freeze()
	defer s.Thaw()
	requireProblem(t, p, "^no connection within 1s$")
}

// onEachKindOfNode takes addr for a server, a cluster and a Sentinel, which each have a dialer.
func onEachKindOfNode(t *testing.T, addr string, c *tls.Config, dialTimeout time.Duration, test func(*testing.T, *redlock.Pool)) {
	o := redis.UniversalOptions{Addrs: []string{addr}, MasterName: "m", TLSConfig: c, DialTimeout: dialTimeout}
	for kind, client := range map[string]redis.UniversalClient{
		"server":   redis.NewClient(o.Simple()),
		"cluster":  redis.NewClusterClient(o.Cluster()),
		"Sentinel": redlock.NewFailoverClient(o.Failover()),
	} {
		t.Run(kind, func(t *testing.T) {
			defer client.Close()
			p, err := redlock.NewUniversal([]redis.UniversalClient{client}, redlock.WithLogger(nil))
			require.NoError(t, err)
			defer p.Close()
			test(t, p)
		})
	}
}
